/**
 * Counts the regular stripes by the nodes of their members, and lists the others. A stripe is regular if it is sealed,
 * and each member has one `current` replica on a disk of its own.
 *
 * | key | value |
 * | --- | --- |
 * | `#s`, stripe u64 | the count that includes this regular stripe |
 * | `#i`, stripe u64 | - : the stripe is irregular |
 * | `#g`, disk u64 | the node that the disk is counted under. If the disk moves, the leader starts a new build. |
 */

import { bytes, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import type { DiskNumber, NodeId } from '../../../model/ids.ts'
import { keys } from '../schema/keys.ts'
import { type ChunkRecord, diskRecord } from '../schema/records.ts'
import { readStripe } from '../stripes/read.ts'
import type { StripeId, StripeRecord } from '../stripes/schema.ts'
import { keyName, noValue } from '../view.ts'
import { addToCount, currentDisks, placementKey } from './placements.ts'
import { summaryKeyOf, type SummaryStore } from './schema.ts'

const countedStripe = struct({ key: bytes, bytes: uint })
type CountedStripe = TypeOf<typeof countedStripe>

export function countedNodeKey(disk: DiskNumber): Uint8Array {
  return summaryKeyOf('g', disk)
}

export function irregularKey(id: StripeId): Uint8Array {
  return summaryKeyOf('i', id)
}

/** The key of a stripe's count, and its data bytes. Undefined for an irregular stripe. */
export function stripeCountOf(
  record: StripeRecord,
  chunks: readonly (ChunkRecord | undefined)[],
  nodeOf: (disk: DiskNumber) => NodeId,
): CountedStripe | undefined {
  const [k, m, byDisk] = [record.data.length, record.parity.length, record.byDisk === true]
  const disks = chunks.map((chunk) => (chunk === undefined ? [] : currentDisks(chunk)))
  if (record.isUnsealing || disks.some((own) => own.length !== 1) || new Set(disks.flat()).size < k + m)
    return undefined
  const key = placementKey({ kind: 'stripes', k, m, byDisk, nodes: disks.flat().map(nodeOf).sort() })
  return { key, bytes: record.data.reduce((sum, { length }) => sum + length, 0) }
}

/** Brings the summaries up to date with the stored stripe, or with its absence. Idempotent. */
export function summarizeStripe(store: SummaryStore, id: StripeId): void {
  const stripe = readStripe(store, id)
  const chunks = stripe?.members.map(({ chunk }) => chunk) ?? []
  const after = stripe && stripeCountOf(stripe.record, chunks, (disk) => countedNode(store, disk))
  const isIrregular = stripe !== undefined && after === undefined
  const wasIrregular = store.get(irregularKey(id), noValue) === true
  if (isIrregular && !wasIrregular) store.put(irregularKey(id), noValue, true)
  if (wasIrregular && !isIrregular) store.del(irregularKey(id))
  const key = summaryKeyOf('s', id)
  const before = store.get(key, countedStripe)
  if ((before && keyName(before.key)) === (after && keyName(after.key))) return
  if (before !== undefined) addToCount(store, before.key, -1, id, before.bytes)
  if (after === undefined) return store.del(key)
  addToCount(store, after.key, 1, id, after.bytes)
  store.put(key, countedStripe, after)
}

function countedNode(store: SummaryStore, disk: DiskNumber): NodeId {
  const key = countedNodeKey(disk)
  const known = store.get(key, text)
  if (known !== undefined) return known
  const node = store.get(keys.disk(disk), diskRecord)?.node ?? ''
  store.put(key, text, node)
  return node
}
