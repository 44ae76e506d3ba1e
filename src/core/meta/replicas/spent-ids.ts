/**
 * The ids of an open lease that no commit may name any more (docs/RULES.md, rule 1), from cluster version 4.
 *
 * A reclaimed chunk loses its record. A late commit could then name it again, with acknowledgements of replicas that
 * are deleted. So its id is marked in a bitmap, which lasts as long as the lease's record.
 */

import { fixed } from '../../../base/schema.ts'
import { type ChunkId, type LeaseId, leaseSpan } from '../../../model/ids.ts'
import { keys } from '../schema/keys.ts'
import { type LeaseRecord, leaseRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'

export const spentIdsVersion = 4

const blockIds = 1024
const blockRecord = fixed(blockIds / 8)

type Reader = Pick<Transaction, 'get'>

function bitOf(id: ChunkId): { key: Uint8Array; byte: number; mask: number } {
  const bit = id % blockIds
  return { key: keys.spentIds(id - bit), byte: bit >> 3, mask: 1 << (bit & 7) }
}

export function isSpent(reader: Reader, { spentEnd = 0 }: LeaseRecord, id: ChunkId): boolean {
  if (id >= spentEnd) return false
  const { key, byte, mask } = bitOf(id)
  return ((reader.get(key, blockRecord)?.[byte] ?? 0) & mask) !== 0
}

/** True while the chunk's writer may still name it in a commit. Once false, it stays false. */
export function mayBeCommitted(reader: Reader, id: ChunkId): boolean {
  const lease = reader.get(keys.lease(id - (id % leaseSpan)), leaseRecord)
  return lease?.open === true && !isSpent(reader, lease, id)
}

export function spendId(tx: Transaction, id: ChunkId): void {
  const leaseKey = keys.lease(id - (id % leaseSpan))
  const lease = tx.get(leaseKey, leaseRecord)
  if (lease?.open !== true) return
  const { key, byte, mask } = bitOf(id)
  const block = tx.get(key, blockRecord) ?? new Uint8Array(blockIds / 8)
  tx.put(key, blockRecord, block.with(byte, (block[byte] ?? 0) | mask))
  if (id >= (lease.spentEnd ?? 0)) tx.put(leaseKey, leaseRecord, { ...lease, spentEnd: id + 1 })
}

export function forgetSpentIds(tx: Transaction, id: LeaseId, { spentEnd = 0 }: LeaseRecord): void {
  for (let first = id; first < spentEnd; first += blockIds) tx.del(keys.spentIds(first))
}
