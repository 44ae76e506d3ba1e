/**
 * The digest tree of each disk, as the metadata expects it (core/chunk/digest-tree.ts).
 *
 * | key | value |
 * | --- | --- |
 * | `$`, disk u32, level u8, span u64 | the digests of the span's `current` and `deleting` replicas, unless both are empty |
 *
 * Replicas in other states are left out. A disk that holds one therefore differs, and reconciliation finds it.
 */

import { allocateBytes, getU64, putU32, putU64 } from '../../../base/bytes.ts'
import { struct, type TypeOf } from '../../../base/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import {
  addDigests,
  digestLevels,
  digestOfId,
  emptyDigest,
  equalDigests,
  idDigestSchema,
  spanOf,
} from '../../chunk/digest-tree.ts'
import type { ReplicaRecord } from '../schema/records.ts'
import type { SummaryStore } from './schema.ts'

export const spanRecord = struct({ current: idDigestSchema, deleting: idDigestSchema })
export type SpanRecord = TypeOf<typeof spanRecord>
export const emptySpan: SpanRecord = { current: emptyDigest, deleting: emptyDigest }

export function spanKey(disk: DiskNumber, level: number, span: number): Uint8Array {
  const key = allocateBytes(14)
  key[0] = 0x24
  putU32(key, 1, disk)
  key[5] = level
  putU64(key, 6, span)
  return key
}

export function spanOfKey(key: Uint8Array): number {
  return getU64(key, 6)
}

type State = ReplicaRecord['state'] | undefined

export function digestReplicas(
  store: SummaryStore,
  id: ChunkId,
  before: readonly ReplicaRecord[] = [],
  after: readonly ReplicaRecord[] = [],
): void {
  for (const { disk, state } of before) changeState(store, id, disk, state, stateOn(after, disk))
  for (const { disk, state } of after)
    if (stateOn(before, disk) === undefined) changeState(store, id, disk, undefined, state)
}

function stateOn(replicas: readonly ReplicaRecord[], disk: DiskNumber): State {
  return replicas.find((replica) => replica.disk === disk)?.state
}

function changeState(store: SummaryStore, id: ChunkId, disk: DiskNumber, from: State, to: State): void {
  const toCurrent = Number(to === 'current') - Number(from === 'current')
  const toDeleting = Number(to === 'deleting') - Number(from === 'deleting')
  if (toCurrent === 0 && toDeleting === 0) return
  const digest = digestOfId(id)
  for (const level of digestLevels) {
    const key = spanKey(disk, level, spanOf(id, level))
    const before = store.get(key, spanRecord) ?? emptySpan
    const current = addDigests(before.current, digest, toCurrent)
    const deleting = addDigests(before.deleting, digest, toDeleting)
    if (equalDigests(current, emptyDigest) && equalDigests(deleting, emptyDigest)) store.del(key)
    else store.put(key, spanRecord, { current, deleting })
  }
}
