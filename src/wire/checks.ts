/** Validates decoded fields from untrusted messages. */

import { StoreError } from '../model/errors.ts'
import { type ChunkId, chunkIdsEnd, isHexId } from '../model/ids.ts'

/** A counter or id: a safe unsigned integer of at most `max`. */
export function safeCounter(value: number, field: string, max: number = Number.MAX_SAFE_INTEGER): number {
  if (!Number.isSafeInteger(value) || value < 0 || value > max) {
    throw new StoreError('INVALID_ARGUMENT', `field ${field} is out of range: want an integer from 0 to ${max}`)
  }
  return value
}

/** A valid chunk id, or 0. */
export function chunkId(value: number): ChunkId {
  return safeCounter(value, 'id', chunkIdsEnd - 1)
}

export function exactBytes(value: Uint8Array, field: string, length: number): Uint8Array {
  if (value.length !== length) {
    throw new StoreError('INVALID_ARGUMENT', `field ${field} has ${value.length} bytes: want ${length}`)
  }
  return value
}

export function boundedCount(values: readonly unknown[], field: string, min: number, max: number): void {
  if (values.length < min || values.length > max) {
    throw new StoreError('INVALID_ARGUMENT', `field ${field} has ${values.length} entries: expected ${min} to ${max}`)
  }
}

export function hexId(value: string, field: string): string {
  if (!isHexId(value)) throw new StoreError('INVALID_ARGUMENT', `field ${field} is not an id of 32 hex digits`)
  return value
}

export function nameOf<const Names extends readonly string[]>(
  value: string,
  names: Names,
  field: string,
): Names[number] {
  const found = names.find((name) => name === value)
  if (found === undefined) {
    throw new StoreError('INVALID_ARGUMENT', `field ${field} is not one of ${names.join(', ')}`)
  }
  return found
}
