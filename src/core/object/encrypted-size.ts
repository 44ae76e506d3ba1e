/**
 * The sizes of encrypted data (docs/formats/encryption.md). Every stored block of 64 KiB is encrypted by itself, and
 * chunks hold whole blocks, so the plain length of a chunk, a part or a single put follows from its stored length.
 */

import { blockCount, limits } from '../../model/limits.ts'

export const blockHeaderBytes = 24
/** The header and the GCM tag. */
export const blockOverheadBytes = blockHeaderBytes + 16
export const plainBlockBytes = limits.blockBytes - blockOverheadBytes

/** The stored length of one put, or one part, of `plainBytes`. */
export function encryptedLength(plainBytes: number): number {
  return plainBytes + blockOverheadBytes * Math.ceil(plainBytes / plainBlockBytes)
}

/** The plain length of one chunk, part or put. It does not apply to the sum of several parts. */
export function plainLength(storedBytes: number): number {
  return Math.max(0, storedBytes - blockOverheadBytes * blockCount(storedBytes))
}
