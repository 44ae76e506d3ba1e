/** The background work of a writable volume. It keeps the log short, and frees overwritten and trimmed space. */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { wasteFactors } from '../../../core/volume/merge-policy.ts'
import { asStoreError } from '../../../model/errors.ts'
import { sleep } from '../../call/scope.ts'
import { changesMax, type Fence } from '../fence.ts'
import { hasCode } from '../heads.ts'
import { Merges } from './merges.ts'
import type { Region } from './region.ts'
import type { VolumeState } from './state.ts'
import { settleAll, Writes } from './writes.ts'

/** After a failure, such as a merge in a full cluster, background work pauses for this many idle periods. */
const pausePeriods = 3

export class Maintenance {
  readonly writes: Writes
  readonly #state: VolumeState
  readonly #fence: Fence
  readonly #merges: Merges
  /** Regions with a new layer. */
  readonly #changed = new Set<Region>()
  // Two workers, so that a long merge does not let the log grow.
  readonly #logWorker = new Coalescer(() => this.#shortenLog())
  readonly #mergeWorker = new Coalescer(() => this.#mergeChanged())
  #pausedUntilMs = 0
  /** The volume was compacted since its last write. */
  #isCompacted = false
  #writtenMs: number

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
    const { env, signal } = this.#state
    for (;;) {
      await sleep(env.clock, env.tuning.idleMs / 2, signal)
      await this.#attempt(() => this.#tick())
    }
  }

  /** Empties the memory and the log, and merges what this client has changed. */
  async finish(): Promise<void> {
    // The head in memory may still have the hold of a snapshot that is complete.
    await this.#fence.confirm()
    await this.#spill(() => true)
    await this.#logWorker.run()
    for (const region of this.#state.regions.values()) if (region.isChanged) this.#changed.add(region)
    await this.#mergeWorker.run()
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
      if (!isPaused()) await work()
    } catch (error) {
      // CHANGED is the hold of a snapshot, which the next tick outlasts.
      if (isPaused() || hasCode(error, 'CHANGED')) return
      this.#pausedUntilMs = env.clock.monotonicMs() + pausePeriods * env.tuning.idleMs
      env.log.warn('volume cannot free space', { volume: name, reason: asStoreError(error, 'merge').message })
    }
  }

  async #tick(): Promise<void> {
    const { clock, tuning } = this.#state.env
    const writtenMs = this.#writtenMs
    const isIdle = (): boolean => this.#writtenMs === writtenMs && clock.monotonicMs() - writtenMs >= tuning.idleMs
    const isDue = ({ frozen, active }: Region): boolean =>
      isIdle() || frozen.length > 0 || (active?.trimmedBytes ?? 0) >= tuning.spillBytes
    await settleAll([this.#spill(isDue), this.#logWorker.run(), this.#mergeWorker.run()])
    if (this.#isCompacted || !isIdle()) return
    await this.#logWorker.run()
    await this.#forEach([...this.#state.regions.values()], async (region) => {
      // A rewrite ends the sharing with snapshots and clones, so a region that was only read keeps the wider bound.
      if (isIdle()) await this.#merges.compact(region, region.isChanged ? wasteFactors.idle : wasteFactors.busy)
    })
    this.#isCompacted = isIdle()
  }

  #spill(isDue: (region: Region) => boolean): Promise<void> {
    return settleAll([...this.#state.buffered].filter(isDue).map((region) => this.writes.spill(region)))
  }

  /** Deletes the records that layers cover. While the log is too long, spills the regions of its oldest record. */
  async #shortenLog(): Promise<void> {
    const { log } = this.#state
    for (;;) {
      const records = [...log].filter(({ isCommitted }) => isCommitted)
      const deletes = records.filter(({ uncovered }) => uncovered.size === 0).slice(0, changesMax)
      const applied = (): void => {
        for (const record of deletes) log.delete(record)
      }
      if (deletes.length > 0) await this.#fence.commit({ deletes, applied })
      else if (this.#state.logFill(records) > 1)
        await this.#spill((region) => records[0]?.uncovered.has(region) === true)
      else return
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
      await work(region).catch((error: unknown) => failures.push(error))
    }
    if (failures.length > 0) throw failures[0]
  }
}
