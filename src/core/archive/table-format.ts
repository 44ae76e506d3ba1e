/** A sorted run is an index of segments. A segment is compressed blocks and their index (docs/formats/archive.md). */

import { compareBytes } from '../../base/bytes.ts'
import { bytes, type ByteWriter, list, type Schema, struct, uint } from '../../base/schema.ts'
import { type Entry, type FileRef, fileRef } from './records.ts'

/** The value of an entry that hides the key in earlier runs. It is compared by identity. */
export const tombstone: Uint8Array = new Uint8Array(0)
export const blockBytesMax: number = 64 * 2 ** 20

export interface Segment {
  readonly lastKey: Uint8Array
  readonly file: FileRef
  readonly indexOffset: number
}

export interface Block {
  readonly lastKey: Uint8Array
  readonly offset: number
  readonly length: number
}

export const runIndex: Schema<readonly Segment[]> = list(struct({ lastKey: bytes, file: fileRef, indexOffset: uint }))
export const segmentIndex: Schema<readonly Block[]> = list(struct({ lastKey: bytes, offset: uint, length: uint }))

export function writeEntry(writer: ByteWriter, { key, value }: Entry): void {
  bytes.write(writer, key)
  writer.varint(value === tombstone ? 0 : value.length + 1)
  writer.raw(value)
}

export const blockEntries: Schema<readonly Entry[]> = {
  write: (writer, entries) => entries.forEach((entry) => writeEntry(writer, entry)),
  read: (reader) => {
    const entries: Entry[] = []
    while (reader.remaining > 0) {
      const key = reader.raw(reader.varint())
      const length = reader.varint()
      entries.push({ key, value: length === 0 ? tombstone : reader.raw(length - 1) })
    }
    return entries
  },
}

/** The position of the first item whose key is not below `key`. */
export function lowerBound<T>(items: readonly T[], keyOf: (item: T) => Uint8Array, key: Uint8Array): number {
  let low = 0
  let high = items.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareBytes(keyOf(items[middle] as T), key) < 0) low = middle + 1
    else high = middle
  }
  return low
}

/**
 * How many of the oldest runs a new table keeps. Each is larger than all later ones together, so the number of runs and the
 * rewrites of a record are both logarithmic.
 */
export function runsToKeep(sizes: readonly number[]): number {
  let later = sizes.reduce((sum, size) => sum + size, 0)
  for (const [at, size] of sizes.entries()) {
    later -= size
    if (size <= later) return at
  }
  return sizes.length
}
