/**
 * Finds the size and the holes of each sealed extent, which compaction needs. That costs a seek for each file, and a
 * large disk has 60,000.
 *
 * A start therefore examines only the newest and the empty extents. The others count as having no dead bytes until they
 * are examined in the background. That includes the full ones, because only its size shows that a file was truncated.
 */

import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { ExtentFiles } from '../../../ports/extents.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import type { DiskParts, OpenDisk } from '../parts.ts'
import type { Replicas } from '../replicas.ts'

export const examinedAtStart = 64
const extentsPerStep = 16
/** The pause after a step, as a multiple of its duration. */
const pauseFactor = 4
const pauseMsMin = 50
const retryMs = 10_000

type Accounting = Pick<DiskParts, 'ledger' | 'table' | 'checkpointer'>

/** Punched bytes of a file, ignoring filesystem rounding. */
async function holesIn(files: ExtentFiles, number: number): Promise<number> {
  const bytes = (await files.holesOf?.(number)) ?? 0
  return bytes < sectorBytes ? 0 : bytes
}

export async function sealExtent(files: ExtentFiles, parts: Accounting, number: number): Promise<void> {
  const { ledger, table, checkpointer } = parts
  ledger.tombstones.unknown(number)
  const size = await files.sizeOf(number)
  const holes = await holesIn(files, number)
  if (holes > 0) table.notePunched(number)
  if (size !== undefined) ledger.seal(number, size, undefined, holes)
  checkpointer.emptied(number)
}

/** Seals an extent without I/O, as if it held only its live bytes. */
export function sealUnexamined({ ledger, table }: Accounting, number: number): void {
  const end = firstGroupOffset + ledger.liveBytes(number)
  ledger.tombstones.unknown(number)
  ledger.seal(number, end + sectorBytes, end)
  table.noteUnexamined(number)
}

/** The emptiest extent is last and is examined first, because compaction gains most from it. */
export function fullestFirst(ledger: Accounting['ledger'], extents: Iterable<number>): number[] {
  return [...extents].sort((a, b) => ledger.liveBytes(b) - ledger.liveBytes(a))
}

interface SizesParts extends OpenDisk {
  /** The size of new extents. */
  readonly extentBytes: number
  readonly replicas: Pick<Replicas, 'truncatedSize' | 'sweepLost'>
}

/** Examines `parts.unsized` in the background. */
export class ExtentSizes {
  readonly #disk: SizesParts
  /** Missing and truncated files whose chunks are not quarantined yet. */
  readonly #lost = new Map<number, number>()
  #timer: Timer | undefined
  #task: Task | undefined

  constructor(disk: SizesParts) {
    this.#disk = disk
  }

  start(delayMs = 0): void {
    const { deps, parts, gate, work, path } = this.#disk
    if (parts.unsized.length + this.#lost.size === 0 || gate.obstacle !== undefined) return this.stop()
    const task = (this.#task ??= taskOf(deps, 'measure the extents', { instance: path }))
    this.#timer = deps.clock.after(delayMs, () => {
      const startMs = deps.clock.monotonicMs()
      task
        .run(() => work.run(() => this.#step()))
        .then(
          () => this.start(Math.max(pauseMsMin, pauseFactor * (deps.clock.monotonicMs() - startMs))),
          () => this.start(retryMs),
        )
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#task?.close()
  }

  async #step(): Promise<void> {
    try {
      await this.#examineSome()
    } finally {
      await this.#disk.replicas.sweepLost(this.#lost)
      this.#lost.clear()
    }
  }

  /** After a loss it examines all the rest, so that one scan of the index serves every lost file. */
  async #examineSome(): Promise<void> {
    const { unsized, ledger } = this.#disk.parts
    for (let count = 0; !this.#disk.gate.closing && (count < extentsPerStep || this.#lost.size > 0); count++) {
      const extent = unsized.pop()
      if (extent === undefined) break
      await this.#examine(extent).catch((error: unknown) => {
        // It goes last, so that one bad file does not block the others.
        unsized.unshift(extent)
        throw error
      })
    }
    // Wakes the compactor.
    ledger.batchApplied()
  }

  async #examine(extent: number): Promise<void> {
    const { deps, parts, extentBytes } = this.#disk
    const size = await deps.extents.sizeOf(extent)
    const holes = await holesIn(deps.extents, extent)
    // It may be retired by now.
    if (parts.ledger.isEmpty(extent)) return
    if (size !== undefined) parts.ledger.seal(extent, size, undefined, holes)
    const left = size === extentBytes ? undefined : await this.#disk.replicas.truncatedSize(extent)
    if (left !== undefined) this.#lost.set(extent, left)
  }
}
