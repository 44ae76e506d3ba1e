/**
 * The ballast: a part of the reserve that is kept in a file without meaning, so that a disk opens on a filesystem that others filled.
 *
 * LevelDB cannot open without writing, and takes no more writes after one that found no room. So where free space is short half of the
 * ballast is given up, and half of the rest when that was not enough: whoever filled the filesystem may take this too, and the next
 * start needs some again. It is made whole when there is room. It holds nothing, so any size is right after a crash, and none on a
 * disk that never had one.
 */

import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { ExtentFiles } from '../../../ports/extents.ts'
import { useOf } from '../log/read-header.ts'

/** A sixth of the smallest reserve is more than the largest log of LevelDB, which it writes again as a table when it opens. */
const partOfReserve = 1 / 6
export const ballastBytesMax: number = 64 * 1024 * 1024
/** Less is not worth keeping a part of. */
const bytesMin = 64 * 1024
/** While the disk is in use no less than this part is kept: the next start needs it. */
const keptInUse = 1 / 4
/** Extents that are looked at, newest first, for one that is free: these are among the newest. */
const lookedAtMax = 64
const pieceBytes = 1024 * 1024

/** Gives up a part of the ballast; false when there is none left, or it cannot be had. */
export async function giveBallast(extents: ExtentFiles): Promise<boolean> {
  try {
    const held = (await extents.ballast?.()) ?? 0
    if (held === 0) return false
    await extents.ballast?.(held <= bytesMin ? 0 : Math.floor(held / 2))
    return true
  } catch {
    return false
  }
}

/** Before the index is opened. */
export async function makeIndexRoom(extents: ExtentFiles): Promise<void> {
  const held = (await extents.ballast?.()) ?? 0
  if (held > 0 && (await extents.space()).free < held) await giveBallast(extents)
}

/**
 * While the disk is in use: gives up a part of the ballast when the index may soon have no room, makes it whole when there is enough.
 * What fails is tried again the next time.
 */
export async function tendBallast(extents: ExtentFiles, reserveBytes: number): Promise<void> {
  if (extents.ballast === undefined) return
  const wanted = Math.floor(Math.min(ballastBytesMax, reserveBytes * partOfReserve) / sectorBytes) * sectorBytes
  try {
    const held = await extents.ballast()
    const { free } = await extents.space()
    if (free < held / 2 && held > wanted * keptInUse) await giveBallast(extents)
    else if (held < wanted && free + held >= 2 * wanted) await extents.ballast(wanted)
  } catch {
    return
  }
}

/** True when there is nothing between the two copies of the header. */
async function isBlank(extents: ExtentFiles, number: number): Promise<boolean> {
  const file = await extents.open(number)
  try {
    const piece = new Uint8Array(pieceBytes)
    const end = file.size - sectorBytes
    for (let at = firstGroupOffset; at < end; at += pieceBytes) {
      const part = piece.subarray(0, Math.min(pieceBytes, end - at))
      const read = await file.read(part, at).catch(() => 0)
      if (read < part.length || part.some((byte) => byte !== 0)) return false
    }
    return true
  } finally {
    await file.close()
  }
}

/**
 * Removes an extent that holds nothing, for a disk without ballast: one of an earlier use, or the one that was made ahead. False when
 * there is none. The index was just found to be nobody's, and whoever opens it now has no room for that either.
 */
export async function giveFreeExtent(extents: ExtentFiles, sum: Sum): Promise<boolean> {
  const numbers = (await extents.list()).sort((a, b) => b - a).slice(0, lookedAtMax)
  for (const [i, number] of numbers.entries()) {
    const isAhead = i === 0 && numbers.length > 1
    if ((await useOf(extents, number, sum)) !== 'free' && !(isAhead && (await isBlank(extents, number)))) continue
    await extents.remove(number)
    return true
  }
  return false
}
