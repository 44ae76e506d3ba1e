/** Tells the caller of `admin.fsck` how far it has come. */

import { ProgressMeter, type WorkCount } from '../../model/tasks/progress.ts'
import type { Clock } from '../../ports/clock.ts'
import type { FsckOptions } from '../api/maintenance-types.ts'
import { progressFailure } from '../call/progress.ts'
import { withSignal } from '../call/scope.ts'

export class FsckProgress {
  readonly #clock: Clock
  readonly #options: FsckOptions
  readonly #signal: AbortSignal
  readonly #meter = new ProgressMeter()

  constructor(clock: Clock, options: FsckOptions, signal: AbortSignal) {
    this.#clock = clock
    this.#options = options
    this.#signal = signal
  }

  /** `bytes`: those of the page, if it had chunks. */
  async tell(count: Omit<WorkCount, 'work'>, bytes?: number): Promise<void> {
    const { onProgress, onWork } = this.#options
    const progress = this.#meter.measure(this.#clock.monotonicMs(), { work: 'fsck', ...count })
    try {
      if (bytes !== undefined) await withSignal(Promise.resolve(onProgress?.(bytes)), this.#signal)
      await withSignal(Promise.resolve(onWork?.(progress)), this.#signal)
    } catch (error) {
      throw progressFailure(error, 'fsck')
    }
  }
}
