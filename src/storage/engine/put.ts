/**
 * Receives one chunk. Frames are copied into an aligned arena slot and hashed block by block. The slot is written to
 * disk, so a large chunk is copied only once.
 *
 * Invariants: bytes that do not match their checksums are never stored. The slot and the reserved disk space are
 * released together, once no write uses the slot.
 */

import { equalBytes, emptyBytes } from '../../base/bytes.ts'
import { alignUp, sectorBytes } from '../../core/chunk/position.ts'
import { chunkRoot, type Sum, sumBytes } from '../../core/chunk/sums.ts'
import { StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { blockCount, limits } from '../../model/limits.ts'
import type { ChunkWriter, PutRequest, PutResult } from '../types.ts'
import type { Slot } from './arena.ts'
import type { EarlyWrites } from './log/early-writes.ts'
import type { LogItem } from './log/group-layout.ts'

/** Bytes of arena for a chunk: a sector for the head before a large payload, none for a small one. */
export function slotBytes(length: number): number {
  return length > limits.inlineBytesMax ? sectorBytes + alignUp(length) : alignUp(length)
}

/** Throws INVALID_ARGUMENT unless the request's fields fit each other and the limits. */
export function checkPut(request: PutRequest): void {
  const { id, length, lease, blockSums, root } = request
  const refuse = (reason: string): never => {
    throw new StoreError('INVALID_ARGUMENT', `put chunk ${formatChunkId(id)}: ${reason}`)
  }
  if (!Number.isSafeInteger(id) || id <= 0) refuse('the id is not a positive integer below 2^53')
  if (!Number.isSafeInteger(lease) || lease < 0) refuse('the lease is not an integer below 2^53')
  if (!Number.isSafeInteger(length) || length < 1 || length > limits.chunkBytesMax) {
    refuse(`a chunk has 1 to ${limits.chunkBytesMax} bytes, not ${length}`)
  }
  if (blockSums !== undefined && root === undefined) refuse('block sums need a root')
  if (blockSums !== undefined && blockSums.length !== blockCount(length) * sumBytes) {
    refuse(`${length} bytes have ${blockCount(length)} block sums of ${sumBytes} bytes`)
  }
  if (root !== undefined && root.length !== sumBytes) refuse(`the root has ${sumBytes} bytes`)
}

export interface StoreParts {
  readonly sum: Sum
  /** Stores the checked chunk; see ChunkWriter.commit for what it rejects with. */
  store(request: PutRequest, result: PutResult, item: Omit<LogItem, 'record'>): Promise<void>
  /** Starts writing a large chunk while it is still arriving; undefined if the log is busy. */
  early(slot: Uint8Array): EarlyWrites | undefined
  /** Called when the writer has released its slot, to release its reserved disk space. */
  settled(): void
}

export class SlotWriter implements ChunkWriter {
  readonly #request: PutRequest
  readonly #sent: Readonly<Record<'blockSums' | 'root', Uint8Array | undefined>>
  readonly #slot: Slot
  readonly #parts: StoreParts
  readonly #payload: Uint8Array
  readonly #blockSums: Uint8Array
  #early: EarlyWrites | undefined
  #received = 0
  #hashed = 0
  #state: 'open' | 'committing' | 'done' = 'open'

  constructor(request: PutRequest, slot: Slot, parts: StoreParts) {
    // Copy the checksums: they are views on a receive buffer.
    const { blockSums, root } = request
    this.#sent = { blockSums: blockSums && new Uint8Array(blockSums), root: root && new Uint8Array(root) }
    this.#request = request
    this.#slot = slot
    this.#parts = parts
    const start = request.length > limits.inlineBytesMax ? sectorBytes : 0
    this.#payload = slot.bytes.subarray(start, start + request.length)
    this.#blockSums = new Uint8Array(blockCount(request.length) * sumBytes)
  }

  write(bytes: Uint8Array): void {
    if (this.#state !== 'open') return
    const { id, length } = this.#request
    if (this.#received + bytes.length > length) {
      throw new StoreError(
        'INVALID_ARGUMENT',
        `put chunk ${formatChunkId(id)}: received more than the announced ${length} bytes`,
      )
    }
    // Hash each block right after copying, while it is in the CPU cache.
    for (let at = 0; at < bytes.length;) {
      const end = Math.min(this.#hashed + limits.blockBytes, length)
      const piece = bytes.subarray(at, at + end - this.#received)
      this.#payload.set(piece, this.#received)
      this.#received += piece.length
      at += piece.length
      if (this.#received === end) this.#hash(end)
    }
    if (length <= limits.inlineBytesMax || this.#request.unhurried === true) return
    this.#early ??= this.#parts.early(this.#slot.bytes)
    this.#early?.advance(sectorBytes + this.#received)
  }

  #hash(end: number): void {
    const block = this.#hashed / limits.blockBytes
    this.#parts.sum(this.#payload.subarray(this.#hashed, end), this.#blockSums, block * sumBytes)
    this.#hashed = end
  }

  async commit(): Promise<PutResult> {
    if (this.#state !== 'open')
      throw new StoreError('INVALID_ARGUMENT', 'put: the chunk was already committed or aborted')
    this.#state = 'committing'
    try {
      const result = this.#check()
      const signature = this.#request.sign?.(this.#payload)
      await this.#parts.store(this.#request, result, this.#item())
      return signature === undefined ? result : { ...result, signature }
    } finally {
      this.#release()
    }
  }

  abort(): void {
    if (this.#state === 'open') this.#release()
  }

  #release(): void {
    this.#state = 'done'
    const free = (): void => {
      this.#slot.release()
      this.#parts.settled()
    }
    this.#early?.stop()
    // Early writes may still be reading from the slot.
    if (this.#early?.ended === false) this.#early.settled().then(free, free)
    else free()
  }

  #item(): Omit<LogItem, 'record'> {
    if (this.#request.length <= limits.inlineBytesMax) return { inline: this.#payload }
    this.#slot.bytes.fill(0, sectorBytes + this.#request.length)
    const payload = this.#slot.bytes
    return this.#early === undefined ? { payload } : { payload, early: this.#early }
  }

  #check(): PutResult {
    const { id, length } = this.#request
    const { blockSums, root } = this.#sent
    if (this.#received !== length) {
      const message = `put chunk ${formatChunkId(id)}: received ${this.#received} of ${length} bytes; send all bytes before committing`
      throw new StoreError('INVALID_ARGUMENT', message)
    }
    const found = chunkRoot(this.#parts.sum, length, this.#blockSums)
    const matches = blockSums === undefined || equalBytes(blockSums, this.#blockSums)
    if (!matches || !equalBytes(root ?? found, found)) {
      const block = this.#firstDifference(blockSums ?? emptyBytes)
      const what = matches ? 'the root' : `block ${block}`
      const message = `put chunk ${formatChunkId(id)}: the received data does not match its checksum (${what}); nothing was stored, send it again`
      throw new StoreError('CORRUPT', message)
    }
    return { root: found, blockSums: this.#blockSums }
  }

  #firstDifference(sums: Uint8Array): number {
    return Math.floor(this.#blockSums.findIndex((byte, i) => byte !== sums[i]) / sumBytes)
  }
}
