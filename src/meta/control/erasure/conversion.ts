/**
 * Schedules the conversion of the buckets that have a policy. They take turns, and a walk that was interrupted resumes.
 *
 * A walk reads the versions in the bucket's queue that are due. The parked ones are read at the start of a term, and when
 * a policy or a reference changes. Below cluster version 5 there is no queue, and every walk reads the whole bucket.
 * A rest keeps the walks that read the same versions again to a small share of the leader's time.
 */

import { conversionQueueVersion } from '../../../core/meta/conversion/schema.ts'
import type { ErasurePolicy } from '../../../core/meta/stripes/schema.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import type { ErasureParts } from './parts.ts'
import { conversionOf, QueueReader } from './queue-reader.ts'
import { clusterObstacle, schemeObstacle } from './readiness.ts'
import type { Outcome, StripeMaker } from './stripe-maker.ts'
import { type Group, type Steps, Walk, type WalkParts } from './walk.ts'

/** The stripes in flight and their data, without and with active clients. The repair budget paces their transfers. */
const idleFlight = { stripes: 16, bytes: 64 * 2 ** 20 }
const busyFlight = { stripes: 4, bytes: 32 * 2 ** 20 }
const turnMs = 10_000
/** A walk pauses for as long after it has run for this long, which leaves the node to its clients. */
const sliceMs = 5
const restMinMs = 500
/** The rest after a walk, as a multiple of the time that it spent reading. */
const restFactor = 50
/** The same after a walk that sealed stripes and failed on others. Those should not wait long because a node died. */
const retryRestFactor = 2
/** How often a bucket with work checks whether its obstacle is gone. */
const obstacleMs = 500
const backoffMs = 1000
const backoffMaxMs = 60_000
/** A copy or an import may be older than its commit, so a write never waits longer than this for a walk. */
const writtenMaxMs = 600_000
/** The delay after a change elsewhere, for a bucket that skipped shared chunks. */
const sharedMs = 2000

interface Pass {
  readonly walk: Walk
  readonly steps: Steps
  /** Undefined if the walk reads the whole bucket. */
  readonly queue: QueueReader | undefined
  readMs: number
  sealed: number
  /** The group that an obstacle held back. */
  next: Group | undefined
  /** Some group was not sealed. */
  isUnfinished: boolean
  hasFailed: boolean
}

/** All times are monotonic. */
export class BucketWork {
  readonly number: number
  readonly name: string
  readonly policy: ErasurePolicy
  /** When the next walk is wanted. */
  wantedMs = 0
  /** No work begins before this. */
  restsUntilMs = 0
  /** The same two times for the parked versions. */
  readonly parked = { wantedMs: Number.POSITIVE_INFINITY, restsUntilMs: 0 }
  pass: Pass | undefined
  /** The last walk read the parked versions, so the due ones come next. */
  wasParked = false
  wasUnfinished = false
  hasShared = false
  /** Failures since the last seal, and the reason for the latest. */
  failures = 0
  trouble = ''

  constructor(number: number, name: string, policy: ErasurePolicy) {
    this.number = number
    this.name = name
    this.policy = policy
  }

  get parkedDueMs(): number {
    return Math.max(this.parked.wantedMs, this.parked.restsUntilMs)
  }

  get dueMs(): number {
    return Math.max(this.restsUntilMs, this.pass === undefined ? Math.min(this.wantedMs, this.parkedDueMs) : 0)
  }
}

export class Conversion {
  readonly buckets = new Map<number, BucketWork>()
  readonly #context: LeaderContext
  readonly #parts: ErasureParts
  readonly #walkParts: WalkParts
  readonly #maker: StripeMaker
  readonly #worker: Worker
  readonly #alarm: Alarm
  #byName = new Map<string, BucketWork>()
  #withShared: readonly BucketWork[] = []

  constructor(parts: ErasureParts, walkParts: WalkParts, maker: StripeMaker) {
    this.#context = walkParts.context
    this.#parts = parts
    this.#walkParts = walkParts
    this.#maker = maker
    this.#worker = new Worker(this.#context, 'convert to stripes', () => this.#takeTurns())
    this.#alarm = new Alarm(this.#context, () => this.#worker.kick())
  }

  /** Replaces the policies. Every bucket is walked again, because it may share chunks with one that has changed. */
  setPolicies(policies: readonly BucketWork[]): void {
    const before = new Map(this.buckets)
    this.buckets.clear()
    for (const fresh of policies) {
      const known = before.get(fresh.number)
      const { k, m, afterMs } = fresh.policy
      const isSame = known?.policy.k === k && known.policy.m === m && known.policy.afterMs === afterMs
      this.buckets.set(fresh.number, isSame ? known : fresh)
    }
    this.#byName = new Map([...this.buckets.values()].map((work) => [work.name, work]))
    this.#withShared = []
    this.#alarm.set(undefined)
    this.wakeAll()
  }

  wakeAll(): void {
    for (const work of this.buckets.values()) this.wake(work, 0)
  }

  wake(work: BucketWork, delayMs: number): void {
    const atMs = this.#context.nowMs() + delayMs
    work.wantedMs = Math.min(work.wantedMs, atMs)
    if (atMs < work.parked.wantedMs && this.#hasParked(work)) work.parked.wantedMs = atMs
    this.#alarm.setEarlier(work.dueMs)
  }

  #hasParked({ number }: BucketWork): boolean {
    return (conversionOf(this.#context, number)?.parked ?? 0) > 0
  }

  /** A version of this time has entered the bucket's queue. */
  queued(bucket: number, modifiedMs: number): void {
    const work = this.buckets.get(bucket)
    if (work === undefined) return
    const writtenMs = Math.min(this.#context.nowMs(), this.#context.fromWallMs(modifiedMs))
    work.wantedMs = Math.min(work.wantedMs, writtenMs + work.policy.afterMs + 1)
    this.#alarm.setEarlier(work.dueMs)
  }

  /** An object was written to the bucket. Only a cluster without queues needs to know. */
  written(bucket: string): void {
    const work = this.#byName.get(bucket)
    if (work === undefined || this.#context.version >= conversionQueueVersion) return
    this.wake(work, Math.min(work.policy.afterMs, writtenMaxMs))
  }

  /** An object was written or removed in any bucket, which may have been the copy that kept chunks replicated. */
  referencesChanged(): void {
    for (const work of this.#withShared)
      this.wake(work, Math.max(sharedMs, Math.min(work.policy.afterMs, writtenMaxMs)))
  }

  /** Why no stripe of the bucket can be made now. Empty if one can. */
  obstacle({ policy }: BucketWork): string {
    return clusterObstacle(this.#context, this.#parts) || schemeObstacle(this.#context, this.#parts, policy)
  }

  async #takeTurns(): Promise<void> {
    await this.#context.marksPending
    for (const work of this.buckets.values()) {
      if (work.dueMs > this.#context.nowMs()) continue
      try {
        await this.#turn(work)
      } catch (error) {
        // A generator cannot resume after an error.
        if (work.pass?.queue !== undefined) work.parked.wantedMs = 0
        work.pass = undefined
        work.wantedMs = 0
        work.restsUntilMs = this.#context.nowMs() + backoffMs
        this.#context.report('convert to stripes', error)
      }
      this.#context.check()
    }
    let dueMs = Number.POSITIVE_INFINITY
    for (const work of this.buckets.values()) dueMs = Math.min(dueMs, work.dueMs)
    this.#alarm.set(dueMs)
  }

  #begin(work: BucketWork): Pass {
    const context = this.#context
    const isParked = work.parkedDueMs <= context.nowMs() && !(work.wasParked && work.wantedMs <= context.nowMs())
    work.wasParked = isParked
    const times = isParked ? work.parked : work
    times.wantedMs = Number.POSITIVE_INFINITY
    const walk = new Walk(this.#walkParts, work.number, work.policy)
    const queue = context.version < conversionQueueVersion ? undefined : new QueueReader(context, work.number, isParked)
    const steps = queue?.steps(walk) ?? walk.steps()
    return { walk, steps, queue, readMs: 0, sealed: 0, next: undefined, isUnfinished: false, hasFailed: false }
  }

  async #turn(work: BucketWork): Promise<void> {
    const context = this.#context
    const pass = (work.pass ??= this.#begin(work))
    const endMs = context.nowMs() + turnMs
    const running = new Map<Promise<void>, Group>()
    const goesOn = (): boolean =>
      !context.ended && this.buckets.get(work.number) === work && work.restsUntilMs <= context.nowMs()
    try {
      for (;;) {
        this.#worker.progressed()
        if (!goesOn() || context.nowMs() >= endMs || pass.queue?.isFull === true) return
        if (this.#isFull([...running.values()])) await Promise.race(running.keys())
        else if (pass.next === undefined) {
          if (!(await this.#readOn(pass))) break
        } else if (this.obstacle(work) === '') {
          const group = pass.next
          const converting = this.#maker.convert(group).then((outcome) => {
            running.delete(converting)
            if (outcome.kind !== 'sealed') pass.queue?.notSealed(group.manifest)
            this.#converted(work, pass, outcome)
          })
          running.set(converting, group)
          pass.next = undefined
        } else work.restsUntilMs = context.nowMs() + obstacleMs
      }
    } finally {
      await Promise.all(running.keys())
      // What a walk decided under one policy does not hold under the next.
      if (this.buckets.get(work.number) === work) await pass.queue?.settle()
    }
    this.#finish(work, pass)
  }

  #isFull(running: readonly Group[]): boolean {
    const most = this.#parts.repair.budget.view().bytesPerSecond === 0 ? idleFlight : busyFlight
    const bytes = running.flatMap(({ data }) => data).reduce((sum, { length }) => sum + length, 0)
    return running.length >= most.stripes || bytes >= most.bytes
  }

  /** Reads up to the next group, or for one slice. False at the end of the bucket. */
  async #readOn(pass: Pass): Promise<boolean> {
    const context = this.#context
    const startMs = context.nowMs()
    for (;;) {
      const step = await pass.steps.next()
      const tookMs = context.nowMs() - startMs
      if (step.done !== true && step.value === undefined && tookMs < sliceMs && pass.queue?.isFull !== true) continue
      pass.readMs += tookMs
      if (step.done === true) return false
      pass.next = step.value
      if (step.value === undefined) await context.sleep(sliceMs)
      return true
    }
  }

  #converted(work: BucketWork, pass: Pass, outcome: Outcome): void {
    if (outcome.kind === 'sealed') {
      pass.sealed++
      work.failures = 0
      work.trouble = ''
      return
    }
    pass.isUnfinished = true
    if (!('reason' in outcome)) return
    pass.hasFailed = true
    work.trouble = outcome.reason
    // Stripes that were in flight together fail together, and count once.
    if (work.restsUntilMs > this.#context.nowMs()) return
    work.restsUntilMs = this.#context.nowMs() + Math.min(backoffMaxMs, backoffMs * 2 ** work.failures++)
  }

  #finish(work: BucketWork, { walk, queue, readMs, sealed, isUnfinished, hasFailed }: Pass): void {
    const context = this.#context
    const nowMs = context.nowMs()
    work.pass = undefined
    // The last replica of a new object may still have been on its way, so the first retry comes soon.
    const retriesSoon = isUnfinished && (sealed > 0 || (queue !== undefined && !work.wasUnfinished))
    work.wasUnfinished = isUnfinished
    const factor = retriesSoon ? retryRestFactor : restFactor
    const times = queue?.isParked === true ? work.parked : work
    const readsAgain = queue === undefined || queue.isParked || isUnfinished
    times.restsUntilMs = Math.max(times.restsUntilMs, nowMs + Math.max(restMinMs, readsAgain ? readMs * factor : 0))
    times.wantedMs = Math.min(times.wantedMs, context.fromWallMs(walk.nextDueMs) + 1)
    if (isUnfinished || queue?.isOutdated === true) times.wantedMs = nowMs
    else if (walk.unreadableBytes > 0) times.wantedMs = Math.min(times.wantedMs, nowMs + backoffMaxMs)
    // Their obstacle may have gone during the walk.
    if (queue?.hasParked === true) work.parked.wantedMs = Math.min(work.parked.wantedMs, nowMs + sharedMs)
    if (!hasFailed && (times === work || work.wantedMs > nowMs)) work.trouble = ''
    work.hasShared = queue === undefined ? walk.hasShared : this.#hasParked(work)
    this.#withShared = [...this.buckets.values()].filter(({ hasShared }) => hasShared)
    if (sealed > 0) context.log.info('stripes made', { bucket: work.name, stripes: sealed })
  }
}
