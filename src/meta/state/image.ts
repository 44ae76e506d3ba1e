/**
 * The state image in a snapshot: all keys and values in key order, packed into pieces. From cluster version 2 it omits
 * the disk -> chunk index, which is three quarters of a large state's records. The receiver rebuilds that.
 *
 * Format (docs/formats/meta-state.md): a piece holds whole records, at most 1 MiB: key length u32, value length u32,
 * key, value. The transfer adds ordering, checksums and an end marker. The receiver checks lengths, key order, and that
 * the applied record matches the offer.
 */

import { compareBytes, copyBytes, getU32, putU32 } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { diskIndexEntriesOf } from '../../core/meta/replicas/chunks.ts'
import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import { type AppliedRecord, clusterRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import { StoreError } from '../../model/errors.ts'
import type { Kv, KvEntry, KvOperation, KvRange, KvSnapshot } from '../../ports/kv.ts'

/** Well within a 1 MiB transfer message, and quick to process. Every record fits. */
const pieceBytes: number = 256 * 1024

const headBytes = 8
/** Writes per batch before yielding to the event loop. */
const groupWrites = 1024
const [clusterPrefix, chunkPrefix, diskIndexPrefix] = ['C', 'c', 'd'].map((letter) => letter.charCodeAt(0)) as [
  number,
  number,
  number,
]

/** The key ranges that an image includes, in order. */
async function imageRanges(view: KvSnapshot): Promise<readonly KvRange[]> {
  const cluster = await view.get(keys.cluster())
  if (cluster === undefined || !omitsDiskIndex(cluster)) return [{}]
  return [{ lt: new Uint8Array([diskIndexPrefix]) }, { gte: new Uint8Array([diskIndexPrefix + 1]) }]
}

/** True from cluster version 2, where every member can rebuild the disk -> chunk index. */
function omitsDiskIndex(cluster: Uint8Array): boolean {
  return decode(clusterRecord, cluster).version >= 2
}

/** The pieces of a consistent view; closes it at the end, also when the reader stops early. */
export async function* imagePieces(view: KvSnapshot, ranges?: readonly KvRange[]): AsyncGenerator<Uint8Array> {
  try {
    // Pack record by record. Packing a whole piece at once would block the event loop for milliseconds.
    let piece = new Uint8Array(0)
    let length = 0
    for (const range of ranges ?? (await imageRanges(view))) {
      for await (const { key, value } of view.iterate(range)) {
        const entryBytes = headBytes + key.length + value.length
        if (length + entryBytes > piece.length) {
          if (length > 0) yield piece.subarray(0, length)
          piece = new Uint8Array(Math.max(pieceBytes, entryBytes))
          length = 0
        }
        putU32(piece, length, key.length)
        putU32(piece, length + 4, value.length)
        piece.set(key, length + headBytes)
        piece.set(value, length + headBytes + key.length)
        length += entryBytes
      }
    }
    if (length > 0) yield piece.subarray(0, length)
  } finally {
    await view.close()
  }
}

/** The records of a piece, as views on it. Skips keys whose first byte is below `prefix`. CORRUPT if it is malformed. */
export function* recordsFrom(piece: Uint8Array, prefix: number): Generator<KvEntry> {
  for (let at = 0; at < piece.length;) {
    const keyStart = at + headBytes
    if (keyStart > piece.length) throw damaged('an entry is cut short')
    const keyEnd = keyStart + getU32(piece, at)
    at = keyEnd + getU32(piece, at + 4)
    if (at > piece.length) throw damaged('an entry is cut short')
    if ((piece[keyStart] ?? 0) >= prefix)
      yield { key: piece.subarray(keyStart, keyEnd), value: piece.subarray(keyEnd, at) }
  }
}

/** Turns an image's pieces into batches of writes, small enough not to block the event loop. */
export class ImageReader {
  #last: Uint8Array | undefined
  #diskIndexOmitted = false
  readonly #buildsDiskIndex: boolean

  constructor({ buildsDiskIndex }: { readonly buildsDiskIndex: boolean } = { buildsDiskIndex: true }) {
    this.#buildsDiskIndex = buildsDiskIndex
  }

  #take(key: Uint8Array, value: Uint8Array, group: KvOperation[]): void {
    if (this.#last !== undefined && compareBytes(this.#last, key) >= 0) throw damaged('keys do not rise')
    this.#last = key
    group.push({ type: 'put', key, value })
    // The cluster record comes before every chunk.
    if (key[0] === clusterPrefix && key.length === 1) this.#diskIndexOmitted = omitsDiskIndex(value)
    else if (key[0] === chunkPrefix && this.#diskIndexOmitted && this.#buildsDiskIndex) {
      for (const mirror of diskIndexEntriesOf(keyParts.chunk(key), value)) group.push({ type: 'put', ...mirror })
    }
  }

  /** The writes of the next piece, as views on it. CORRUPT if it is malformed or its keys are out of order. */
  *writes(piece: Uint8Array): Generator<KvOperation[]> {
    let group: KvOperation[] = []
    for (const { key, value } of recordsFrom(piece, 0)) {
      this.#take(key, value, group)
      if (group.length < groupWrites) continue
      yield group
      group = []
    }
    if (group.length > 0) yield group
    // The piece's memory may be used again.
    if (this.#last !== undefined) this.#last = copyBytes(this.#last)
  }
}

/** Durably writes an image into an empty store and returns its applied record. */
export async function fillStore(kv: Kv, pieces: AsyncIterable<Uint8Array>): Promise<AppliedRecord> {
  const reader = new ImageReader()
  for await (const piece of pieces) {
    for (const writes of reader.writes(piece)) await kv.batch(writes, { sync: false })
  }
  const applied = readApplied(kv)
  if (applied.index === 0) throw damaged('it has no applied record')
  await kv.flush()
  // `flush` may swallow its own failure; a synced write after it does not.
  const value = kv.getSync(keys.applied())
  if (value === undefined) throw damaged('it has no applied record')
  await kv.batch([{ type: 'put', key: keys.applied(), value }], { sync: true })
  return applied
}

/** The error of an image that cannot be installed. */
export function damaged(why: string): StoreError {
  return new StoreError('CORRUPT', `install a snapshot of the metadata state: ${why}; it will be sent again`)
}
