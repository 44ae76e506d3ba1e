/**
 * Chunks without any copy that counts now: counted, and looked at again when a disk returns.
 *
 * Bounded. What finds no room is left out and looked for again when there is some: otherwise nothing would be told of it once the
 * others are back.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { lostCountedMax } from '../../../model/lost.ts'

/** Whether the index of a disk is damaged, as far as it is known here. */
export interface IndexLookup {
  restartMends(disk: DiskNumber): boolean
}

/**
 * True when a disk that is away may still have a good copy, be it one that was to be deleted, or one whose index is damaged: a copy is called
 * corrupt there when only its record in the index is, and a restart takes it from the log.
 */
export function mayReturn(replicas: readonly ReplicaRecord[], disks: IndexLookup): boolean {
  return replicas.some(({ disk, state }) => {
    if (state === 'corrupt') return disks.restartMends(disk)
    return state === 'current' || state === 'deleting'
  })
}

export class LostChunks {
  readonly #chunks = new Set<ChunkId>()
  /** Those of them that no disk has a good copy of. */
  readonly #ruined = new Set<ChunkId>()
  readonly #max: number
  readonly #lookAgain: () => void
  #leftOut = false

  /** `lookAgain`: there is room for those that were left out. */
  constructor(lookAgain: () => void, max = lostCountedMax) {
    this.#lookAgain = lookAgain
    this.#max = max
  }

  get size(): number {
    return this.#chunks.size
  }

  get ruined(): number {
    return this.#ruined.size
  }

  /** One more is left out if it is added. */
  get isFull(): boolean {
    return this.#chunks.size >= this.#max
  }

  /** A chunk is lost that is not added. */
  leaveOut(): void {
    this.#leftOut = true
  }

  /** True when it is news. */
  add(chunk: ChunkId, returns = true): boolean {
    const known = this.#chunks.has(chunk)
    if (!known && this.isFull) {
      this.leaveOut()
      return false
    }
    this.#chunks.add(chunk)
    if (returns) this.#ruined.delete(chunk)
    else this.#ruined.add(chunk)
    return !known
  }

  delete(chunk: ChunkId): void {
    this.#ruined.delete(chunk)
    if (!this.#chunks.delete(chunk) || !this.#leftOut || this.#chunks.size > this.#max / 2) return
    this.#leftOut = false
    this.#lookAgain()
  }
}
