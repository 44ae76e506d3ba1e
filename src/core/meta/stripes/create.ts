/** The checks and records that every new stripe has, whether the leader seals it or a writer commits it. */

import { type MemberCopy, stripeHealth } from '../../erasure/stripe-health.ts'
import { isValidScheme, type Scheme } from '../../../model/erasure/scheme.ts'
import type { ChunkId, CommitId } from '../../../model/ids.ts'
import { demand } from '../refuse.ts'
import { putChunk } from '../replicas/chunks.ts'
import { noValue, type Transaction } from '../view.ts'
import { soundDisk } from './read.ts'
import { erasureKeys, schemeOf, type StripeId, stripeRecord, type StripeRecord } from './schema.ts'
import { countStripe } from './totals.ts'

/** A replica that its node has verified under this generation of its disk. */
interface Verified {
  readonly disk: number
  readonly generation: number
}

export interface NewMember extends Verified {
  readonly id: ChunkId
  readonly length: number
  readonly root: Uint8Array
}

type Level = 'zone' | 'machine' | 'node'
type Identified = readonly { readonly id: ChunkId }[]

export function checkShape(data: Identified, parity: Identified): Scheme {
  const scheme = { k: data.length, m: parity.length }
  demand(isValidScheme(scheme), `a stripe cannot have ${scheme.k} data and ${scheme.m} parity chunks`)
  const ids = new Set([...data, ...parity].map(({ id }) => id))
  demand(ids.size === scheme.k + scheme.m, 'the members of a stripe must be distinct chunks')
  return scheme
}

/** Erasure rule 1. Apply cannot list the nodes, so `domains` has the least number of each that the cluster has. */
export function checkSpread(
  tx: Transaction,
  record: StripeRecord,
  members: readonly Verified[],
  domains: Readonly<Record<Level, number>>,
  mustHold: (condition: boolean, problem: string) => void,
): void {
  const { k, unit } = schemeOf(record)
  const copies = members.map(({ disk, generation }): MemberCopy[] => {
    const copy = soundDisk(tx, disk, generation)
    mustHold(copy !== undefined, `disk ${disk} has failed or restarted since the proof`)
    return copy === undefined ? [] : [copy]
  })
  const health = stripeHealth(k, copies, unit)
  mustHold(health.isWhole, `two members share a ${unit}`)
  // Below cluster version 4 every node is stored as its own machine, so the check of machines always holds.
  for (const level of ['zone', 'machine', 'node'] as const) {
    const count = Math.max(domains[level], new Set(copies.flat().map((copy) => copy[level])).size)
    mustHold(health[`${level}Spare`] >= 0 || count === 1, `one ${level} has more than m members`)
  }
}

const idOf = ({ parity }: StripeRecord): StripeId => parity[0] as StripeId

export function putMember(tx: Transaction, record: StripeRecord, member: NewMember, commitId: CommitId): void {
  const { id, length, root, disk, generation } = member
  putChunk(tx, id, {
    length,
    root,
    copies: 1,
    references: 1,
    pinned: false,
    commitId,
    committedMs: tx.nowMs,
    garbageMs: 0,
    replicas: [{ disk, generation, state: 'current' }],
    stripe: idOf(record),
  })
}

/** Call it when the records of all members name the stripe. */
export function createStripe(tx: Transaction, record: StripeRecord): void {
  tx.put(erasureKeys.stripe(idOf(record)), stripeRecord, record)
  tx.put(erasureKeys.bucketStripe(record.bucket, idOf(record)), noValue, true)
  countStripe(tx, record, 1)
}
