/**
 * Changes the cluster's defaults and raises the replica limit (docs/RULES.md, rule 28).
 *
 * Invariants: only an operator's `lowersReplicas` lowers the limit. No command lowers the target of a stored chunk.
 */

import { limitedCopies, noReplicaLimit } from '../../../model/disks/replica-limit.ts'
import { isValidScheme } from '../../../model/erasure/scheme.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { copiesDefault } from '../../../model/limits.ts'
import { requireMasterKey } from '../access/bucket-settings.ts'
import { withKmsNames } from '../keys/kms-names.ts'
import { demand, refuse } from '../refuse.ts'
import { getChunk, putChunk, targetOf } from '../replicas/chunks.ts'
import { getDisk } from '../replicas/nodes.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { getDefaults } from './read.ts'
import { defaultsCommands, defaultsKey, type DefaultsRecord, defaultsRecord } from './schema.ts'

export type DefaultsCommand = Extract<Command, { kind: keyof typeof defaultsCommands }>
type Change = Extract<Command, { kind: 'setDefaults' }>

export function isDefaultsCommand(command: Command): command is DefaultsCommand {
  return Object.hasOwn(defaultsCommands, command.kind)
}

export function executeDefaultsCommand(tx: Transaction, command: DefaultsCommand): void {
  const before = getDefaults(tx)
  switch (command.kind) {
    case 'setDefaults': {
      const [objectOwnership] = [...command.objectOwnership, before.objectOwnership]
      return putDefaults(tx, { ...before, replicaLimit: limitAfter(tx, before.replicaLimit, command), objectOwnership })
    }
    case 'setBucketDefaults': {
      if (command.encrypts === true) requireMasterKey(tx)
      const encrypts = (command.encrypts ?? before.encrypts) || undefined
      if (command.virtualHost !== undefined) tx.effect({ kind: 'machines' })
      return putDefaults(tx, {
        ...before,
        encrypts,
        virtualHost: (command.virtualHost ?? before.virtualHost) || undefined,
        minioCompatible: (command.minioCompatible ?? before.minioCompatible) || undefined,
      })
    }
    case 'setErasureDefault':
      demand(command.scheme === undefined || isValidScheme(command.scheme), 'the erasure scheme is not valid')
      return putDefaults(tx, { ...before, erasure: command.scheme })
    case 'declareKmsKeys':
      return putDefaults(tx, withKmsNames(before, command.names))
    case 'raiseReplicaLimit':
      if (before.replicaLimit === noReplicaLimit || command.limit <= before.replicaLimit) return
      return putDefaults(tx, { ...before, replicaLimit: Math.min(command.limit, copiesDefault) })
    case 'raiseTargets':
      for (const id of command.chunks) raiseTarget(tx, id, before.replicaLimit)
  }
}

function putDefaults(tx: Transaction, record: DefaultsRecord): void {
  tx.put(defaultsKey, defaultsRecord, record)
  tx.effect({ kind: 'defaults' })
}

function limitAfter(tx: Transaction, limit: number, { replicas, lowersReplicas }: Change): number {
  const grows = replicas === undefined ? limit !== noReplicaLimit : replicas === 'grow'
  if (!grows) {
    if (lowersReplicas)
      refuse('CONDITION_FAILED', 'replicas are fixed, so there is no limit to lower: set them to grow')
    return noReplicaLimit
  }
  if (limit === noReplicaLimit) return limitByDisks(tx)
  return lowersReplicas ? Math.min(limit, limitByDisks(tx)) : limit
}

/** Counts the disks that are down or failed too. Only their removal says that they will not return. */
function limitByDisks(tx: Transaction): number {
  let disks = 0
  for (let number = tx.cluster().nextDisk - 1; number > 0 && disks < copiesDefault; number--) {
    if (getDisk(tx, number)?.removed === false) disks++
  }
  return Math.max(1, disks)
}

function raiseTarget(tx: Transaction, id: ChunkId, limit: number): void {
  const chunk = getChunk(tx, id)
  if (chunk?.requested === undefined) return
  const copies = limitedCopies(chunk.requested, limit)
  if (copies > chunk.copies) putChunk(tx, id, { ...chunk, ...targetOf(copies, chunk.requested) })
}
