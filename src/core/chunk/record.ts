/**
 * Records of the extent log. Every index change after a checkpoint is a record, so replay can repeat it. A record lists
 * the locations that it frees, so live bytes per extent follow from the log alone, whichever unsynced index batches
 * survive a crash.
 *
 * Frame layout: u32 body length, u32 inline payload length, 8-byte checksum, body, inline payload. The checksum covers
 * both lengths and the body. It is seeded with the extent's nonce and the group header's checksum, so a frame is valid
 * only in its own group. The block checksums in the body cover the payload.
 */

import { equalBytes, getU32, putU32 } from '../../base/bytes.ts'
import { bool, bytes, decode, encode, fixed, list, SchemaError, struct, text, uint, union } from '../../base/schema.ts'
import type { TypeOf } from '../../base/schema.ts'
import { limits } from '../../model/limits.ts'
import { correctByte, type Sum, sumOf } from './sums.ts'

/** Where a chunk's bytes are. */
export const locationSchema = struct({
  /** Sequence number of the extent. */
  extent: uint,
  /** Offset of the group's header in the extent. */
  group: uint,
  /** Offset of the record's frame from the group's header. */
  record: uint,
  /** Offset of the payload in the extent. */
  payload: uint,
  /** Bytes of the extent that this record keeps alive. */
  span: uint,
})
export type Location = TypeOf<typeof locationSchema>

const freedSchema = struct({
  extent: uint,
  payload: uint,
  span: uint,
  /** True if the location was served (counted as a chunk), false if it was quarantined. */
  held: bool,
})
export type Freed = TypeOf<typeof freedSchema>

const recordSchema = union({
  put: {
    tag: 1,
    body: struct({
      id: uint,
      length: uint,
      lease: uint,
      root: fixed(8),
      blockSums: bytes,
      frees: list(freedSchema),
    }),
  },
  delete: { tag: 2, body: struct({ id: uint, frees: list(freedSchema) }) },
  quarantine: { tag: 3, body: struct({ id: uint, location: locationSchema, finding: text }) },
})
export type LogRecord = TypeOf<typeof recordSchema>
export type PutRecord = Extract<LogRecord, { kind: 'put' }>

export type QuarantineLogRecord = Extract<LogRecord, { kind: 'quarantine' }>

/** Repeats a quarantine record for index rebuilds only. Group offset 0, which no group has, marks the repeat. */
export function repeatQuarantine(record: QuarantineLogRecord): QuarantineLogRecord {
  return { ...record, location: { ...record.location, group: 0, record: 0 } }
}

export function isRepeatedQuarantine(record: QuarantineLogRecord): boolean {
  return record.location.group === 0
}

/** Bytes of a frame before its body. */
export const frameHeadBytes = 16
/** Almost no record that shares a group is longer. */
const smallBodyMax = 4096

export interface Frame {
  readonly record: LogRecord
  /** The payload when it is in the frame; empty otherwise. A view. */
  readonly inline: Uint8Array
  /** Bytes of the whole frame. */
  readonly length: number
  /** Offset of the inline payload from the frame's start. */
  readonly inlineAt: number
}

/** Encoded separately, because the frame's size is needed before its position is known. */
export function encodeRecord(record: LogRecord): Uint8Array {
  return encode(recordSchema, record)
}

export function frameBytes(body: Uint8Array, inlineLength: number): number {
  return frameHeadBytes + body.length + inlineLength
}

/** Writes a frame at `at` and returns the offset after it. `seed` is the nonce, then the group checksum. */
export function writeFrame(
  out: Uint8Array,
  at: number,
  body: Uint8Array,
  inline: Uint8Array,
  seed: readonly Uint8Array[],
  sum: Sum,
): number {
  putU32(out, at, body.length)
  putU32(out, at + 4, inline.length)
  out.set(sumOf(sum, [...seed, out.subarray(at, at + 8), body]), at + 8)
  out.set(body, at + frameHeadBytes)
  out.set(inline, at + frameHeadBytes + body.length)
  return at + frameBytes(body, inline.length)
}

/** Cheap test for a plausible small frame at `at`. Saves most checksum computations in a search. */
export function mayBeSmall(from: Uint8Array, at: number): boolean {
  if (at + frameHeadBytes > from.length) return false
  const bodyLength = getU32(from, at)
  return bodyLength > 0 && bodyLength <= smallBodyMax && getU32(from, at + 4) <= limits.inlineBytesMax
}

/** The frame at `at`, or undefined if it is damaged or belongs to another group. */
export function readFrame(from: Uint8Array, at: number, seed: readonly Uint8Array[], sum: Sum): Frame | undefined {
  if (at + frameHeadBytes > from.length) return undefined
  const bodyLength = getU32(from, at)
  const inlineLength = getU32(from, at + 4)
  const inlineAt = frameHeadBytes + bodyLength
  if (at + inlineAt + inlineLength > from.length) return undefined
  const body = from.subarray(at + frameHeadBytes, at + inlineAt)
  const found = sumOf(sum, [...seed, from.subarray(at, at + 8), body])
  if (!equalBytes(found, from.subarray(at + 8, at + frameHeadBytes))) return undefined
  try {
    return {
      record: decode(recordSchema, body),
      inline: from.subarray(at + inlineAt, at + inlineAt + inlineLength),
      length: inlineAt + inlineLength,
      inlineAt,
    }
  } catch (error) {
    if (error instanceof SchemaError) return undefined
    throw error
  }
}

/** The frame at `at` if one byte of its lengths, checksum or body is wrong. */
export function correctFrame(from: Uint8Array, at: number, seed: readonly Uint8Array[], sum: Sum): Frame | undefined {
  const bytes = from.subarray(at, at + frameHeadBytes + smallBodyMax + limits.inlineBytesMax)
  // If the lengths are implausible, the wrong byte is one of them.
  const count = mayBeSmall(bytes, 0) ? frameHeadBytes + getU32(bytes, 0) : 8
  return correctByte(bytes, count, (frame) => (mayBeSmall(frame, 0) ? readFrame(frame, 0, seed, sum) : undefined))
}
