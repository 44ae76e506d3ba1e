/**
 * Maps a byte range of an object to slices of its chunks. User ranges are inclusive. One that starts past the end is
 * refused, and one that ends past it is clamped. Internal spans are [start, end), so an empty object has an empty span.
 */

import { StoreError } from '../../model/errors.ts'

/** First and last byte wanted, both inclusive. */
export type ByteRange = readonly [first: number, last: number]

/** Bytes `start` up to `end`, exclusive. */
export interface Span {
  readonly start: number
  readonly end: number
}

/** Bytes [from, to) of one chunk that a span covers. */
export interface ChunkSlice {
  readonly from: number
  readonly to: number
}

/** The span of an object of `size` bytes that `range` names; all of it without a range. Throws INVALID_ARGUMENT. */
export function spanOfRange(size: number, range: ByteRange | undefined): Span {
  if (range === undefined) return { start: 0, end: size }
  // JavaScript callers may pass a string, which would be destructured into characters.
  if (!Array.isArray(range) || range.length !== 2) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `range ${JSON.stringify(range)} is not valid: give a list of two numbers, first and last byte`,
    )
  }
  const [first, last] = range
  if (!Number.isSafeInteger(first) || !Number.isSafeInteger(last) || first < 0 || last < first) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `range ${first}-${last} is not valid: give two non-negative integers, with first <= last`,
    )
  }
  if (first >= size) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `range ${first}-${last} starts beyond the end: the object has ${size} bytes`,
    )
  }
  return { start: first, end: Math.min(last + 1, size) }
}

/** The part of the chunk at `offset` that `span` covers, if any. */
export function sliceOfChunk(span: Span, offset: number, length: number): ChunkSlice | undefined {
  const from = Math.max(span.start - offset, 0)
  const to = Math.min(span.end - offset, length)
  return from < to ? { from, to } : undefined
}
