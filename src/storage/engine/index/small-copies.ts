/**
 * Decides whether the index gets a second copy of a small chunk (docs/RULES.md, rule 6). The copy doubles the chunk's
 * space, and LevelDB frees it late and needs free space to do so. So copies may take only a small part of the free space.
 */

import { limits } from '../../../model/limits.ts'
import type { FilesystemSpace } from '../space/filesystem-space.ts'
import type { SpaceAccounting } from './space-accounting.ts'

const partOfFree = 1 / 32
/** Older releases take a missing copy for damage, and their scrub would fill the disk by restoring it. */
export const optionalCopiesVersion = 4

/** An upper bound of the bytes in small chunks. */
export function smallBytesMax(ledger: Pick<SpaceAccounting, 'totalLiveBytes' | 'chunks'>): number {
  return Math.min(ledger.totalLiveBytes, ledger.chunks * limits.inlineBytesMax)
}

export function hasRoomForCopies(ledger: SpaceAccounting, space: FilesystemSpace): boolean {
  return smallBytesMax(ledger) < space.freeBytes * partOfFree
}
