/** Helpers for the records of an image. */

import { utf8 } from '../../base/bytes.ts'
import { decode, encode, type Schema } from '../../base/schema.ts'
import { keyAfterPrefix, keys } from '../../core/meta/schema/keys.ts'
import {
  type BucketRecord,
  bucketRecord,
  historyRecord,
  type ObjectRecord,
  objectRecord,
} from '../../core/meta/schema/records.ts'
import type { KvEntry } from '../../ports/kv.ts'
import { recordField } from '../../model/volumes.ts'
import type { Batches, Table } from '../types.ts'
import { letterOf } from './prefixes.ts'

/** The version in an `o` or `W` record. */
export function versionIn({ key, value }: KvEntry): ObjectRecord {
  return letterOf(key) === 'o' ? decode(objectRecord, value) : decode(historyRecord, value).object
}

export async function recordIn<T>(table: Table, key: Uint8Array, schema: Schema<T>): Promise<T | undefined> {
  const value = await table.get(key)
  return value && decode(schema, value)
}

export function bucketIn(table: Table, name: string): Promise<BucketRecord | undefined> {
  return recordIn(table, keys.bucket(name), bucketRecord)
}

/** The JSON in the head or fence of a volume. */
export function volumeText({ metadata }: ObjectRecord): string {
  return metadata.pairs().find(({ name }) => name === recordField)?.value ?? ''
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

/** The records whose keys begin with `prefix`. */
export function scanPrefix(table: Table, prefix: string | Uint8Array): Batches<KvEntry> {
  const start = typeof prefix === 'string' ? utf8(prefix) : prefix
  const lt = keyAfterPrefix(start)
  return table.scan({ gte: start, ...(lt && { lt }) })
}
