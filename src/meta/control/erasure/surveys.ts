/**
 * Answers what is left to convert in a bucket.
 *
 * A caller gets the result of a walk that began after its call, if that ends within a second. Otherwise it gets the last
 * complete walk, and the new one goes on in the background. A slow walk is followed by a rest, so polling stays cheap.
 */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { withTimeout } from '../../../base/async/timeout.ts'
import type { ErasureSurvey } from '../../../model/erasure/progress.ts'
import type { BucketWork } from './bucket-work.ts'
import type { Conversion } from './conversion.ts'
import { Walk, type WalkParts } from './walk.ts'

const freshMs = 1000
/** The rest after a slow walk, as a multiple of its duration. */
const restFactor = 4
/** A walk in the background pauses for as long after it has run for this long. */
const sliceMs = 5

interface BucketSurveys {
  readonly walks: Coalescer<void>
  running: Walk | undefined
  complete: Walk | undefined
  restsUntilMs: number
}

export class Surveys {
  readonly #parts: WalkParts
  readonly #conversion: Conversion
  /** A new policy has a new key, so it gets no figures of the old one. */
  readonly #buckets = new WeakMap<BucketWork, BucketSurveys>()

  constructor(parts: WalkParts, conversion: Conversion) {
    this.#parts = parts
    this.#conversion = conversion
  }

  async survey(work: BucketWork): Promise<ErasureSurvey> {
    const { context } = this.#parts
    const surveys = this.#surveysOf(work)
    if (surveys.restsUntilMs <= context.nowMs()) await this.#withinBudget(surveys.walks.run())
    const walk = surveys.complete ?? surveys.running ?? new Walk(this.#parts, work.number, work.appliedPolicy)
    const { pendingBytes, youngBytes, unreadableBytes, skipped, startedMs } = walk
    const unreadable = unreadableBytes > 0 ? 'some chunks have no valid replica' : ''
    const isComplete = walk === surveys.complete
    const hasWork = pendingBytes > youngBytes || !isComplete
    const blocked = hasWork ? this.#conversion.obstacle(work) || work.trouble || unreadable : ''
    return { pendingBytes, youngBytes, skipped, surveyedMs: startedMs, isComplete, blocked }
  }

  /** The data that stays replicated, as far as it is counted. It starts the count if there has been none. */
  skippedBytes(work: BucketWork): number {
    const surveys = this.#surveysOf(work)
    if (surveys.running === undefined) this.#parts.context.run('survey a bucket', () => surveys.walks.run())
    const { skipped = [] } = surveys.complete ?? surveys.running ?? {}
    return skipped.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  #withinBudget(walking: Promise<void>): Promise<void> {
    return withTimeout(this.#parts.context, freshMs, walking, () => undefined)
  }

  #surveysOf(work: BucketWork): BucketSurveys {
    const surveys: BucketSurveys = this.#buckets.get(work) ?? {
      walks: new Coalescer(() => this.#refresh(work, surveys)),
      running: undefined,
      complete: undefined,
      restsUntilMs: 0,
    }
    this.#buckets.set(work, surveys)
    return surveys
  }

  async #refresh(work: BucketWork, surveys: BucketSurveys): Promise<void> {
    const { context } = this.#parts
    const startMs = context.nowMs()
    if (surveys.restsUntilMs > startMs) return
    const begin = (of: BucketWork): Walk => new Walk(this.#parts, of.number, of.appliedPolicy)
    let walk = (surveys.running = begin(work))
    await this.#complete(walk, startMs)
    const others = [...this.#conversion.buckets.values()].filter((other) => other !== work)
    if (walk.hasShared && others.length > 0 && context.nowMs() < startMs + freshMs / 4) {
      // The missing references may be in a bucket that no walk has reached since they were made.
      for (const other of others) await this.#complete(begin(other), startMs, startMs + freshMs / 2)
      walk = begin(work)
      await this.#complete(walk, startMs)
    }
    surveys.complete = walk
    const tookMs = context.nowMs() - startMs
    if (tookMs > freshMs) surveys.restsUntilMs = context.nowMs() + tookMs * restFactor
    if (walk.pendingBytes > walk.youngBytes + walk.unreadableBytes) this.#conversion.wake(work, 0)
  }

  async #complete(walk: Walk, startMs: number, untilMs = Number.POSITIVE_INFINITY): Promise<void> {
    const { context } = this.#parts
    let pausedMs = context.nowMs()
    for (const steps = walk.steps(); context.nowMs() < untilMs && (await steps.next()).done !== true;) {
      if (context.nowMs() < pausedMs + sliceMs) continue
      await (context.nowMs() < startMs + freshMs ? context.turn() : context.sleep(sliceMs))
      pausedMs = context.nowMs()
    }
  }
}
