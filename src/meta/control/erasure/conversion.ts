/**
 * Schedules the conversion of the buckets that have a policy. They take turns, and a walk that was interrupted resumes.
 *
 * A walk reads the versions in the bucket's queue that are due. The parked ones are read at the start of a term, and when
 * a policy or a reference changes. Below cluster version 5 there is no queue, and every walk reads the whole bucket.
 * A rest keeps the walks that read the same versions again to a small share of the leader's time.
 * While space is short, every object is due, and writers wait for the conversion.
 */

import { conversionQueueVersion } from '../../../core/meta/conversion/schema.ts'
import { awaitedChunks } from '../refill/status.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import type { BucketWork, Pass } from './bucket-work.ts'
import type { ErasureParts } from './parts.ts'
import { conversionOf, QueueReader } from './queue-reader.ts'
import { clusterObstacle, isPressed, schemeObstacle } from './readiness.ts'
import type { Outcome, StripeMaker } from './stripe-maker.ts'
import { type Group, Walk, type WalkParts } from './walk.ts'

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
const earlyBackoffMaxMs = 2000
/** Whether a group finds room depends on the disks of its replicas, so a walk rests only after this many in a row. */
const unplacedMax = 64
/** The replicas that a seal gave up show as free space within this time. */
const freeingMs = 5000
/** Writers wait this long for a seal. */
const stalledMs = 15_000
/** A copy or an import may be older than its commit, so a write never waits longer than this for a walk. */
const writtenMaxMs = 600_000
/** The delay after a change elsewhere, for a bucket that skipped shared chunks. */
const sharedMs = 2000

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
  /** The chunks that a restore awaited at the last call of `hurry`. */
  #awaited = 0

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
    this.#noteWoken(work)
    work.wantedMs = Math.min(work.wantedMs, writtenMs + work.appliedPolicy.afterMs + 1)
    this.#alarm.setEarlier(work.dueMs)
  }

  /** An object was written to the bucket. Only a cluster without queues needs to know. */
  written(bucket: string): void {
    const work = this.#byName.get(bucket)
    if (work === undefined || this.#context.version >= conversionQueueVersion) return
    this.#noteWoken(work)
    this.wake(work, Math.min(work.appliedPolicy.afterMs, writtenMaxMs))
  }

  #noteWoken(work: BucketWork): void {
    const nowMs = this.#context.nowMs()
    if (!work.hasWorkBy(nowMs)) work.wokenMs = nowMs
  }

  isPressed({ policy }: BucketWork): boolean {
    return isPressed(this.#parts.topology, policy)
  }

  /** Call it while a disk is short of space. True if a writer that waits can expect conversion to free some. */
  hurry(): boolean {
    const nowMs = this.#context.nowMs()
    const awaited = awaitedChunks(this.#context)
    const hasRefilled = awaited !== this.#awaited
    this.#awaited = awaited
    let isFreeing = false
    for (const work of this.buckets.values()) {
      if (!this.isPressed(work)) continue
      if (!work.isEarly || hasRefilled) {
        if (!work.isEarly) work.restsUntilMs = work.parked.restsUntilMs = 0
        work.isEarly = true
        work.wokenMs = nowMs
        this.wake(work, 0)
      }
      const isTrying = work.hasWorkBy(nowMs + restMinMs) && nowMs - Math.max(work.sealedMs, work.wokenMs) < stalledMs
      isFreeing ||= nowMs - work.sealedMs < freeingMs || (isTrying && this.obstacle(work) === '')
    }
    return isFreeing
  }

  /** An object was written or removed in any bucket, which may have been the copy that kept chunks replicated. */
  referencesChanged(): void {
    for (const work of this.#withShared)
      this.wake(work, Math.max(sharedMs, Math.min(work.policy.afterMs, writtenMaxMs)))
  }

  /** Why no stripe of the bucket can be made now. Empty if one can. */
  obstacle({ policy, isEarly }: BucketWork): string {
    return clusterObstacle(this.#context, this.#parts, isEarly) || schemeObstacle(this.#context, this.#parts, policy)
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
    work.isEarly &&= this.isPressed(work)
    const walk = new Walk(this.#walkParts, work.number, work.appliedPolicy)
    const queue = context.version < conversionQueueVersion ? undefined : new QueueReader(context, work.number, isParked)
    const steps = queue?.steps(walk) ?? walk.steps()
    const counts = { readMs: 0, sealed: 0, unplaced: 0 }
    return { walk, steps, queue, ...counts, next: undefined, isUnfinished: false, hasFailed: false }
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
          if (pass.next !== undefined) work.behindSinceMs ??= context.nowMs()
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
      pass.unplaced = 0
      work.sealedMs = this.#context.nowMs()
      work.failures = 0
      work.trouble = ''
      return
    }
    pass.isUnfinished = true
    if (!('reason' in outcome)) return
    pass.hasFailed = true
    work.trouble = outcome.reason
    if (outcome.kind === 'failed' || ++pass.unplaced % unplacedMax === 0) this.#backOff(work)
  }

  #backOff(work: BucketWork): void {
    const nowMs = this.#context.nowMs()
    // Stripes that were in flight together fail together, and count once.
    if (work.restsUntilMs > nowMs) return
    const mostMs = work.isEarly ? earlyBackoffMaxMs : backoffMaxMs
    work.restsUntilMs = nowMs + Math.min(mostMs, backoffMs * 2 ** work.failures++)
  }

  #finish(work: BucketWork, { walk, queue, readMs, sealed, unplaced, isUnfinished, hasFailed }: Pass): void {
    const context = this.#context
    const nowMs = context.nowMs()
    work.pass = undefined
    if (sealed === 0 && unplaced > 0) this.#backOff(work)
    if (!isUnfinished && (queue?.isParked !== true || !work.hasWorkBy(nowMs))) work.behindSinceMs = undefined
    // The last replica of a new object may still have been on its way, so the first retry comes soon.
    const retriesSoon = isUnfinished && (sealed > 0 || (queue !== undefined && !work.wasUnfinished))
    work.wasUnfinished = isUnfinished
    const factor = retriesSoon || (work.isEarly && sealed > 0) ? retryRestFactor : restFactor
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
