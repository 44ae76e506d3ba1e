/** What the volumes of a client do when a commit is refused for lack of space: all of them free some, and it is tried again. */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { Semaphore } from '../../../base/async/semaphore.ts'
import type { Clock } from '../../../ports/clock.ts'
import { sleep } from '../../call/scope.ts'
import { hasCode } from '../heads.ts'
import { isFull } from '../outages.ts'
import type { VolumeTuning } from './tuning.ts'

/** One writable volume. */
export interface SpaceUser {
  /** Frees about `bytes` if it can, and returns how many it has freed. Rejects with CHANGED during a hold. */
  free(bytes: number, isQuota: boolean): Promise<number>
}

const triesPerIdlePeriod = 10

export class Shortage {
  readonly users: Set<SpaceUser> = new Set()
  readonly #clock: Clock
  readonly #tuning: VolumeTuning
  readonly #uploads: Semaphore
  readonly #rounds = {
    NO_SPACE: new Coalescer(() => this.#free(false)),
    QUOTA_EXCEEDED: new Coalescer(() => this.#free(true)),
  }
  /** Counts the merges that have freed space. */
  #progress = 0
  #refusedMs = Number.NEGATIVE_INFINITY
  /** Since when commits are refused although this client has nothing to free. */
  #stuckMs: number | undefined

  constructor(clock: Clock, tuning: VolumeTuning) {
    this.#clock = clock
    this.#tuning = tuning
    this.#uploads = new Semaphore(tuning.spillBytes)
  }

  get isRecent(): boolean {
    return this.#clock.monotonicMs() - this.#refusedMs < this.#tuning.idleMs
  }

  get isStuck(): boolean {
    return this.#stuckMs !== undefined
  }

  noteFreed(): void {
    this.#progress++
    this.#stuckMs = undefined
  }

  /** Limits the uploads of the client to the size of one spill. */
  async inTurn(bytes: number, commit: () => Promise<void>): Promise<void> {
    if (bytes === 0) return commit()
    const release = await this.#uploads.acquire(Math.min(bytes, this.#tuning.spillBytes))
    await commit().finally(release)
  }

  /**
   * Repeats `commit` for as long as space is being freed. It then waits one idle period, in which the volumes of other
   * clients notice the shortage. Further commits in the same shortage fail without that wait, and so do those that
   * are not `isAwaited`.
   */
  async retry(commit: () => Promise<void>, signal: AbortSignal, isAwaited = true): Promise<void> {
    for (let isRepeat = false; ; isRepeat = true) {
      const progress = this.#progress
      try {
        await commit()
        if (isRepeat || !this.isRecent) this.#stuckMs = undefined
        return
      } catch (error) {
        if (!isFull(error)) throw error
        this.#refusedMs = this.#clock.monotonicMs()
        await this.afterHolds(() => this.#rounds[error.code].run(), signal)
        if (this.#progress !== progress) continue
        if (!isAwaited) throw error
        this.#stuckMs ??= this.#clock.monotonicMs()
        if (this.#clock.monotonicMs() - this.#stuckMs >= this.#tuning.idleMs) throw error
        await this.#pause(signal)
      }
    }
  }

  /** Repeats `work` while the hold of a snapshot forbids its deletes. */
  async afterHolds(work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    for (;;) {
      try {
        return await work()
      } catch (error) {
        if (!hasCode(error, 'CHANGED')) throw error
        await this.#pause(signal)
      }
    }
  }

  #pause(signal: AbortSignal): Promise<void> {
    return sleep(this.#clock, this.#tuning.idleMs / triesPerIdlePeriod, signal)
  }

  async #free(isQuota: boolean): Promise<void> {
    const { spillBytes } = this.#tuning
    let freed = 0
    let hold: Error | undefined
    const inOrder = [...this.users]
    for (const user of inOrder) {
      if (freed >= spillBytes) break
      // The volumes take turns.
      if (this.users.delete(user)) this.users.add(user)
      try {
        freed += await user.free(spillBytes - freed, isQuota)
      } catch (error) {
        // A volume reports its other failures itself.
        if (hasCode(error, 'CHANGED')) hold = error
      }
    }
    if (freed > 0) this.noteFreed()
    else if (hold !== undefined) throw hold
  }
}
