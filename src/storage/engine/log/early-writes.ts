/**
 * A large chunk is written to the end of the log while it still comes in, when the log has nothing else to do: one that is alone
 * would leave the disk idle until it is here, and then wait for it.
 *
 * The place is not kept for the chunk. What is appended before it takes the place, and the chunk is then written like any other. So
 * what is written early counts for nothing until the group's header is written, with the last bytes: to a start after a crash there
 * is no group.
 * Invariant: the log writes nothing there before what was begun has ended.
 */

import { sectorBytes } from '../../../core/chunk/position.ts'
import type { ExtentFile } from '../../../ports/extents.ts'

/** Bytes of a chunk that are written at once while it comes in. */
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

  /** `slot` is to lie at `offset` of the file. */
  constructor(file: ExtentFile, offset: number, slot: Uint8Array, pieceBytes: number) {
    this.#file = file
    this.#offset = offset
    this.#slot = slot
    this.#pieceBytes = pieceBytes
  }

  /** The first `filled` bytes of the slot are what they will be. */
  advance(filled: number): void {
    const end = filled - (filled % sectorBytes)
    if (this.#over || end - this.#written < this.#pieceBytes) return
    const piece = this.#slot.subarray(this.#written, end)
    this.#pending++
    const write = this.#file.write(piece, this.#offset + this.#written).finally(() => this.#pending--)
    // Whoever needs the bytes there is told by `finish`; nobody else minds.
    write.catch(() => undefined)
    this.#writes.push(write)
    this.#written = end
  }

  /** Something is on the disk, or on its way there. */
  get begun(): boolean {
    return this.#written > sectorBytes
  }

  /** Nothing more is written early. */
  stop(): void {
    this.#over = true
  }

  /** True when nothing is under way, and nothing more will be. */
  get ended(): boolean {
    return this.#over && this.#pending === 0
  }

  /** Resolves when nothing is under way any more, whatever came of it. */
  async settled(): Promise<void> {
    this.stop()
    await Promise.allSettled(this.#writes)
  }

  /** Writes the header and what is missing behind it. All of it has to succeed. */
  finish(): Promise<void>[] {
    this.stop()
    const writes = [...this.#writes, this.#file.write(this.#slot.subarray(0, sectorBytes), this.#offset)]
    const rest = this.#slot.subarray(this.#written)
    if (rest.length > 0) writes.push(this.#file.write(rest, this.#offset + this.#written))
    return writes
  }
}
