/**
 * The temporary records of an export. They share one store with the loaded metadata, because each open store takes its
 * own caches and mapped files. No metadata record begins with these bytes.
 */

import { allocateBytes, concatBytes, putU64, utf8 } from '../base/bytes.ts'
import type { ChunkId } from '../model/ids.ts'
import type { Kv, KvEntry, KvRange, KvSpan } from '../ports/kv.ts'
import type { Batches, Table } from '../archive/types.ts'

const prefixes = { copies: 0xf0, failed: 0xf1, listed: 0xf2, failedEarlier: 0xf3, current: 0xf4 } as const
type Named = Exclude<keyof typeof prefixes, 'copies'>
const batchEntries = 512

export const scratchKeys = {
  copies: (id: ChunkId): Uint8Array => {
    const key = allocateBytes(9)
    key[0] = prefixes.copies
    putU64(key, 1, id)
    return key
  },
  named: (kind: Named, bucket: string, key: string): Uint8Array =>
    concatBytes([Uint8Array.of(prefixes[kind]), utf8(`${bucket}\0${key}`)]),
  all: (kind: Named): KvSpan => ({
    gte: Uint8Array.of(prefixes[kind]),
    lt: Uint8Array.of(prefixes[kind] + 1),
  }),
} as const

async function* batchesOf(kv: Kv, range: KvRange): Batches<KvEntry> {
  const batch: KvEntry[] = []
  for await (const entry of kv.iterate(range)) if (batch.push(entry) === batchEntries) yield batch.splice(0)
  if (batch.length > 0) yield batch
}

export function tableOf(kv: Kv): Table {
  return { get: async (key) => kv.getSync(key), scan: (range = {}) => batchesOf(kv, range) }
}
