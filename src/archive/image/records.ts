/** Helpers for the records of an image. */

import { utf8 } from '../../base/bytes.ts'
import { decode, encode, type Schema } from '../../base/schema.ts'
import { keyAfterPrefix } from '../../core/meta/schema/keys.ts'
import { historyRecord, type ObjectRecord, objectRecord } from '../../core/meta/schema/records.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { Batches, Table } from '../types.ts'
import { letterOf } from './prefixes.ts'

/** The version in an `o` or `W` record. */
export function versionIn({ key, value }: KvEntry): ObjectRecord {
  return letterOf(key) === 'o' ? decode(objectRecord, value) : decode(historyRecord, value).object
}

export function changed<T>({ key, value }: KvEntry, schema: Schema<T>, change: (before: T) => Partial<T>): KvEntry {
  const before = decode(schema, value)
  return { key, value: encode(schema, { ...before, ...change(before) }) }
}

/** Leaves out the records for which `map` returns undefined. */
export async function* mapped<T>(records: Batches<KvEntry>, map: (record: KvEntry) => T | undefined): Batches<T> {
  for await (const batch of records) {
    const kept = batch.map(map).filter((item) => item !== undefined)
    if (kept.length > 0) yield kept
  }
}

export async function forEach(records: Batches<KvEntry>, visit: (record: KvEntry) => void): Promise<void> {
  for await (const batch of records) for (const record of batch) visit(record)
}

/** The records whose keys begin with `prefix`, from the key `from` on. */
export function scanPrefix(table: Table, prefix: string | Uint8Array, from?: Uint8Array): Batches<KvEntry> {
  const start = typeof prefix === 'string' ? utf8(prefix) : prefix
  const lt = keyAfterPrefix(start)
  return table.scan({ gte: from ?? start, ...(lt && { lt }) })
}
