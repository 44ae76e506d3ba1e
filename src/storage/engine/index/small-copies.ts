/**
 * Decides whether the index gets a second copy of a small chunk (docs/RULES.md, rule 6). The copy doubles the chunk's
 * space, and LevelDB frees it late and needs free space to do so. So copies may take only a small part of the free space.
 * They also stop at an index of 1 GiB, because a larger one is not cached and costs more seeks than it saves.
 */

import { sumBytes } from '../../../core/chunk/sums.ts'
import { limits } from '../../../model/limits.ts'
import type { FilesystemSpace } from '../space/filesystem-space.ts'
import type { ChunkIndex } from './chunk-index.ts'
import type { SpaceAccounting } from './space-accounting.ts'

const partOfFree = 1 / 32
/** Older releases take a missing copy for damage, and their scrub would fill the disk by restoring it. */
const optionalCopiesVersion = 4
export const indexBytesDefault: number = 1024 * 1024 * 1024
/** An index that has just reached its limit keeps its copies. */
const dropFactor = 1.25
/** Twice the size of a record without its block checksums. */
const recordBytesMax = 160

/** An upper bound of the bytes in small chunks. */
export function smallBytesMax(ledger: Pick<SpaceAccounting, 'totalLiveBytes' | 'chunks'>): number {
  return Math.min(ledger.totalLiveBytes, ledger.chunks * limits.inlineBytesMax)
}

export function hasRoomForCopies(ledger: SpaceAccounting, space: FilesystemSpace): boolean {
  return smallBytesMax(ledger) < space.freeBytes * partOfFree
}

interface CopiesParts {
  readonly index: ChunkIndex
  readonly ledger: SpaceAccounting
  readonly space: FilesystemSpace
}

export class SmallCopies {
  /** 0 until the leader has named it. */
  clusterVersion = 0
  readonly #parts: CopiesParts
  readonly #indexBytesMax: number

  constructor(parts: CopiesParts, indexBytesMax: number = indexBytesDefault) {
    this.#parts = parts
    this.#indexBytesMax = indexBytesMax
  }

  /** True if new small chunks get a copy. */
  get areAdded(): boolean {
    const { index, ledger, space } = this.#parts
    if (this.clusterVersion < optionalCopiesVersion) return true
    return hasRoomForCopies(ledger, space) && index.tableBytes + index.unflushedBytes < this.#indexBytesMax
  }

  /** True if the scrub should drop copies. LevelDB needs free space for that. */
  get areDropped(): boolean {
    const { index, ledger, space } = this.#parts
    if (this.clusterVersion < optionalCopiesVersion || space.freeBytes < this.#indexBytesMax) return false
    const recordsBytesMax = ledger.chunks * recordBytesMax + (2 * sumBytes * ledger.totalLiveBytes) / limits.blockBytes
    return index.tableBytes > Math.max(dropFactor * this.#indexBytesMax, recordsBytesMax)
  }
}
