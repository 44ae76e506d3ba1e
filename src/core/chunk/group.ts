/**
 * A group is one write to the log. A group starts on a sector, has one header and the frames of its records, is
 * padded to whole sectors, and is followed by the payload of its only record when that is large.
 *
 * | at | bytes | field |
 * | --- | --- | --- |
 * | 0 | 4 | magic `HFGR` |
 * | 4 | 4 | version, 1 |
 * | 8 | 8 | sequence number of the extent |
 * | 16 | 8 | offset of the group in the extent |
 * | 24 | 8 + 8 | watermark (extent, offset): everything before it was on disk when this was written |
 * | 40 | 8 | chain: checksum of the header of the group before, zero for the first of a disk |
 * | 48 | 8 | salt: random, drawn at each start of the engine, and another one after a rolled-back write |
 * | 56 | 4 | bytes of the frames |
 * | 60 | 4 | number of frames |
 * | 64 | 8 | bytes of the payload after the padded head, padded to sectors |
 * | 72 | 8 + 8 | where the log ended in the extent before this one (extent, offset); zero: not known any more |
 * | 88 | 8 | checksum: XXH64 over the extent's nonce and the 88 bytes before |
 * | 96 | | frames |
 *
 * The nonce invalidates records from an earlier use of the file, and user payloads that look like records.
 * The chain and the salt invalidate the remains of a torn tail that was partly overwritten. The end of the previous
 * extent does the same when the log moved to a new extent without overwriting those remains.
 */

import { equalBytes, getU32, getU64, isSafeU64, putU32, putU64 } from '../../base/bytes.ts'
import { alignUp, type Position, sectorBytes } from './position.ts'
import { correctFrame, type Frame, type Location, mayBeSmall, readFrame } from './record.ts'
import { correctByte, type Sum, sumOf } from './sums.ts'

const magic = 0x48464752
const version = 1
const checkedBytes = 88
/** The fields that follow from a group's position. */
const prefixBytes = 24

/** Bytes of a group's header; the first frame follows. */
export const groupHeaderBytes = 96
/** Size limit of a group's padded head (header and frames). */
export const groupHeadBytesMax: number = 1024 * 1024

export interface GroupHeader {
  readonly extent: number
  readonly offset: number
  readonly watermark: Position
  readonly chain: Uint8Array
  readonly salt: Uint8Array
  readonly framesBytes: number
  readonly frameCount: number
  readonly payloadBytes: number
  /** Where the log ended in the previous extent; extent 0 if unknown. */
  readonly before: Position
}

export interface FoundGroup extends GroupHeader {
  readonly checksum: Uint8Array
  /** The stored header has a wrong byte. */
  readonly isCorrected?: true
}

/** Bytes of the header and the frames, padded. */
export function headBytes(framesBytes: number): number {
  return alignUp(groupHeaderBytes + framesBytes)
}

export function groupBytes(header: GroupHeader): number {
  return headBytes(header.framesBytes) + header.payloadBytes
}

export function groupEnd(header: GroupHeader): Position {
  return { extent: header.extent, offset: header.offset + groupBytes(header) }
}

function putPrefix(out: Uint8Array, { extent, offset }: Position): void {
  putU32(out, 0, magic)
  putU32(out, 4, version)
  putU64(out, 8, extent)
  putU64(out, 16, offset)
}

/** Writes the header at the start of `out` and returns its checksum. */
export function encodeGroupHeader(header: GroupHeader, nonce: Uint8Array, out: Uint8Array, sum: Sum): Uint8Array {
  putPrefix(out, header)
  putU64(out, 24, header.watermark.extent)
  putU64(out, 32, header.watermark.offset)
  out.set(header.chain, 40)
  out.set(header.salt, 48)
  putU32(out, 56, header.framesBytes)
  putU32(out, 60, header.frameCount)
  putU64(out, 64, header.payloadBytes)
  putU64(out, 72, header.before.extent)
  putU64(out, 80, header.before.offset)
  const checksum = sumOf(sum, [nonce, out.subarray(0, checkedBytes)])
  out.set(checksum, checkedBytes)
  return checksum
}

/** Decodes the header at the start of `from`, if it was written for position `at` in this use of the extent. */
export function decodeGroupHeader(from: Uint8Array, at: Position, nonce: Uint8Array, sum: Sum): FoundGroup | undefined {
  if (from.length < groupHeaderBytes || getU32(from, 0) !== magic || getU32(from, 4) !== version) return undefined
  const checksum = sumOf(sum, [nonce, from.subarray(0, checkedBytes)])
  if (!equalBytes(checksum, from.subarray(checkedBytes, groupHeaderBytes))) return undefined
  for (const field of [8, 16, 24, 32, 64, 72, 80]) if (!isSafeU64(from, field)) return undefined
  const header: FoundGroup = {
    extent: getU64(from, 8),
    offset: getU64(from, 16),
    watermark: { extent: getU64(from, 24), offset: getU64(from, 32) },
    chain: from.slice(40, 48),
    salt: from.slice(48, 56),
    framesBytes: getU32(from, 56),
    frameCount: getU32(from, 60),
    payloadBytes: getU64(from, 64),
    before: { extent: getU64(from, 72), offset: getU64(from, 80) },
    checksum,
  }
  const fits = headBytes(header.framesBytes) <= groupHeadBytesMax && header.payloadBytes % sectorBytes === 0
  return fits && header.extent === at.extent && header.offset === at.offset ? header : undefined
}

/** `decodeGroupHeader` that corrects one wrong byte. It searches only in a sector that names its own position. */
export function recoverGroupHeader(
  from: Uint8Array,
  at: Position,
  nonce: Uint8Array,
  sum: Sum,
): FoundGroup | undefined {
  if (from.length < groupHeaderBytes || (getU32(from, 0) !== magic && getU32(from, 4) !== version)) return undefined
  const decode = (bytes: Uint8Array): FoundGroup | undefined => decodeGroupHeader(bytes, at, nonce, sum)
  const intact = decode(from)
  if (intact !== undefined) return intact
  const header = new Uint8Array(from.subarray(0, groupHeaderBytes))
  putPrefix(header, at)
  const hasPrefix = equalBytes(header.subarray(0, prefixBytes), from.subarray(0, prefixBytes))
  const corrected = hasPrefix ? correctByte(header, groupHeaderBytes, decode) : decode(header)
  return corrected && { ...corrected, isCorrected: true }
}

export function frameSeed(nonce: Uint8Array, groupChecksum: Uint8Array): readonly Uint8Array[] {
  return [nonce, groupChecksum]
}

export interface PlacedFrame extends Frame {
  /** Offset of the frame from the group's start. */
  readonly at: number
  /** The stored frame has a wrong byte before its payload. */
  readonly isCorrected?: true
}

/**
 * Returns a group's frames in order; `whole` is false if one is damaged. A damaged frame's length is not trusted, so
 * the next frame is searched for byte by byte. Its checksum identifies it and cannot be forged without the nonce.
 * With `corrects`, a frame that has one wrong byte and follows an intact one does not count as damaged.
 */
export function readFrames(
  head: Uint8Array,
  header: FoundGroup,
  nonce: Uint8Array,
  sum: Sum,
  corrects = false,
): { readonly frames: readonly PlacedFrame[]; readonly whole: boolean } {
  const frames: PlacedFrame[] = []
  const seed = frameSeed(nonce, header.checksum)
  const end = groupHeaderBytes + header.framesBytes
  const from = head.subarray(0, end)
  let whole = true
  let at = groupHeaderBytes
  let expectedAt = at
  while (at < from.length && frames.length < header.frameCount) {
    const intact = whole || mayBeSmall(from, at) ? readFrame(from, at, seed, sum) : undefined
    const frame = intact ?? (corrects && at === expectedAt ? correctFrame(from, at, seed, sum) : undefined)
    if (frame === undefined) {
      whole = false
      at++
      continue
    }
    frames.push(frame === intact ? { ...frame, at } : { ...frame, at, isCorrected: true })
    at += frame.length
    expectedAt = at
  }
  return { frames, whole: whole && at === end && frames.length === header.frameCount }
}

/** Where the bytes of a frame's record are: in the frame itself, or after the head of its group. */
export function locationOf(group: FoundGroup, frame: PlacedFrame): Location {
  const large = group.payloadBytes > 0
  const head = headBytes(group.framesBytes)
  return {
    extent: group.extent,
    group: group.offset,
    record: frame.at,
    payload: group.offset + (large ? head : frame.at + frame.inlineAt),
    span: large ? head + group.payloadBytes : frame.length,
  }
}
