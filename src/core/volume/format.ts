/**
 * The format of layers and log records: a header, sorted extents, then their data in the same order
 * (docs/formats/volume.md). Page checksums lie in the padding before the data, which older clients skip.
 */

import { getU32, getU64, isSafeU64, putU32, putU64 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import { sumBytes } from '../chunk/sums.ts'
import { extentBytesMax, ExtentList, zeros } from './extents.ts'

/** "HFV1" */
const magic = 0x4846_5631
export const headerBytes = 12
export const entryBytes = 12
const zerosFlag = extentBytesMax + 1
/** The data of a larger object is aligned, so that an aligned read of 4 KiB touches one checksum block. */
const alignBytes = 4096
const alignFromBytes = 64 * 1024

export interface PageSums {
  readonly pageBytes: number
  /** Where the checksum of the first page is in the object. */
  readonly position: number
}

/** The checksums follow the extents and the page size. */
export function pageSumsAt(extents: number): number {
  return headerBytes + entryBytes * extents + 4
}

export function pageSumsEnd({ pageBytes, position }: PageSums, dataBytes: number): number {
  return position + sumBytes * Math.ceil(dataBytes / pageBytes)
}

/** The layout of one object. An object without extents has no bytes. */
export interface Layout {
  /** Positions count from `dataStart`. */
  readonly extents: ExtentList
  readonly dataStart: number
  readonly size: number
  readonly pageSums?: PageSums
}

/** Collects the extents of a new object in order of their offsets. */
export class LayoutBuilder {
  readonly #extents: ExtentList
  #dataBytes = 0

  constructor(capacity: number) {
    this.#extents = new ExtentList(capacity)
  }

  add(start: number, length: number, isData: boolean): void {
    this.#extents.push(start, length, isData ? this.#dataBytes : zeros)
    if (isData) this.#dataBytes += length
  }

  finish(form: 'aligned' | 'packed' = 'aligned'): Layout {
    const extents = this.#extents
    const indexBytes = extents.count === 0 ? 0 : headerBytes + entryBytes * extents.count
    const isPacked = form === 'packed' || this.#dataBytes < alignFromBytes
    const dataStart = isPacked ? indexBytes : Math.ceil(indexBytes / alignBytes) * alignBytes
    return { extents, dataStart, size: dataStart + this.#dataBytes }
  }
}

/** The bytes before the data, with zeros in place of the page checksums. */
export function encodeIndex({ extents, dataStart, pageSums }: Layout): Uint8Array {
  const out = new Uint8Array(dataStart)
  if (dataStart === 0) return out
  putU32(out, 0, magic)
  putU32(out, 4, extents.count)
  putU32(out, 8, dataStart)
  for (let index = 0, at = headerBytes; index < extents.count; index++, at += entryBytes) {
    putU64(out, at, extents.startAt(index))
    putU32(out, at + 8, extents.lengthAt(index) + (extents.positionAt(index) === zeros ? zerosFlag : 0))
  }
  if (pageSums !== undefined) putU32(out, pageSums.position - 4, pageSums.pageBytes)
  return out
}

function malformed(key: string, why: string): StoreError {
  return new StoreError('CORRUPT', `volume object ${key} is malformed: ${why}`)
}

/** How much `decodeIndex` needs of an object of `size` bytes, from its first bytes. Throws CORRUPT. */
export function indexBytesOf(key: string, first: Uint8Array, size: number): number {
  if (size === 0) return 0
  if (first.length < headerBytes || getU32(first, 0) !== magic) throw malformed(key, 'it has no header')
  const dataStart = getU32(first, 8)
  if (dataStart > size || headerBytes + entryBytes * getU32(first, 4) > dataStart) {
    throw malformed(key, 'its extents do not fit')
  }
  return Math.min(dataStart, pageSumsAt(getU32(first, 4)))
}

/** Decodes the start of an object of `size` bytes. `bytes` includes the whole index. Throws CORRUPT. */
export function decodeIndex(key: string, bytes: Uint8Array, size: number): Layout {
  const indexBytes = indexBytesOf(key, bytes, size)
  const dataStart = size === 0 ? 0 : getU32(bytes, 8)
  const count = size === 0 ? 0 : getU32(bytes, 4)
  const extents = new ExtentList(count)
  let position = 0
  let end = 0
  for (let index = 0, at = headerBytes; index < count; index++, at += entryBytes) {
    const start = isSafeU64(bytes, at) ? getU64(bytes, at) : -1
    const flagged = getU32(bytes, at + 8)
    const length = flagged % zerosFlag
    if (start < end || length === 0) throw malformed(key, `extent ${index} is empty or out of order`)
    extents.push(start, length, flagged >= zerosFlag ? zeros : position)
    if (flagged < zerosFlag) position += length
    end = start + length
  }
  if (dataStart + position !== size) throw malformed(key, 'its extents do not add up to its size')
  const pageBytes = indexBytes === pageSumsAt(count) ? getU32(bytes, indexBytes - 4) : 0
  if (pageBytes === 0) return { extents, dataStart, size }
  const pageSums = { pageBytes, position: indexBytes }
  if (pageSumsEnd(pageSums, position) > dataStart) throw malformed(key, 'its page checksums do not fit')
  return { extents, dataStart, size, pageSums }
}
