/**
 * Lets small appends overwrite written space. A synced write into preallocated space also changes the file's extent map,
 * so ext4 and XFS flush the device twice for it.
 *
 * Invariant: the zeros lie after the end of the log, and are never more than the small appends before them.
 */

/** The second flush matters little for a larger write. */
const smallBytesMax = 32 * 1024
const pieceBytes = 64 * 1024
/** A spinning disk writes this much in the time of one flush. */
const aheadBytesMax = 1024 * 1024

export class ZeroFill {
  readonly #allocate: (bytes: number) => Uint8Array
  #zeros: Uint8Array | undefined
  /** The small appends since the last large one. */
  #runBytes = 0
  /** The zeros that remain after the end of the log. */
  #aheadBytes = 0

  /** `allocate` returns memory that is aligned for direct I/O. */
  constructor(allocate: (bytes: number) => Uint8Array) {
    this.#allocate = allocate
  }

  /** Call it for each batch. `roomBytes`: how many zeros may follow it. Returns the zeros to write with it. */
  after(batchBytes: number, roomBytes: number): Uint8Array[] {
    this.#runBytes = batchBytes > smallBytesMax ? 0 : this.#runBytes + batchBytes
    this.#aheadBytes -= batchBytes
    if (this.#aheadBytes >= 0) return []
    const count = Math.floor(Math.min(this.#runBytes, roomBytes, aheadBytesMax) / pieceBytes)
    this.#aheadBytes = count * pieceBytes
    if (count === 0) return []
    this.#zeros ??= this.#allocate(pieceBytes).fill(0)
    return Array<Uint8Array>(count).fill(this.#zeros)
  }
}
