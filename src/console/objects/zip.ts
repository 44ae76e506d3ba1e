/**
 * Writes a ZIP archive as a stream (PKWARE's APPNOTE 6.3.10, section 4.3). Entries are stored without compression, so
 * the length is known before the first byte and a browser notices a download that ends early. fflate, which reads
 * archives elsewhere in Holdfast, cannot write the ZIP64 records for more than 4 GiB or 65,535 entries.
 */

import { crc32 } from 'node:zlib'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

export interface ZipEntry {
  /** A relative path. That of a directory ends in "/". */
  readonly name: string
  readonly size: number
  readonly modifiedMs: number
  /** The permissions of a file. Default 644. */
  readonly mode?: number
}

/** A field with its largest value says that the real one is in a ZIP64 record. */
const max16 = 0xffff
const max32 = 0xffff_ffff
/** Bit 3: a data descriptor follows the data. Bit 11: the name is UTF-8. */
const flags = 0x0808
/** Made on Unix, so that every tool reads the mode and the UTF-8 name. */
const madeBy = (3 << 8) | 45
const pieceBytes = 64 * 1024

/** Little-endian fields, as pairs of a width in bytes and a value. */
function record(...fields: readonly (readonly [2 | 4 | 8, number])[]): Buffer {
  const bytes = Buffer.allocUnsafe(fields.reduce((sum, [width]) => sum + width, 0))
  let at = 0
  for (const [width, value] of fields) {
    at = width === 8 ? bytes.writeBigUInt64LE(BigInt(value), at) : bytes.writeUIntLE(value, at, width)
  }
  return bytes
}

/** The MS-DOS date and time, in UTC. It covers the years 1980 to 2107. */
function dosTime(ms: number): number {
  const at = new Date(Math.min(Math.max(ms, Date.UTC(1980, 0)), Date.UTC(2107, 11)))
  const date = ((at.getUTCFullYear() - 1980) << 9) | ((at.getUTCMonth() + 1) << 5) | at.getUTCDate()
  return date * 0x10000 + ((at.getUTCHours() << 11) | (at.getUTCMinutes() << 5) | (at.getUTCSeconds() >> 1))
}

function zip64Extra(...values: number[]): Buffer {
  return values.length === 0
    ? record()
    : record([2, 1], [2, 8 * values.length], ...values.map((one) => [8, one] as const))
}

/** The fields that the local and the central header share. */
function described(entry: ZipEntry, crc: number, size: number, extra: Buffer): Buffer {
  const version = extra.length > 0 ? 45 : 20
  const lengths = record([2, Buffer.byteLength(entry.name)], [2, extra.length])
  const fields = record(
    [2, version],
    [2, flags],
    [2, 0],
    [4, dosTime(entry.modifiedMs)],
    [4, crc],
    [4, size],
    [4, size],
  )
  return Buffer.concat([fields, lengths])
}

function localHeader(entry: ZipEntry): Buffer {
  const isLarge = entry.size >= max32
  // The extra field tells a reader that the data descriptor has sizes of 8 bytes.
  const extra = isLarge ? zip64Extra(0, 0) : zip64Extra()
  const fields = described(entry, 0, isLarge ? max32 : 0, extra)
  return Buffer.concat([record([4, 0x04034b50]), fields, Buffer.from(entry.name), extra])
}

function descriptor({ size }: ZipEntry, crc: number): Buffer {
  const width = size >= max32 ? 8 : 4
  return record([4, 0x08074b50], [4, crc], [width, size], [width, size])
}

function centralHeader(entry: ZipEntry, crc: number, offset: number): Buffer {
  const { name, size } = entry
  // Info-ZIP misreads an extra field that has only some of these values.
  const isLarge = size >= max32 || offset >= max32
  const extra = isLarge ? zip64Extra(size, size, offset) : zip64Extra()
  const mode = name.endsWith('/') ? 0o040755 : 0o100000 | (entry.mode ?? 0o644)
  return Buffer.concat([
    record([4, 0x02014b50], [2, madeBy]),
    described(entry, crc, isLarge ? max32 : size, extra),
    record([2, 0], [2, 0], [2, 0], [4, mode * 0x10000], [4, isLarge ? max32 : offset]),
    Buffer.from(name),
    extra,
  ])
}

/** The records after a central directory of `size` bytes at `offset`. */
function end(count: number, size: number, offset: number): Buffer {
  const few = Math.min(count, max16)
  const place = record([4, Math.min(size, max32)], [4, Math.min(offset, max32)])
  const plain = [record([4, 0x06054b50], [2, 0], [2, 0], [2, few], [2, few]), place, record([2, 0])]
  if (count < max16 && size < max32 && offset < max32) return Buffer.concat(plain)
  return Buffer.concat([
    record([4, 0x06064b50], [8, 44], [2, madeBy], [2, 45], [4, 0], [4, 0]),
    record([8, count], [8, count], [8, size], [8, offset]),
    record([4, 0x07064b50], [4, 0], [8, offset + size], [4, 1]),
    ...plain,
  ])
}

function storedLength(entry: ZipEntry): number {
  return localHeader(entry).length + entry.size + descriptor(entry, 0).length
}

/** The number of bytes that `zipPieces` yields. */
export function zipLength(entries: readonly ZipEntry[]): number {
  let [offset, directory] = [0, 0]
  for (const entry of entries) {
    directory += centralHeader(entry, 0, offset).length
    offset += storedLength(entry)
  }
  return offset + directory + end(entries.length, directory, offset).length
}

type Read = (at: number) => AsyncIterable<Uint8Array>

async function* records(entries: readonly ZipEntry[], read: Read): AsyncGenerator<Uint8Array, void, void> {
  const crcs = new Uint32Array(entries.length)
  for (const [at, entry] of entries.entries()) {
    yield localHeader(entry)
    let [crc, size] = [0, 0]
    for await (const piece of read(at)) {
      size += piece.length
      if (size > entry.size) break
      if (piece.length > 0) crc = crc32(piece, crc)
      yield piece
    }
    if (size !== entry.size) throw new StoreError('CHANGED', `${quote(entry.name)} has changed: download it again`)
    crcs[at] = crc
    yield descriptor(entry, crc)
  }
  let [offset, directory] = [0, 0]
  for (const [at, entry] of entries.entries()) {
    const header = centralHeader(entry, crcs[at] ?? 0, offset)
    directory += header.length
    offset += storedLength(entry)
    yield header
  }
  yield end(entries.length, directory, offset)
}

/** `read` gives the content of each entry in turn. Throws CHANGED if it has another size. Small records are joined. */
export async function* zipPieces(entries: readonly ZipEntry[], read: Read): AsyncGenerator<Uint8Array, void, void> {
  let [held, heldBytes] = [[] as Uint8Array[], 0]
  for await (const piece of records(entries, read)) {
    const isLarge = piece.length >= pieceBytes
    if (heldBytes >= pieceBytes || (isLarge && heldBytes > 0)) {
      yield Buffer.concat(held)
      held = []
      heldBytes = 0
    }
    if (isLarge) yield piece
    else {
      held.push(piece)
      heldBytes += piece.length
    }
  }
  yield Buffer.concat(held)
}
