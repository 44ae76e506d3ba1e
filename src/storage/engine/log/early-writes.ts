/**
 * Writes a large chunk to the end of an idle log while it is still arriving, so that network and disk time overlap.
 *
 * The space is not reserved. An earlier append takes it, and the chunk is then written normally. Early bytes are
 * invalid until the group header is written with the last bytes, so replay after a crash sees no group.
 * Invariant: the log writes nothing there until the early writes have ended.
 */

import { sectorBytes } from '../../../core/chunk/position.ts'
import type { ExtentFile } from '../../../ports/extents.ts'

/** Size of one early write. */
export const earlyBytesDefault: number = 1024 * 1024

export class EarlyWrites {
  readonly #file: ExtentFile
  readonly #offset: number
  readonly #slot: Uint8Array
  readonly #pieceBytes: number
  readonly #writes: Promise<void>[] = []
  /** Bytes of the slot that are written or being written; its first sector is for the header. */
  #written = sectorBytes
  #over = false
  #pending = 0

  /** `slot` will be written at `offset` of the file. */
  constructor(file: ExtentFile, offset: number, slot: Uint8Array, pieceBytes: number) {
    this.#file = file
    this.#offset = offset
    this.#slot = slot
    this.#pieceBytes = pieceBytes
  }

  /** The first `filled` bytes of the slot are final. */
  advance(filled: number): void {
    const end = filled - (filled % sectorBytes)
    if (this.#over || end - this.#written < this.#pieceBytes) return
    const piece = this.#slot.subarray(this.#written, end)
    this.#pending++
    const write = this.#file.write(piece, this.#offset + this.#written).finally(() => this.#pending--)
    // `finish` reports failures. If it is never called, they do not matter.
    write.catch(() => undefined)
    this.#writes.push(write)
    this.#written = end
  }

  get begun(): boolean {
    return this.#written > sectorBytes
  }

  stop(): void {
    this.#over = true
  }

  /** True once stopped with no write in flight. */
  get ended(): boolean {
    return this.#over && this.#pending === 0
  }

  /** Stops, and waits for the writes in flight, ignoring failures. */
  async settled(): Promise<void> {
    this.stop()
    await Promise.allSettled(this.#writes)
  }

  /** Writes the header and the remaining bytes. All returned writes must succeed. */
  finish(): Promise<void>[] {
    this.stop()
    const writes = [...this.#writes, this.#file.write(this.#slot.subarray(0, sectorBytes), this.#offset)]
    const rest = this.#slot.subarray(this.#written)
    if (rest.length > 0) writes.push(this.#file.write(rest, this.#offset + this.#written))
    return writes
  }
}
