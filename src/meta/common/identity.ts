/**
 * A meta node's identity file (docs/formats/raft.md): its id, cluster, incarnations and setup phase. The phases, each
 * durable before the next: new (no cluster), formed, ready. Once ready, a missing log or hard state means data loss.
 */

import { bool, extended, struct, text, type TypeOf, uint } from '../../base/schema.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Files } from '../../ports/files.ts'
import { clusterConfig } from '../../core/raft/messages.ts'
import { diskIdentityName, metaIdentityName } from '../../model/identity-names.ts'
import { slotOwner } from '../wal/hard-state.ts'
import { lostAdvice, seal, unseal } from '../wal/format.ts'

const identityRecord = extended(
  struct({
    node: text,
    incarnation: text,
    /** Empty until formed. */
    clusterId: text,
    /** The founding members or, for a node that joined later, the members at that time. */
    config: clusterConfig,
    /** The log and the hard state were created. */
    ready: bool,
  }),
  extended(
    struct({
      /** Rises with each recovery from one survivor. */
      clusterIncarnation: uint,
      /** The directory is that of a witness. */
      witness: bool,
      /** The node joined an existing cluster, so its log began empty. */
      joined: bool,
      /** The leader's last index when the node joined. The entry that adds the node comes later. */
      joinIndex: uint,
      /** Term and index of the entry that an unfinished recovery writes; otherwise 0. */
      recoveryTerm: uint,
      recoveryIndex: uint,
    }),
    extended(
      struct({
        /** How the log is stored: one of `logFormats`. */
        log: uint,
      }),
      struct({
        /** The cluster incarnation that the unfinished recovery creates. */
        recoveryIncarnation: uint,
      }),
      { recoveryIncarnation: 0 },
    ),
    { log: 0, recoveryIncarnation: 0 },
  ),
  {
    clusterIncarnation: 1,
    witness: false,
    joined: false,
    joinIndex: 0,
    recoveryTerm: 0,
    recoveryIndex: 0,
    log: 0,
    recoveryIncarnation: 0,
  },
)

/** Log backends: LevelDB, as in Holdfast 0.1, or segment files. */
export const logFormats = { level: 0, segments: 1 } as const
export type LogFormat = (typeof logFormats)[keyof typeof logFormats]

export type Identity = Readonly<TypeOf<typeof identityRecord>>

/** The recovery fields when no recovery is in progress. */
export const noRecovery = { recoveryTerm: 0, recoveryIndex: 0, recoveryIncarnation: 0 } as const

/** The identity of a directory that was never used. */
export function newIdentity(node: NodeId, incarnation: string, witness: boolean): Identity {
  const config = { members: [], outgoing: [] }
  const nothing = { joined: false, joinIndex: 0, ...noRecovery, log: logFormats.level }
  return { node, incarnation, clusterId: '', config, ready: false, clusterIncarnation: 1, witness, ...nothing }
}

/** Undefined in an empty directory. CORRUPT if damaged or lost, WRONG_CLUSTER on a storage node's disk. */
export async function readIdentity(files: Files, doing: string): Promise<Identity | undefined> {
  const stored = await files.read(metaIdentityName)
  if (stored === undefined) {
    if ((await files.read(diskIdentityName)) !== undefined) {
      throw new StoreError(
        'WRONG_CLUSTER',
        `${doing}: the directory is a disk of a storage node: give each node its own directory`,
      )
    }
    if ((await slotOwner(files)) === undefined) return undefined
    throw new StoreError('CORRUPT', `${doing}: ${metaIdentityName} is missing${lostAdvice}`)
  }
  const identity = unseal(identityRecord, stored)
  if (identity === undefined) {
    throw new StoreError('CORRUPT', `${doing}: ${metaIdentityName} is damaged${lostAdvice}`)
  }
  if (identity.log > logFormats.segments) {
    throw new StoreError(
      'INCOMPATIBLE_VERSION',
      `${doing}: the raft log is stored in format ${identity.log}, but this binary supports up to ${logFormats.segments}: run a newer version`,
    )
  }
  return identity
}

/** Atomic, and durable when it resolves. */
export function writeIdentity(files: Files, identity: Identity): Promise<void> {
  return files.write(metaIdentityName, seal(identityRecord, identity))
}
