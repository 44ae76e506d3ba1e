/**
 * Lets small appends overwrite written space. A synced write into preallocated space also changes the file's extent map,
 * so ext4 and XFS flush the device twice for it.
 *
 * Invariant: the zeros lie after the end of the log, and are never more than the small appends before them.
 */

import type { ExtentFiles } from '../../../ports/extents.ts'

/** The second flush matters little for a larger write. */
const smallBytesMax = 32 * 1024
const pieceBytes = 64 * 1024
/** A spinning disk writes this much in the time of one flush. */
const aheadBytesMax = 1024 * 1024

export class ZeroFill {
  /** Undefined on a filesystem where zeros would undo the preallocation. */
  readonly #zeros: Uint8Array | undefined
  /** The small appends since the last large one. */
  #runBytes = 0
  /** The zeros that remain after the end of the log. */
  #aheadBytes = 0

  constructor(files: Pick<ExtentFiles, 'arena' | 'overwritesInPlace'>) {
    this.#zeros = files.overwritesInPlace === true ? files.arena(pieceBytes).fill(0) : undefined
  }

  /** Call it for each batch. `roomBytes`: how many zeros may follow it. Returns the zeros to write with it. */
  after(batchBytes: number, roomBytes: number): Uint8Array[] {
    this.#runBytes = batchBytes > smallBytesMax ? 0 : this.#runBytes + batchBytes
    this.#aheadBytes -= batchBytes
    if (this.#aheadBytes >= 0 || this.#zeros === undefined) return []
    const count = Math.floor(Math.min(this.#runBytes, roomBytes, aheadBytesMax) / pieceBytes)
    this.#aheadBytes = count * pieceBytes
    return Array<Uint8Array>(count).fill(this.#zeros)
  }
}
