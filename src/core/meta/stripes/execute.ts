/** Applies the commands of erasure coding: a bucket's policy, the seal of a stripe, and its return to replicas. */

import { erasureLimits, formatScheme, isValidScheme } from '../../../model/erasure/scheme.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { restartConversion } from '../conversion/queue.ts'
import { mustBucketOrVolumes } from '../objects/buckets.ts'
import { demand, refuse } from '../refuse.ts'
import { putChunk } from '../replicas/chunks.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { dissolveStripe } from './dissolve.ts'
import { readStripe, soundDisk } from './read.ts'
import { erasureCommands, erasureKeys, type StripeId, stripeRecord } from './schema.ts'
import { refillStripe, sealStripe } from './seal.ts'
import { countStripe, getBucketErasure, putPolicy } from './totals.ts'

export type ErasureCommand = Extract<Command, { kind: keyof typeof erasureCommands }>

export function isErasureCommand(command: Command): command is ErasureCommand {
  return Object.hasOwn(erasureCommands, command.kind)
}

export function executeErasureCommand(tx: Transaction, command: ErasureCommand): void {
  switch (command.kind) {
    case 'setErasure':
      return setErasure(tx, command)
    case 'sealStripe':
    case 'sealDiskStripe':
      return sealStripe(tx, command)
    case 'refillStripe':
      return refillStripe(tx, command)
    case 'unsealStripe':
      return unsealStripe(tx, command.stripe)
    case 'dropStripe':
      return dropStripe(tx, command)
  }
}

function setErasure(tx: Transaction, { bucket, policy }: Extract<Command, { kind: 'setErasure' }>): void {
  demand(policy.length <= 1, 'a bucket has one erasure coding policy at most')
  for (const one of policy) {
    demand(isValidScheme(one), `erasure scheme ${formatScheme(one)} is not valid`)
    demand(one.afterMs <= erasureLimits.afterMaxMs, 'the age for conversion is too high: use at most 3650 days')
  }
  putPolicy(tx, mustBucketOrVolumes(tx, bucket).number, bucket, policy)
}

/** Repair then makes the replicas, and can still decode a missing member. */
function unsealStripe(tx: Transaction, id: StripeId): void {
  const stripe = readStripe(tx, id)
  if (stripe === undefined || stripe.record.isUnsealing) return
  const record = { ...stripe.record, isUnsealing: true }
  tx.put(erasureKeys.stripe(id), stripeRecord, record)
  // In this order, because the bucket's record is removed when its count of stripes reaches 0.
  countStripe(tx, record, 1)
  countStripe(tx, stripe.record, -1)
  for (const [i, { id: member, copies }] of record.data.entries()) {
    const chunk = stripe.members[i]?.chunk
    if (chunk !== undefined) putChunk(tx, member, { ...chunk, copies })
  }
}

/** Refused unless every data member has all its replicas, verified and on distinct nodes or disks, as its members were. */
function dropStripe(tx: Transaction, { stripe: id, proof }: Extract<Command, { kind: 'dropStripe' }>): void {
  const stripe = readStripe(tx, id)
  if (stripe === undefined) return
  const keeps = `stripe ${formatChunkId(id)} keeps its parity`
  if (!stripe.record.isUnsealing) refuse('CONDITION_FAILED', `${keeps}: unseal it first`)
  if (tx.cluster().deletesHeld) refuse('CONDITION_FAILED', `${keeps}: deletes are suspended`)
  for (const [i, { id: member, copies }] of stripe.record.data.entries()) {
    const current = stripe.members[i]?.chunk?.replicas.filter(({ state }) => state === 'current') ?? []
    const listed = (proof[i] ?? []).filter(({ disk }) => current.some((replica) => replica.disk === disk))
    const places = new Set(
      listed.flatMap(({ disk, generation }) => soundDisk(tx, disk, generation)?.[stripe.unit] ?? []),
    )
    if (places.size >= copies) continue
    refuse(
      'CONDITION_FAILED',
      `${keeps}: chunk ${formatChunkId(member)} has ${places.size} of ${copies} proven replicas`,
    )
  }
  dissolveStripe(tx, stripe, tx.nowMs)
  const { bucket } = stripe.record
  restartConversion(tx, bucket, getBucketErasure(tx, bucket).policy.length > 0)
}
