/**
 * Finds the size and the holes of each sealed extent, which compaction needs. That costs a seek for each file, and a
 * large disk has 60,000.
 *
 * A start therefore examines only the newest and the empty extents. The others count as having no dead bytes. Those whose
 * live bytes contradict that are examined in the background, the emptiest first. A full extent is left to the scrub.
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

/** The extents whose live bytes do not fill a file of `extentBytes` up to its last payload. The emptiest is last. */
export function partlyLive(
  ledger: Accounting['ledger'],
  extents: Iterable<number>,
  extentBytes: number,
  payloadMax: number,
): number[] {
  const isFull = (bytes: number): boolean =>
    bytes <= extentBytes && bytes >= extentBytes - Math.min(payloadMax, extentBytes / 16)
  return [...extents]
    .filter((extent) => !isFull(ledger.liveBytes(extent)))
    .sort((a, b) => ledger.liveBytes(b) - ledger.liveBytes(a))
}

interface SizesParts extends OpenDisk {
  /** The size of new extents. */
  readonly extentBytes: number
  readonly replicas: Pick<Replicas, 'checkExtentFile'>
}

/** Examines `parts.unsized` in the background. */
export class ExtentSizes {
  readonly #disk: SizesParts
  #timer: Timer | undefined
  #task: Task | undefined

  constructor(disk: SizesParts) {
    this.#disk = disk
  }

  start(delayMs = 0): void {
    const { deps, parts, gate, work, path } = this.#disk
    if (parts.unsized.length === 0 || gate.obstacle !== undefined) return this.stop()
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
    const { unsized, ledger } = this.#disk.parts
    for (let count = 0; count < extentsPerStep; count++) {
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
    if (size !== extentBytes) await this.#disk.replicas.checkExtentFile(extent)
  }
}
