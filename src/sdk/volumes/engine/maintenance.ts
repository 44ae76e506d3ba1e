/** The background work of a writable volume. It keeps the log short, and frees overwritten and trimmed space. */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { onAbort } from '../../../base/async/on-abort.ts'
import { wasteFactors } from '../../../core/volume/merge-policy.ts'
import { asStoreError } from '../../../model/errors.ts'
import { type Task, taskOf } from '../../../ports/tasks.ts'
import { sleep } from '../../call/scope.ts'
import { changesMax, type Fence, totalSize } from '../fence.ts'
import { hasCode } from '../heads.ts'
import { isFull } from '../outages.ts'
import { Merges } from './merges.ts'
import type { Region } from './region.ts'
import type { SpaceUser } from './shortage.ts'
import type { VolumeState } from './state.ts'
import { settleAll, Writes } from './writes.ts'

/** After a failure, background work pauses for this many idle periods. In a full cluster only the warnings do. */
const pausePeriods = 3

/** One step merges a whole region. */
const mergeStallMs = 30 * 60_000

export class Maintenance implements SpaceUser {
  readonly writes: Writes
  readonly #state: VolumeState
  readonly #fence: Fence
  readonly #merges: Merges
  /** Regions with a new layer. */
  readonly #changed = new Set<Region>()
  // Two workers, so that a long merge does not let the log grow.
  readonly #logWorker = new Coalescer(() => this.#shortenLog())
  readonly #recordDeletes = new Coalescer(() => this.#deleteRecords())
  readonly #mergeWorker = new Coalescer(() => this.#mergeChanged())
  #task: Task | undefined
  #pausedUntilMs = 0
  #quietUntilMs = 0
  /** The volume was compacted since its last write. */
  #isCompacted = false
  #writtenMs: number
  #splits = 0

  constructor(state: VolumeState, fence: Fence) {
    this.#state = state
    this.#fence = fence
    this.#merges = new Merges(state, fence)
    this.writes = new Writes(state, fence, this.#merges, (spilled) => this.#committed(spilled))
    this.#writtenMs = state.env.clock.monotonicMs()
  }

  noteWrite(): void {
    this.#writtenMs = this.#state.env.clock.monotonicMs()
    this.#isCompacted = false
  }

  /** Runs until the volume fails or is closed, and then rejects. */
  async run(): Promise<never> {
    const { env, name, signal } = this.#state
    this.#task = taskOf(env, 'merge the layers of a volume', { instance: name, stallMs: mergeStallMs })
    onAbort(signal, () => this.#task?.close())
    for (;;) {
      await sleep(env.clock, env.tuning.idleMs / 2, signal)
      await this.#attempt(() => this.#tick())
    }
  }

  /** Empties the memory and the log, and merges what this client has changed. */
  async finish(): Promise<void> {
    // The head in memory may still have the hold of a snapshot that is complete.
    await this.#fence.confirm()
    const { space, regions } = this.#state
    await this.#spill(() => true)
    await this.#logWorker.run()
    await space.refresh()
    // No client cleans a detached volume when space runs short later.
    const factor = space.isAmpleFor() ? wasteFactors.busy : wasteFactors.idle
    const changed = [...regions.values()].filter(({ isChanged }) => isChanged)
    await this.#forEach(changed, (region) => this.#merges.compact(region, factor))
  }

  async free(bytes: number, isQuota: boolean): Promise<number> {
    const { space, regions } = this.#state
    await Promise.all([this.#fence.confirm(), space.refresh()])
    let freed = await this.#recordDeletes.run()
    const worth = (region: Region): number =>
      region.hasTrims ? Number.MAX_SAFE_INTEGER : region.storedBytes - region.liveBytes
    const ranked = [...regions.values()].sort((a, b) => worth(b) - worth(a))
    await this.#forEach(ranked, async (region) => {
      if (freed < bytes) freed += await this.#merges.free(region, bytes - freed, isQuota)
    }).catch((error: unknown) => {
      if (freed === 0) throw error
    })
    return freed
  }

  #committed(spilled: Region | undefined): void {
    if (spilled !== undefined || this.#state.logFill() > 1) this.#start(this.#logWorker)
    if (spilled === undefined) return
    this.#changed.add(spilled)
    this.#start(this.#mergeWorker)
  }

  #start(worker: Coalescer<void>): void {
    this.#attempt(() => worker.run()).catch(() => undefined)
  }

  async #attempt(work: () => Promise<void>): Promise<void> {
    const { env, name, signal } = this.#state
    const isPaused = (): boolean => signal.aborted || env.clock.monotonicMs() < this.#pausedUntilMs
    try {
      if (!isPaused()) await (this.#task?.run(work) ?? work())
    } catch (error) {
      // After a takeover, the new writer may have deleted an input.
      if (hasCode(error, 'NOT_FOUND')) await this.#fence.confirm().catch(() => undefined)
      // CHANGED is the hold of a snapshot, which the next tick outlasts.
      if (isPaused() || hasCode(error, 'CHANGED')) return
      const nowMs = env.clock.monotonicMs()
      if (isFull(error) && nowMs < this.#quietUntilMs) return
      this.#quietUntilMs = nowMs + pausePeriods * env.tuning.idleMs
      if (!isFull(error)) this.#pausedUntilMs = this.#quietUntilMs
      env.log.warn('volume cannot free space', { volume: name, reason: asStoreError(error, 'merge').message })
    }
  }

  async #tick(): Promise<void> {
    const { clock, tuning } = this.#state.env
    const { space, regions } = this.#state
    await space.refresh()
    // Other writers may need the space, even if this volume is idle.
    if (space.factor < wasteFactors.busy) for (const region of regions.values()) this.#changed.add(region)
    const trimBytes = space.isExhausted ? 1 : tuning.spillBytes
    const writtenMs = this.#writtenMs
    const isIdle = (): boolean => this.#writtenMs === writtenMs && clock.monotonicMs() - writtenMs >= tuning.idleMs
    const isDue = ({ frozen, active }: Region): boolean =>
      isIdle() || frozen.length > 0 || (active?.trimmedBytes ?? 0) >= trimBytes
    await settleAll([this.#spill(isDue), this.#logWorker.run(), this.#mergeWorker.run()])
    await this.#splitOne()
    if (this.#isCompacted || !isIdle()) return
    await this.#logWorker.run()
    await this.#forEach([...this.#state.regions.values()], async (region) => {
      // A rewrite ends the sharing with snapshots and clones, so a region that was only read keeps the wider bound.
      if (isIdle()) await this.#merges.compact(region, region.isChanged ? wasteFactors.idle : wasteFactors.busy)
    })
    this.#isCompacted = isIdle()
  }

  /** One region for each tick bounds the load. They take turns, because some cannot be split yet. */
  async #splitOne(): Promise<void> {
    const regions = [...this.#state.regions.values()].filter((region) => this.#merges.hasOversizedLayer(region))
    const next = regions[this.#splits++ % regions.length]
    if (next !== undefined) await this.#merges.split(next)
  }

  #spill(isDue: (region: Region) => boolean): Promise<void> {
    return settleAll([...this.#state.buffered].filter(isDue).map((region) => this.writes.spill(region)))
  }

  /** Deletes the records that layers cover, and returns their size. */
  async #deleteRecords(): Promise<number> {
    const { log } = this.#state
    for (let bytes = 0; ;) {
      const deletes = [...log]
        .filter(({ isCommitted, uncovered }) => isCommitted && uncovered.size === 0)
        .slice(0, changesMax)
      if (deletes.length === 0) return bytes
      const applied = (): void => {
        for (const record of deletes) log.delete(record)
      }
      await this.#fence.commit({ deletes, applied })
      bytes += totalSize(deletes)
    }
  }

  /** While the log is too long, spills the regions of its oldest record. */
  async #shortenLog(): Promise<void> {
    for (;;) {
      await this.#recordDeletes.run()
      const records = [...this.#state.log].filter(({ isCommitted }) => isCommitted)
      if (this.#state.logFill(records) <= 1) return
      await this.#spill((region) => records[0]?.uncovered.has(region) === true)
      this.#state.signal.throwIfAborted()
    }
  }

  #mergeChanged(): Promise<void> {
    return this.#forEach([...this.#changed], async (region) => {
      this.#changed.delete(region)
      try {
        await this.#merges.compact(region, wasteFactors.busy)
      } catch (error) {
        this.#changed.add(region)
        throw error
      }
    })
  }

  /** A region that fails does not keep the others from their turn. */
  async #forEach(regions: readonly Region[], work: (region: Region) => Promise<void>): Promise<void> {
    const failures: unknown[] = []
    for (const region of regions) {
      this.#state.signal.throwIfAborted()
      this.#task?.progressed()
      await work(region).catch((error: unknown) => failures.push(error))
    }
    if (failures.length > 0) throw failures[0]
  }
}
