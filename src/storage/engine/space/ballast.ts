/**
 * The ballast is a filler file that holds part of the reserve, so that a disk can open after other programs filled its
 * filesystem. LevelDB must write to open, and refuses all writes after one runs out of space.
 *
 * When space is low, the ballast is halved, repeatedly if needed. It is not released at once, because the other program
 * may take that space too and the next start needs some. It grows back when there is space. It holds no data, so any
 * size, including none, is valid after a crash.
 */

import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { ExtentFiles } from '../../../ports/extents.ts'
import { useOf } from '../log/read-header.ts'

/** A sixth of the smallest reserve exceeds LevelDB's largest log, which it rewrites as a table on opening. */
const partOfReserve = 1 / 6
export const ballastBytesMax: number = 64 * 1024 * 1024
/** A ballast this small is released entirely. */
const bytesMin = 64 * 1024
/** A running disk stops shrinking the ballast at this fraction, which the next start needs. */
const keptInUse = 1 / 4
/** How many of the newest extents are searched for a free one. Free files are among the newest. */
const extentsCheckedMax = 64
const pieceBytes = 1024 * 1024

/** Halves the ballast. Returns false if there is none or that fails. */
export async function shrinkBallast(extents: ExtentFiles): Promise<boolean> {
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
  if (held > 0 && (await extents.space()).free < held) await shrinkBallast(extents)
}

/** Shrinks the ballast if the index may soon run out of space, or restores it. The next call retries any failure. */
export async function maintainBallast(extents: ExtentFiles, reserveBytes: number): Promise<void> {
  if (extents.ballast === undefined) return
  const wanted = Math.floor(Math.min(ballastBytesMax, reserveBytes * partOfReserve) / sectorBytes) * sectorBytes
  try {
    const held = await extents.ballast()
    const { free } = await extents.space()
    if (free < held / 2 && held > wanted * keptInUse) await shrinkBallast(extents)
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
 * Frees space on a disk without ballast by removing a recycled or prepared extent; false if there is none. This is safe
 * without the lock: the index was just found unlocked, and another process would have no space to open it either.
 */
export async function removeFreeExtent(extents: ExtentFiles, sum: Sum): Promise<boolean> {
  const numbers = (await extents.list()).sort((a, b) => b - a).slice(0, extentsCheckedMax)
  for (const [i, number] of numbers.entries()) {
    const isAhead = i === 0 && numbers.length > 1
    if ((await useOf(extents, number, sum)) !== 'free' && !(isAhead && (await isBlank(extents, number)))) continue
    await extents.remove(number)
    return true
  }
  return false
}
