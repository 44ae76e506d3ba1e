/**
 * Follows the source's feed for one direction of a rule, whatever its destination.
 *
 * Invariants: the cursor passes only changes that are durable at the destination or parked. The time up to which the
 * destination is complete passes no parked change.
 */

import { Backoff } from '../../base/backoff.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { Change, ChangePage } from '../../model/replication/changes.ts'
import type { FlowDirection } from '../../model/replication/jobs.ts'
import { type Scope, sleep } from '../../sdk/call/scope.ts'
import type { Site } from '../copy/types.ts'
import type { RuleRun } from '../rule/context.ts'
import { Checkpoints } from './checkpoints.ts'
import { parkedMax } from './parked.ts'

const pageChanges = 256
/** An idle flow confirms this often that it is complete. */
export const idleMs = 2_000
const reportMs = 250
const fullCheckMs = 1_000
const retryBackoff = { firstMs: 2_000, maxMs: 30_000 }

interface Position extends Omit<ChangePage, 'changes'> {
  /** The highest sequence of the writes so far, or 0. */
  readonly sequence: number
}

export async function waitForParkingSpace(rule: RuleRun, direction: FlowDirection, signal: AbortSignal): Promise<void> {
  const { env, parked, progress } = rule
  const error = `${parked.size} changes are parked, which is the limit: remove the causes that "holdfast replication status" lists`
  progress.setFlow(direction, { error })
  while (parked.size >= parkedMax) await sleep(env.clock, fullCheckMs, signal)
  progress.setFlow(direction, { error: '' })
}

export class Follower {
  readonly #rule: RuleRun
  readonly #direction: FlowDirection
  readonly #source: Site
  readonly #scope: Scope
  /** The time that the cursor stands for. Parked changes do not hold it back. */
  #passedMs = 0

  constructor(rule: RuleRun, direction: FlowDirection, source: Site, scope: Scope) {
    this.#rule = rule
    this.#direction = direction
    this.#source = source
    this.#scope = scope
  }

  /** Runs `work` until it ends or one of the loops fails. It then closes the scope, and waits for `drain`. */
  async run(work: () => Promise<void>, loops: readonly Promise<unknown>[], drain: () => Promise<void>): Promise<void> {
    const background = loops.map((loop) =>
      loop.catch((error: unknown) => this.#scope.abort(asStoreError(error, 'replicate'))),
    )
    try {
      await work()
    } catch (error) {
      throw this.#scope.signal.aborted ? this.#scope.signal.reason : error
    } finally {
      this.#scope.abort(new StoreError('CANCELLED', 'the flow has ended'))
      await Promise.allSettled([...background, drain()])
      this.#scope.close()
    }
  }

  /** `deliver` resolves when the change is queued, and calls `done` once it is delivered or parked. */
  async read(
    isLast: (page: ChangePage) => boolean,
    deliver: (change: Change, done: () => void) => Promise<void> | void,
  ): Promise<void> {
    const { store, bucket } = this.#source
    const checkpoints = new Checkpoints<Position>((position) => this.#advance(position))
    const options = { prefix: this.#rule.spec.prefix, limit: pageChanges, signal: this.#scope.signal }
    let after = this.#rule.progress.flow(this.#direction).cursor
    let sequence = 0
    for (let waitMs = 0; ; waitMs = idleMs) {
      const page = await store.changes(bucket, { ...options, after, waitMs })
      for (const change of page.changes) {
        if (change.kind === 'put' || change.kind === 'delete-marker') sequence = Math.max(sequence, change.sequence)
        const queued = deliver(change, checkpoints.begin())
        if (queued !== undefined) await queued
      }
      const { cursor, completeToMs, remaining } = page
      checkpoints.mark({ cursor, completeToMs, remaining, sequence })
      after = cursor
      if (isLast(page)) return
    }
  }

  /** Saves the progress, and returns the time up to which the destination is complete. */
  async save(): Promise<number> {
    const { progress, parked } = this.#rule
    const { completeToMs: savedMs } = progress.flow(this.#direction)
    const completeToMs = Math.min(this.#passedMs || savedMs, ...parked.all(this.#direction).map(({ timeMs }) => timeMs))
    if (completeToMs !== savedMs) progress.setFlow(this.#direction, { completeToMs })
    await progress.save()
    return completeToMs
  }

  async keepReporting(report: () => Promise<unknown>): Promise<never> {
    for (;;) {
      await report()
      await sleep(this.#rule.env.clock, reportMs, this.#scope.signal)
    }
  }

  /** The pauses grow while changes stay parked. */
  async keepRetrying(retry: () => Promise<void>): Promise<never> {
    const { env, parked } = this.#rule
    const backoff = new Backoff(retryBackoff)
    for (;;) {
      if (parked.all(this.#direction).length === 0) backoff.reset()
      await retry()
      await sleep(env.clock, backoff.next(env.entropy.unit()), this.#scope.signal)
    }
  }

  #advance({ cursor, completeToMs, remaining, sequence }: Position): void {
    const { progress } = this.#rule
    this.#passedMs = completeToMs
    if (sequence > 0) progress.pass(this.#direction, sequence)
    progress.setFlow(this.#direction, { cursor, feedChanges: remaining.changes, feedBytes: remaining.bytes })
  }
}
