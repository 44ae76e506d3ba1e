/** The leader's erasure coding controller. */

import type { ErasureSurvey } from '../../../model/erasure/progress.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export class Erasure {
  readonly #context: LeaderContext

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** What is left to convert in the bucket. */
  survey(_bucket: number): Promise<ErasureSurvey> {
    const surveyedMs = this.#context.env.clock.wallMs()
    return Promise.resolve({ pendingBytes: 0, youngBytes: 0, skipped: [], surveyedMs, isComplete: false, blocked: '' })
  }
}
