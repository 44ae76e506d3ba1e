/**
 * The set of chunks that have no available replica. They are rechecked when a disk returns.
 *
 * The set has a size limit. After an overflow, a rescan finds the omitted chunks, which would otherwise go unreported.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { lostCountedMax } from '../../../model/lost.ts'
import type { ChunkFacts } from './chunk-facts.ts'

/** Tells whether a disk's index is known to be damaged. */
export interface IndexLookup {
  restartRepairs(disk: DiskNumber): boolean
}

/**
 * True when an intact replica may reappear: one on an unavailable disk, even if pending deletion, or a "corrupt" one on
 * a disk with a damaged index, which a restart rebuilds from the log.
 */
export function mayReturn(replicas: readonly ReplicaRecord[], disks: IndexLookup): boolean {
  return replicas.some(({ disk, state }) => {
    if (state === 'corrupt') return disks.restartRepairs(disk)
    return state === 'current' || state === 'deleting'
  })
}

/** True when a lost chunk may become readable again: by a replica of its own, or by k members of its stripe. */
export function mayRecover({ replicas, stripe }: ChunkFacts, disks: IndexLookup): boolean {
  if (mayReturn(replicas, disks)) return true
  return stripe !== undefined && stripe.members.filter((own) => mayReturn(own, disks)).length >= stripe.k
}

export class LostChunks {
  readonly #chunks = new Set<ChunkId>()
  /** The subset with no intact replica on any disk. */
  readonly #unrecoverable = new Set<ChunkId>()
  readonly #max: number
  readonly #rescan: () => void
  #leftOut = false

  /** `rescan` is called when there is space for the omitted chunks. */
  constructor(rescan: () => void, max = lostCountedMax) {
    this.#rescan = rescan
    this.#max = max
  }

  get size(): number {
    return this.#chunks.size
  }

  get ruined(): number {
    return this.#unrecoverable.size
  }

  get isFull(): boolean {
    return this.#chunks.size >= this.#max
  }

  get hasOverflowed(): boolean {
    return this.#leftOut
  }

  all(): ChunkId[] {
    return [...this.#chunks]
  }

  /** The chunks that a returning disk may have. */
  recoverable(): ChunkId[] {
    return [...this.#chunks].filter((chunk) => !this.#unrecoverable.has(chunk))
  }

  has(chunk: ChunkId): boolean {
    return this.#chunks.has(chunk)
  }

  /** Records an overflow. */
  leaveOut(): void {
    this.#leftOut = true
  }

  /** Returns true if the chunk was newly added. */
  add(chunk: ChunkId, returns = true): boolean {
    const known = this.#chunks.has(chunk)
    if (!known && this.isFull) {
      this.leaveOut()
      return false
    }
    this.#chunks.add(chunk)
    if (returns) this.#unrecoverable.delete(chunk)
    else this.#unrecoverable.add(chunk)
    return !known
  }

  delete(chunk: ChunkId): void {
    this.#unrecoverable.delete(chunk)
    if (!this.#chunks.delete(chunk) || !this.#leftOut || this.#chunks.size > this.#max / 2) return
    this.#leftOut = false
    this.#rescan()
  }
}
