/**
 * Object contents that cost no CPU to produce. Each is a window on one ring of random bytes, and each starts at another
 * position, so no two are equal and no store can compress or deduplicate them.
 */

import { createCipheriv, randomBytes } from 'node:crypto'

/** No power of two, so the blocks of an object that is longer than the ring differ too. */
const ringBytes = (8 << 20) + 4099
const ring = randomBytes(ringBytes)
let made = 0

export interface Payload {
  readonly start: number
  readonly bytes: number
}

/** Makes the ring the same in every process that calls this, so that one can check what another has stored. */
export function useFixedPayloads(): void {
  createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(ring.fill(0)).copy(ring)
}

export function newPayload(bytes: number): Payload {
  return { start: made++, bytes }
}

/** The part of `payload` from `offset`, of at most `bytes`. */
export function partOf(payload: Payload, offset: number, bytes: number): Payload {
  return { start: payload.start + offset, bytes: Math.min(bytes, payload.bytes - offset) }
}

/** The content, without a copy. */
export function* piecesOf({ start, bytes }: Payload): Generator<Buffer> {
  for (let done = 0; done < bytes;) {
    const from = (start + done) % ringBytes
    const piece = ring.subarray(from, from + bytes - done)
    done += piece.length
    yield piece
  }
}

/** Whether `payload` has `received` at `offset`. */
export function hasAt(payload: Payload, offset: number, received: Buffer): boolean {
  let compared = 0
  for (const piece of piecesOf(partOf(payload, offset, received.length))) {
    if (piece.compare(received, compared, compared + piece.length) !== 0) return false
    compared += piece.length
  }
  return compared === received.length
}
