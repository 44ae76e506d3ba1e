/**
 * The ballast is a filler file that holds part of the reserve, so that a disk can open after other programs filled its
 * filesystem. LevelDB must write to open, and refuses all writes after one runs out of space.
 *
 * It starts small and doubles as the index grows, so that a new disk takes little space.
 *
 * When space is low, the ballast is halved, repeatedly if needed. It is not released at once, because the other program
 * may take that space too and the next start needs some. It grows back when there is space. It holds no data, so any
 * size, including none, is valid after a crash.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import type { ExtentFiles } from '../../../ports/extents.ts'
import { smallBytesMax } from '../index/small-copies.ts'
import { useOf } from '../log/read-header.ts'
import type { DiskDeps } from '../types.ts'

/** A sixth of the smallest reserve exceeds LevelDB's largest log, which it rewrites as a table on opening. */
const partOfReserve = 1 / 6
export const ballastBytesMax: number = 64 * 1024 * 1024
/** The ballast of an empty index. */
const firstBytes = 4 * 1024 * 1024
/** A ballast this small is released entirely. */
const bytesMin = 64 * 1024
/** A running disk stops shrinking the ballast at this fraction, which the next start needs. */
const keptInUse = 1 / 4
/** How many of the newest extents are searched for a free one. Free files are among the newest. */
const extentsCheckedMax = 64
/** What LevelDB writes on opening besides the table: a manifest and a few small files. */
const openingBytes = 128 * 1024
const trialNames = ['trial-1', 'trial-2', 'trial-3', 'trial-4', 'trial-5', 'trial-6']
/** A program that is still filling the filesystem takes released space within this time. */
const takenMs = 200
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

/** Releases ballast for opening an index that must write a table of `tableBytes`. False if the room does not suffice. */
export async function makeRoomToOpen({ extents, files, clock }: DiskDeps, tableBytes: number): Promise<boolean> {
  const neededBytes = tableBytes + openingBytes
  try {
    await extents.balanceInodes?.()
    const lackingBytes = neededBytes - (await extents.space()).free
    const held = (await extents.ballast?.()) ?? 0
    if (lackingBytes > Math.max(0, held - openingBytes)) return false
    if (lackingBytes > 0) await shrinkBallast(extents)
    await new Promise<void>((resolve) => clock.after(takenMs, resolve))
    if ((await extents.space()).free < neededBytes) return false
    // The figures do not show a quota.
    for (const name of trialNames) await files.write(name, new Uint8Array(sectorBytes))
    return true
  } catch {
    return false
  } finally {
    for (const name of trialNames) await files.remove(name).catch(() => undefined)
  }
}

interface IndexFigures {
  readonly ledger: { readonly totalLiveBytes: number; readonly chunks: number }
  readonly checkpointer: { readonly headBytesTotal: number }
}

/** Keeps the ballast of a running disk at the size that its index may need. */
export class Ballast {
  readonly #extents: ExtentFiles
  readonly #parts: IndexFigures
  readonly #bytesMax: number
  readonly #resizing = new Mutex()
  #wanted = 0
  #releasing: Promise<void> | undefined
  /** True while the filesystem has so few inodes that only the index and compaction may use them. */
  lacksInodes = false

  constructor(extents: ExtentFiles, parts: IndexFigures, reserveBytes: number) {
    this.#extents = extents
    this.#parts = parts
    this.#bytesMax = Math.floor(Math.min(ballastBytesMax, reserveBytes * partOfReserve) / sectorBytes) * sectorBytes
  }

  /** True if the index has grown so much since the last `maintain` that the ballast should follow. */
  get isOutgrown(): boolean {
    return this.#wanted < Math.min(this.#bytesMax, this.#neededBytes())
  }

  /** The part that a running disk keeps must hold the index, both what it stores and what it has logged. */
  #neededBytes(): number {
    const { ledger, checkpointer } = this.#parts
    return Math.max(firstBytes, Math.max(smallBytesMax(ledger), checkpointer.headBytesTotal) / keptInUse)
  }

  /** Shrinks the ballast if the index may soon run out of space, or grows it. The next call retries any failure. */
  maintain(): Promise<void> {
    const wanted = Math.min(this.#bytesMax, 2 ** Math.ceil(Math.log2(this.#neededBytes())))
    this.#wanted = wanted
    return this.#resizing.run(() => this.#resize(wanted)).catch(() => undefined)
  }

  /** The part of `maintain` that releases space, which is quick. */
  makeRoom(): Promise<void> {
    // Concurrent callers share one run.
    this.#releasing ??= this.#resizing
      .run(() => this.#resize(this.#wanted, false))
      .catch(() => undefined)
      .finally(() => {
        this.#releasing = undefined
      })
    return this.#releasing
  }

  async #resize(wanted: number, mayGrow = true): Promise<void> {
    const extents = this.#extents
    if (extents.balanceInodes !== undefined) this.lacksInodes = !(await extents.balanceInodes())
    if (extents.ballast === undefined) return
    const held = await extents.ballast()
    const { free } = await extents.space()
    if (free < held / 2 && held > wanted * keptInUse) await shrinkBallast(extents)
    else if (mayGrow && held < wanted && free + held >= 2 * wanted) await extents.ballast(wanted)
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
