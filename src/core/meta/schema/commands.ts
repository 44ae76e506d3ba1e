/**
 * Commands and replies of the metadata state machine.
 *
 * Every command carries `nowMs`, cluster time at proposal. Apply clamps it and reads no other clock. No command
 * touches more than about 4,096 records. A new kind or field needs a new tag, gated by the cluster version
 * (docs/RULES.md, rule 15). A tag never changes meaning.
 */

import {
  bool,
  bytes,
  decode,
  encode,
  fixed,
  list,
  oneOf,
  struct,
  text,
  trailing,
  type TypeOf,
  uint,
  union,
} from '../../../base/schema.ts'
import type { ErrorCode, ErrorReason } from '../../../model/errors.ts'
import { diskStates, incidentKinds, modeStates, repairPresets, writeConcerns } from '../../../model/states.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import { batchCommands } from '../batch/schema.ts'
import { feedCommands, fromClients } from '../feed/schema.ts'
import { diskCommands } from '../disks/schema.ts'
import { historyCommands } from '../history/schema.ts'
import { identityCommands } from '../identity/schema.ts'
import { jobCommands } from '../jobs/schema.ts'
import { machineCommands } from '../machines/schema.ts'
import { aloneCommands } from '../alone/schema.ts'
import { memberCommands } from '../members/schema.ts'
import { conversionCommands } from '../conversion/schema.ts'
import { erasureCommands, writtenStripes } from '../stripes/schema.ts'
import { spaceHistoryCommands } from '../usage/space-history.ts'
import { bucketCommands } from './bucket-settings.ts'
import { grantLevels } from '../../../model/access/rules.ts'
import { nodeRoles, securityVersion } from '../../../model/access/security.ts'
import { newKey } from './access-records.ts'
import type { Removal, VersionFacts } from './attributes.ts'
import { gatewayCommands } from './gateway-records.ts'
import { lifecycleCommands } from './lifecycle-commands.ts'
import { objectCommands, operationOptions } from './object-commands.ts'
import { pairingCommands, type StoredPairing } from './pairing-records.ts'
import { type ChunkRecord, hexId, root, serviceLevel, userMetadata, machineReport, processMachine } from './records.ts'
import { uploadCommands } from './upload-records.ts'
import { usageCommands } from '../usage/schema.ts'
import { timeCommands } from '../time/schema.ts'
import { roleCommands } from '../roles/schema.ts'
import { alertCommands } from '../alerts/schema.ts'
import { backupCommands } from './backup-claims.ts'
import { workCommands } from '../work/schema.ts'
import { drillCommands } from '../drills/schema.ts'
import { defaultsCommands } from '../defaults/schema.ts'
import { ringCommands } from '../keys/schema.ts'
import { refillCommands } from '../refill/schema.ts'
import { summaryCommands } from '../summaries/schema.ts'
import { keptCommands } from '../kept/schema.ts'
import { undoCommands } from '../undo/schema.ts'
import { type Displaced, massDeleteCommands } from '../mass-delete/schema.ts'
import { rescueCommands } from '../rescue/schema.ts'
import { wipeCommands } from '../undo/wipe-schema.ts'

/** A replica as a storage node acknowledged it. */
const ack = struct({ disk: uint, generation: uint })

/** A chunk in a commit. `acks`: disks that acknowledged it. `copying`: disks that have not replied yet. */
const committedChunk = struct({ id: uint, length: uint, root, acks: list(ack), copying: list(uint) })
export type CommittedChunk = TypeOf<typeof committedChunk>

const condition = struct({
  ifAbsent: bool,
  /** 16 hex digits of an etag, or `v` and a decimal version; empty: none. */
  ifMatch: text,
})

const putOperation = struct({
  bucket: text,
  key: text,
  size: uint,
  etag: fixed(8),
  chunks: list(committedChunk),
  stagedPages: uint,
  copies: uint,
  concern: oneOf(writeConcerns),
  contentType: text,
  metadata: userMetadata,
  condition,
})
const deleteOperation = struct({ bucket: text, key: text, condition })
const copyOperation = struct({ fromBucket: text, fromKey: text, bucket: text, key: text, condition })

export const operation = union({
  put: { tag: 1, body: putOperation },
  delete: { tag: 2, body: deleteOperation },
  copy: { tag: 3, body: copyOperation },
})
export type Operation = TypeOf<typeof operation>

/** A controller's report about one replica. Apply ignores it unless `generation` is the disk's current one. */
const replicaChange = struct({
  chunk: uint,
  disk: uint,
  generation: uint,
  /**
   * `copied`: a repair copy or slow write is verified and fsynced, and becomes current.
   * `repaired` (cluster version 2): the same for a repair copy, which is verified again if an incident caused it.
   * `missing`: the node does not have the replica. `corrupt`: the replica failed its checksum.
   * `copy-failed`: a `copying` replica is absent after its deadline, and is dropped.
   */
  change: oneOf(['copied', 'missing', 'corrupt', 'copy-failed', 'repaired'] as const),
  finding: text,
})
export type ReplicaChange = TypeOf<typeof replicaChange>

const registeredDisk = struct({
  id: hexId,
  state: oneOf(diskStates),
  capacityBytes: uint,
  usedBytes: uint,
})

const now = { nowMs: uint }

export type NewKey = TypeOf<typeof newKey>

/** Cluster version 3: users, keys, policies and security settings. */
const accessCommands = {
  createUser: { tag: 70, body: struct({ ...now, name: text, key: newKey, policies: list(text) }) },
  /** Also revokes the user's keys. */
  deleteUser: { tag: 71, body: struct({ ...now, name: text }) },
  createKey: { tag: 72, body: struct({ ...now, user: text, key: newKey }) },
  revokeKey: { tag: 73, body: struct({ ...now, id: text }) },
  putPolicy: { tag: 74, body: struct({ ...now, name: text, document: text }) },
  deletePolicy: { tag: 75, body: struct({ ...now, name: text }) },
  attachPolicy: { tag: 76, body: struct({ ...now, policy: text, user: text }) },
  detachPolicy: { tag: 77, body: struct({ ...now, policy: text, user: text }) },
  /** An empty `level` removes the grant. */
  setGrant: {
    tag: 78,
    body: struct({ ...now, user: text, level: list(oneOf(grantLevels)), bucket: text, prefix: text }),
  },
  setSecurityMode: { tag: 79, body: struct({ ...now, required: bool }) },
  /** Refused if the recorded check value is neither empty, `check` nor `replaces`. */
  recordMasterKey: { tag: 80, body: struct({ ...now, check: text, replaces: text }) },
  /** Rejects the node's certificates that were issued up to the command's time. */
  revokeCertificate: { tag: 81, body: struct({ ...now, role: oneOf(nodeRoles), node: text }) },
  ...bucketCommands,
  // Cluster version 4, by their tags.
  ...identityCommands,
}

const commands = {
  /** First command of a cluster: creates the cluster record. Ignored when it exists. */
  found: { tag: 1, body: struct({ ...now, clusterId: hexId, version: uint }) },
  createBucket: { tag: 2, body: struct({ ...now, name: text, commitId: hexId }) },
  deleteBucket: { tag: 3, body: struct({ ...now, name: text }) },
  grantLease: { tag: 4, body: struct({ ...now, ttlMs: uint }) },
  renewLease: { tag: 5, body: struct({ ...now, id: uint, ttlMs: uint }) },
  /** Irreversible. Proposed on release, and at cluster version 1 after `expiresMs`. */
  expireLease: { tag: 6, body: struct({ ...now, id: uint }) },
  /** Every reachable disk was swept: forgets the expired lease. An unknown lease is refused like an expired one. */
  forgetLease: { tag: 7, body: struct({ ...now, id: uint }) },
  /** Cluster version 4: the writer will not commit these chunks and staged uploads of its open lease. */
  abandon: { tag: 370, body: struct({ ...now, lease: uint, chunks: list(uint), uploads: list(hexId) }) },
  stagePage: {
    tag: 8,
    body: trailing(
      struct({
        ...now,
        commitId: hexId,
        lease: uint,
        page: uint,
        chunks: list(committedChunk),
        copies: uint,
        concern: oneOf(writeConcerns),
      }),
      // Cluster version 7. `manifest` is that of the whole object, also for a part.
      { coded: writtenStripes, owner: struct({ bucket: uint, manifest: hexId }) },
    ),
  },
  commit: {
    tag: 9,
    body: trailing(struct({ ...now, commitId: hexId, lease: uint, operations: list(operation) }), fromClients),
  },
  commitChunks: {
    tag: 10,
    body: struct({
      ...now,
      commitId: hexId,
      lease: uint,
      chunks: list(committedChunk),
      copies: uint,
      concern: oneOf(writeConcerns),
    }),
  },
  unpinChunk: { tag: 11, body: struct({ ...now, chunk: uint }) },
  /** Moves the manifest of an expired upload to `dropping` and the trash. */
  abortUpload: { tag: 12, body: struct({ ...now, manifest: hexId }) },
  /** Drops the references of one page of a trashed manifest; the last page removes the manifest. */
  dropPage: { tag: 13, body: struct({ ...now, manifest: hexId, page: uint }) },
  /** Moves all replicas of unreferenced chunks, whose grace is over, to `deleting` (docs/RULES.md, rule 4 b). */
  reclaim: { tag: 14, body: struct({ ...now, graceMs: uint, chunks: list(uint) }) },
  /** The node deleted these replicas; a chunk without references and replicas is forgotten. */
  deleted: { tag: 15, body: struct({ ...now, disk: uint, generation: uint, chunks: list(uint) }) },
  /**
   * Moves one surplus replica to `deleting`. Legal only when the proof names enough other current replicas on live,
   * reconciled disks, each read and verified after the decision, with its generation (rule 4 a).
   */
  trim: { tag: 16, body: struct({ ...now, chunk: uint, disk: uint, proof: list(ack) }) },
  registerNode: {
    tag: 17,
    body: struct({
      ...now,
      node: text,
      addresses: list(text),
      zone: text,
      incarnation: hexId,
      disks: list(registeredDisk),
    }),
  },
  /** Cluster version 4: stores the machines of storage nodes. */
  setMachines: {
    tag: 310,
    body: struct({ ...now, nodes: list(struct({ node: text, machine: text, report: machineReport })) }),
  },
  /** Cluster version 4: replaces the stored machines of meta nodes and gateways. */
  setProcessMachines: { tag: 375, body: struct({ ...now, processes: list(processMachine) }) },
  /** Fences the node: every disk gets a new generation and is not live. Ignored if it registered again meanwhile. */
  nodeDown: { tag: 18, body: struct({ ...now, node: text, incarnation: hexId }) },
  diskState: { tag: 19, body: struct({ ...now, disk: uint, generation: uint, state: oneOf(diskStates) }) },
  /** The full report of this generation was compared and its findings were applied. */
  reconciled: { tag: 20, body: struct({ ...now, disk: uint, generation: uint }) },
  replicas: { tag: 21, body: struct({ ...now, changes: list(replicaChange) }) },
  /** `active` or `draining`: the other modes have commands of their own. */
  setMode: { tag: 22, body: struct({ ...now, node: text, mode: oneOf(modeStates) }) },

  // Cluster version 2.
  /** Raises the cluster version. The only command that is proposed before the version it needs is active. */
  raiseVersion: { tag: 23, body: struct({ ...now, version: uint }) },
  /** An empty `bucket` means the cluster. 0 means no limit. */
  setQuota: { tag: 24, body: struct({ ...now, bucket: text, bytesMax: uint, objectsMax: uint }) },
  openSession: { tag: 25, body: struct({ ...now, session: hexId, ttlMs: uint }) },
  keepSession: { tag: 26, body: struct({ ...now, session: hexId }) },
  closeSession: { tag: 27, body: struct({ ...now, session: hexId }) },
  /** Removes those of the listed sessions that have expired by committed time. */
  expireSessions: { tag: 28, body: struct({ ...now, sessions: list(hexId) }) },
  /** Wraps another encoded command, applied once per session and sequence (rule 14). Cannot be nested. */
  inSession: {
    tag: 29,
    body: trailing(struct({ ...now, session: hexId, sequence: uint, lowest: uint, body: bytes }), fromClients),
  },
  /** First command after `meta recover`: the new incarnation, with physical deletes held (rule 2). */
  recovered: { tag: 30, body: struct({ ...now, incarnation: uint }) },
  /** Never allocate ids below `above`: a disk holds some of them from before a recovery or restore. */
  reserveChunkIds: { tag: 31, body: struct({ ...now, above: uint }) },
  resumeDeletes: { tag: 32, body: struct({ ...now }) },
  /** Expires a lease that is due by committed time. A lease renewed in the meantime stays open. */
  lapseLease: { tag: 33, body: struct({ ...now, id: uint }) },
  /** The leader starts recounting the replicas of a staged upload. */
  beginRecount: { tag: 35, body: struct({ ...now, manifest: hexId }) },
  /** The result of recount number `counts`, made while the cluster's loss counter was `losses`. */
  recountUpload: { tag: 34, body: struct({ ...now, manifest: hexId, losses: uint, counts: uint, durable: uint }) },
  /** Each list is an optional value. An empty one leaves the setting unchanged. */
  setRepair: { tag: 40, body: struct({ ...now, preset: list(oneOf(repairPresets)), rateMax: list(uint) }) },
  pauseRepair: { tag: 41, body: struct({ ...now, forMs: uint, all: bool }) },
  /** Ends a pause and the storm brake. */
  resumeRepair: { tag: 42, body: struct({ ...now }) },
  setBalance: { tag: 55, body: struct({ ...now, tolerance: uint }) },
  /** Maintenance until `untilMs`. `stopped`: begun by the node's clean shutdown, and ended by its next registration. */
  maintain: { tag: 50, body: struct({ ...now, node: text, untilMs: uint, stopped: bool }) },
  /** Ends the maintenance due at `untilMs`. Ignored if it was extended in the meantime. */
  endMaintenance: { tag: 54, body: struct({ ...now, node: text, untilMs: uint }) },
  /** Permanently removes a disk that is not live, or the node and all its disks if `disk` is 0. */
  remove: { tag: 51, body: struct({ ...now, node: text, disk: uint }) },
  /** Drops a removed disk's replicas of chunks that have enough other replicas or are unreferenced. */
  forgetReplicas: { tag: 52, body: struct({ ...now, disk: uint, chunks: list(uint) }) },
  /** Deletes the record of a removed disk that has no replicas left. */
  forgetDisk: { tag: 53, body: struct({ ...now, disk: uint }) },
  /** Failures are recorded from now on. */
  trackIncidents: { tag: 60, body: struct({ ...now }) },
  /** Something failed. Ignored while an incident of the same kind and subject is open. */
  openIncident: {
    tag: 61,
    body: struct({
      ...now,
      /** The kind of the incident. */
      of: oneOf(incidentKinds),
      subject: text,
      cause: text,
      disks: list(uint),
      lastGoodMs: uint,
      detectedMs: uint,
      chunksAtRisk: uint,
      bytesAtRisk: uint,
      before: list(serviceLevel),
      decisions: list(text),
    }),
  },
  /** Updates an open incident. Zero times and empty lists leave their fields unchanged. */
  noteIncident: {
    tag: 62,
    body: struct({
      ...now,
      id: uint,
      decidedMs: uint,
      wholeMs: uint,
      verifiedMs: uint,
      steadyMs: uint,
      outageMs: uint,
      chunksLost: list(uint),
      after: list(serviceLevel),
      decisions: list(text),
      close: bool,
    }),
  },
  /** Cluster version 4: makes incidents parts of the machine's open incident, which it opens if there is none. */
  groupIncidents: {
    tag: 376,
    body: struct({ ...now, machine: text, cause: text, disks: list(uint), parts: list(uint) }),
  },
  /** Results of post-repair verification. Incidents stop waiting for these replicas, whether intact or not. */
  copiesRead: { tag: 63, body: struct({ ...now, copies: list(struct({ chunk: uint, disk: uint, intact: bool })) }) },
  /** The service level of the last minute. Proposed only while clients are active. */
  noteService: { tag: 64, body: struct({ ...now, level: serviceLevel }) },

  // Cluster version 3.
  /** Like `commit`, with one entry of `options` for each operation. */
  commitObjects: {
    tag: 100,
    body: trailing(
      struct({ ...now, commitId: hexId, lease: uint, operations: list(operation), options: list(operationOptions) }),
      fromClients,
    ),
  },
  ...objectCommands,
  ...lifecycleCommands,
  ...gatewayCommands,
  ...feedCommands,
  ...uploadCommands,
  ...jobCommands,
  ...pairingCommands,
  ...erasureCommands,
  ...conversionCommands,
  ...accessCommands,
  ...batchCommands,
  ...timeCommands,
  ...diskCommands,
  ...spaceHistoryCommands,
  ...historyCommands,
  ...usageCommands,
  ...drillCommands,
  ...workCommands,
  ...summaryCommands,
  ...refillCommands,
  ...defaultsCommands,
  ...machineCommands,
  ...ringCommands,
  ...roleCommands,
  ...alertCommands,
  ...massDeleteCommands,
  ...rescueCommands,
  ...wipeCommands,
  ...memberCommands,
  ...aloneCommands,
  ...backupCommands,
  ...undoCommands,
  ...keptCommands,
  /** Like `grantLease`, and records the principal that may use the lease. */
  grantOwnedLease: { tag: 82, body: struct({ ...now, ttlMs: uint, owner: text }) },
}
export const command = union(commands)
export type Command = TypeOf<typeof command>
export type CommitCommand = Extract<Command, { kind: 'commit' | 'commitObjects' }>
export type AccessCommand = Extract<Command, { kind: keyof typeof accessCommands }>

/** Commands of cluster version 4 have this tag or a higher one. */
const versionFourTagMin = 300
const versionFiveTagMin = 500
const versionSixTagMin = 1000
/** Version 6 is released, so a new command takes a tag from here on. */
const versionSevenTagMin = 1500

const versionThree: ReadonlySet<string> = new Set([
  ...Object.keys(accessCommands),
  ...Object.keys(objectCommands),
  ...Object.keys(lifecycleCommands),
  ...Object.keys(gatewayCommands),
  ...Object.keys(feedCommands),
  ...Object.keys(uploadCommands),
  ...Object.keys(jobCommands),
  ...Object.keys(pairingCommands),
  ...Object.keys(erasureCommands),
  'commitObjects',
  'grantOwnedLease',
])

export function isCommit(value: Command): value is CommitCommand {
  return value.kind === 'commit' || value.kind === 'commitObjects'
}

export function isAccessCommand(value: Command): value is AccessCommand {
  return Object.hasOwn(accessCommands, value.kind)
}

/**
 * Cluster version that a command needs (rule 15). Older binaries cannot read a recovered cluster anyway, so the
 * recovery commands need no version there.
 */
export function versionOf(kind: Command['kind'], recovered: boolean): number {
  if (commands[kind].tag >= versionSevenTagMin) return 7
  if (commands[kind].tag >= versionSixTagMin) return 6
  if (commands[kind].tag >= versionFiveTagMin) return 5
  if (commands[kind].tag >= versionFourTagMin) return 4
  if (versionThree.has(kind)) return securityVersion
  return versionTwo.has(kind) || (afterRecovery.has(kind) && !recovered) ? 2 : 1
}

const afterRecovery: ReadonlySet<Command['kind']> = new Set(['reserveChunkIds', 'resumeDeletes'])

const versionTwo: ReadonlySet<Command['kind']> = new Set([
  'setQuota',
  'openSession',
  'keepSession',
  'closeSession',
  'expireSessions',
  'inSession',
  'lapseLease',
  'beginRecount',
  'recountUpload',
  'setRepair',
  'pauseRepair',
  'resumeRepair',
  'setBalance',
  'maintain',
  'endMaintenance',
  'remove',
  'forgetReplicas',
  'forgetDisk',
  'trackIncidents',
  'openIncident',
  'noteIncident',
  'copiesRead',
  'noteService',
])

export function encodeCommand(value: Command): Uint8Array {
  return encode(command, value)
}

/** Throws SchemaError; on a committed entry that is a broken invariant (the leader validated it). */
export function decodeCommand(encoded: Uint8Array): Command {
  return decode(command, encoded)
}

/** A refusal is a value: it is deterministic and part of the reply. */
export interface Refusal {
  readonly ok: false
  readonly code: ErrorCode
  readonly message: string
  readonly suggestion?: string
  readonly reason?: ErrorReason
  readonly versionId?: string
}

export interface CommittedObject {
  readonly bucket: string
  readonly key: string
  readonly size: number
  /** 8 bytes. */
  readonly etag: Uint8Array
  readonly version: number
  readonly modifiedMs: number
  readonly contentType: string
  readonly chunks: number
  /** True for a delete: the entry describes the version that was removed. */
  readonly removed: boolean
}

/** The reply to a successful command. */
export type Accepted =
  | { readonly ok: true; readonly kind: 'done' }
  | { readonly ok: true; readonly kind: 'bucket'; readonly name: string; readonly createdMs: number }
  | {
      readonly ok: true
      readonly kind: 'lease'
      readonly id: number
      readonly count: number
      readonly expiresMs: number
    }
  | {
      readonly ok: true
      readonly kind: 'committed'
      readonly objects: readonly CommittedObject[]
      readonly durable: number
      /** One for each object, if any of them has a version id or attributes. */
      readonly facts?: readonly VersionFacts[] | undefined
    }
  | { readonly ok: true; readonly kind: 'removed'; readonly removals: readonly Removal[] }
  /** The bucket's pairing after the command: one or none. */
  | { readonly ok: true; readonly kind: 'paired'; readonly pairing: readonly StoredPairing[] }
  | {
      readonly ok: true
      readonly kind: 'registered'
      readonly disks: readonly { readonly id: string; readonly number: DiskNumber; readonly generation: number }[]
    }
  | { readonly ok: true; readonly kind: 'job'; readonly number: number; readonly generation: number }
  | { readonly ok: true; readonly kind: 'session'; readonly ttlMs: number; readonly callsMax: number }

export type Reply = Accepted | Refusal

/**
 * A change notification for the leader's controllers. A new leader rediscovers all of it by scanning, so a lost effect
 * costs time but never safety.
 */
export type Effect =
  | Displaced
  | { readonly kind: 'chunk'; readonly chunk: ChunkId; readonly created?: ChunkRecord | undefined }
  | { readonly kind: 'garbage'; readonly chunk: ChunkId; readonly sinceMs: number }
  | { readonly kind: 'trash'; readonly manifest: string; readonly sinceMs: number }
  | { readonly kind: 'lease'; readonly lease: number; readonly open: boolean; readonly expiresMs: number }
  | { readonly kind: 'deleting'; readonly chunk: ChunkId; readonly disk: DiskNumber; readonly generation: number }
  | { readonly kind: 'node'; readonly node: NodeId }
  | { readonly kind: 'disk'; readonly disk: DiskNumber }
  /** A restored manifest has marked chunks. */
  | { readonly kind: 'unmarkDue' }
  | { readonly kind: 'spares'; readonly keptMs: number }
  | { readonly kind: 'kept' | 'restored'; readonly manifest: string; readonly bytes: number }
  | { readonly kind: 'undoQueue'; readonly bucket: number; readonly changedBytes: number }
  | { readonly kind: 'undoPeriod' }
  | { readonly kind: 'cluster' }
  | { readonly kind: 'defaults' }
  | { readonly kind: 'summaries' }
  | { readonly kind: 'orphanedUploads' }
  | { readonly kind: 'repair' }
  | { readonly kind: 'jobs' }
  | { readonly kind: 'machines' }
  | { readonly kind: 'feed'; readonly bucket: number }
  | { readonly kind: 'erasure'; readonly bucket: number }
  | { readonly kind: 'queuedForErasure'; readonly bucket: number; readonly modifiedMs: number }
  | { readonly kind: 'lifecycle'; readonly bucket: string }
  | { readonly kind: 'session'; readonly session: string; readonly open: boolean; readonly expiresMs: number }
  | { readonly kind: 'incident'; readonly incident: number }
  | { readonly kind: 'corrupt'; readonly chunk: ChunkId; readonly disk: DiskNumber; readonly finding: string }
