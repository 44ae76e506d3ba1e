/** Sums the bytes of deleted data by the strongest claim on it. The sums only inform, so they may be a little old. */

import type { Claim } from '../../../core/space/claims.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { lastMs, type ListRange } from '../gc/range-cursor.ts'
import type { Trash } from '../gc/trash.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type Footprint, footprintOf, footprintOfChunks } from './footprint.ts'

/** Bytes of replicas on live disks. */
type ClaimedBytes = Record<Claim | 'undo', number>

const pageEntries = 512
/** After each this many entries, the survey reads the chunks of half as many and extrapolates. */
const exactEntries = 4096
const freshMs = 500
/** Surveys take at most one part in this many of the leader's time. */
const restFactor = 20
/** While no data is deleted or reclaimed, the sums change little. A survey of many deletes then rests this much longer. */
const idleRestFactor = 100
const sliceMs = 5
/** A longer survey ends in the background. */
const readMs = 1000

const nothing = (): ClaimedBytes => ({ due: 0, grace: 0, undo: 0, backup: 0, download: 0, fixed: 0 })

const taskName = 'sum the bytes of deleted data'

export class GarbageUsage {
  /** What undo keeps is not in the trash. */
  surveyUndo: (() => Promise<Iterable<{ readonly number: DiskNumber; readonly undoBytes: number }>>) | undefined
  readonly #context: LeaderContext
  readonly #trash: Trash
  #byDisk = new Map<DiskNumber, ClaimedBytes>()
  #staleMs = Number.NEGATIVE_INFINITY
  #idle = { deletesHeld: false, staleMs: Number.NEGATIVE_INFINITY }
  #hasChanged = true
  #running: Promise<void> | undefined

  constructor(context: LeaderContext, trash: Trash) {
    this.#context = context
    this.#trash = trash
  }

  async read(): Promise<Readonly<ClaimedBytes>> {
    this.refresh()
    if (this.#running !== undefined) await this.#context.within(readMs, this.#running)
    const total = nothing()
    for (const [disk, bytes] of this.#byDisk) {
      if (this.#context.points.disk(disk)?.live !== true) continue
      for (const claim of Object.keys(bytes) as (keyof ClaimedBytes)[]) total[claim] += bytes[claim]
    }
    return total
  }

  /** Data was deleted or reclaimed. */
  changed(): void {
    this.#hasChanged = true
  }

  /** Starts a survey if the last result is stale. */
  refresh(): void {
    const isIdle = !this.#hasChanged && this.#context.deletesHeld === this.#idle.deletesHeld
    const staleMs = isIdle ? this.#idle.staleMs : this.#staleMs
    if (this.#context.nowMs() < staleMs || this.#context.isStopped(taskName)) return
    this.#running ??= this.#context.attempt(taskName, () => this.#survey()).then(() => (this.#running = undefined))
  }

  /** The disk's part of the last result. */
  onDisk(disk: DiskNumber): Readonly<ClaimedBytes> {
    return this.#byDisk.get(disk) ?? nothing()
  }

  async #survey(): Promise<void> {
    const context = this.#context
    const { points, queries, deletesHeld } = context
    this.#hasChanged = false
    // A survey that fails is repeated.
    this.#idle.staleMs = this.#staleMs
    const startMs = context.nowMs()
    const byDisk = new Map<DiskNumber, ClaimedBytes>()
    // Chunks come first, so that a manifest that is dropped meanwhile does not count twice.
    await this.#sum(byDisk, queries.garbage.bind(queries), ({ chunk }) => footprintOfChunks(points, [chunk]))
    const read = await this.#sum(byDisk, queries.trash.bind(queries), (entry) => footprintOf(points, entry))
    for (const { number, undoBytes } of (await this.surveyUndo?.()) ?? []) {
      const sums = byDisk.get(number) ?? nothing()
      sums[deletesHeld ? 'fixed' : 'undo'] += undoBytes
      byDisk.set(number, sums)
    }
    this.#byDisk = byDisk
    const restedMs = (factor: number): number =>
      context.nowMs() + Math.max(freshMs, factor * (context.nowMs() - startMs))
    this.#staleMs = restedMs(restFactor)
    this.#idle = { deletesHeld, staleMs: restedMs(read > pageEntries ? idleRestFactor : restFactor) }
  }

  /** Resolves to the number of entries whose chunks it read. */
  async #sum<T extends { readonly sinceMs: number }>(
    byDisk: Map<DiskNumber, ClaimedBytes>,
    list: ListRange<T>,
    footprint: (entry: T) => Footprint,
  ): Promise<number> {
    const context = this.#context
    let [read, unread] = [0, 0]
    let after: T | undefined
    do {
      const entries = await list(lastMs, pageEntries, 0, after)
      let sliceEndMs = context.nowMs() + sliceMs
      for (const entry of entries) {
        if (++unread < 2 ** Math.floor(read / exactEntries)) continue
        const claim = this.#trash.claimOn(entry)
        for (const [disk, bytes] of footprint(entry)) {
          const sums = byDisk.get(disk) ?? nothing()
          sums[claim] += Math.round(unread * bytes)
          byDisk.set(disk, sums)
        }
        read++
        unread = 0
        if (context.nowMs() < sliceEndMs) continue
        await context.turn()
        sliceEndMs = context.nowMs() + sliceMs
      }
      after = entries[pageEntries - 1]
    } while (after !== undefined)
    return read
  }
}
