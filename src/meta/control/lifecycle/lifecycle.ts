/**
 * Carries out the lifecycle rules of all buckets, one bucket at a time.
 *
 * Things expire only at midnight, so a bucket is scanned then and when its rules change. A new leader continues the
 * stored pass (passes.ts).
 * Without rules there is no scan of objects. `apply` enforces what must stay (core/meta/objects/expire.ts).
 */

import { toHex } from '../../../base/bytes.ts'
import { calendarDayMs } from '../../../core/object/expiry.ts'
import { expiryGuard } from '../../../core/meta/replica/expiry-guard.ts'
import type { Expired } from '../../../core/meta/schema/lifecycle-commands.ts'
import { StoreError } from '../../../model/errors.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import type { LifecycleRule } from '../../../model/objects/bucket-config.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { isFuture, startOf } from './dates.ts'
import { IdleUploads } from './idle-uploads.ts'
import { findExpired, type Scan, stepRecords } from './find-expired.ts'
import { type Preview, previewExpiry } from './preview.ts'
import { holdStepMs, isPostdated } from '../../../core/meta/time/hold.ts'
import type { LifecyclePass } from '../../../core/meta/work/schema.ts'
import { passFor, savePass } from './passes.ts'

/** The pause after each step of a scan leaves the node to its clients. */
const pauseMs = 5
/** `apply` reads each version that a target's rule keeps. This bounds those reads in one entry. */
const keptReadsMax = 1024
/** A bucket whose expiry waits is scanned again after this time, plus a multiple of the time that its scan took. */
const retryMinMs = 2000
const retryFactor = 20
const previewsMax = 2
/** The cursor is saved this often, so an election repeats at most this much work. */
const saveMs = 5000

export class Lifecycle {
  readonly idleUploads: IdleUploads
  readonly #context: LeaderContext
  readonly #dayMs: number
  readonly #worker: Worker
  readonly #midnight: Alarm
  /** The buckets that wait for a scan, in order. */
  readonly #waiting = new Set<string>()
  /** Those of them that need a pass even if today's has ended. */
  readonly #repeated = new Set<string>()
  readonly #owed = new Map<string, number>()
  readonly #retry: Alarm
  #retryAtMs = 0
  #wantsAll = false
  #previews = 0

  constructor(context: LeaderContext) {
    this.#context = context
    this.#dayMs = context.config.lifecycleDayMs ?? calendarDayMs
    this.#worker = new Worker(context, 'apply lifecycle rules', () => this.#scanWaiting())
    this.idleUploads = new IdleUploads(context)
    this.#midnight = new Alarm(context, () => this.start())
    this.#retry = new Alarm(context, () => {
      for (const bucket of this.#owed.keys()) this.#repeat(bucket)
    })
  }

  /** By bucket: the versions that were due at its last scan, and wait for replication. */
  get owed(): ReadonlyMap<string, number> {
    return this.#owed
  }

  /** At the start of a term, and when deletes are no longer held. */
  start(): void {
    if (this.#context.version < s3Version) return
    this.idleUploads.start()
    this.#wantsAll = true
    this.#worker.kick()
  }

  rulesSet(bucket: string): void {
    this.idleUploads.start()
    this.#repeat(bucket)
  }

  #repeat(bucket: string): void {
    if (this.#context.deletesHeld) return
    this.#waiting.add(bucket)
    this.#repeated.add(bucket)
    this.#worker.kick()
  }

  /** What `rules` would delete now. It changes nothing. `check` throws if the caller has left. */
  async preview(bucket: string, number: number, rules: readonly LifecycleRule[], check: () => void): Promise<Preview> {
    if (this.#previews >= previewsMax) {
      throw new StoreError('OVERLOADED', 'the leader is previewing other lifecycle rules: try again')
    }
    const context = this.#context
    const time = { nowMs: context.confirmedMs(), dayMs: this.#dayMs }
    const unexpired: NonNullable<Scan['unexpired']> = {
      isSuspended: context.points.bucketSettings(bucket).versioning === 'Suspended',
      current: (key) => {
        const found = context.points.version(number, key, '')
        return found?.isMarker === false ? found.object : undefined
      },
    }
    const scan = { queries: context.queries, bucketNumber: number, rules, unexpired, ...time, ...this.#dates(number) }
    this.#previews++
    try {
      return await previewExpiry(context, scan, () => this.#guard(bucket, number), check)
    } finally {
      this.#previews--
    }
  }

  async #scanWaiting(): Promise<void> {
    await this.#context.marksPending
    // `start` resumes this.
    while (!this.#context.deletesHeld) {
      if (this.#wantsAll) {
        for (const name of await this.#context.queries.bucketsWithLifecycle()) this.#waiting.add(name)
        this.#wantsAll = false
      }
      const [bucket] = this.#waiting
      if (bucket === undefined) return
      this.#waiting.delete(bucket)
      try {
        await this.#scan(bucket, this.#repeated.delete(bucket))
      } catch (error) {
        // The worker tries again, and takes the other buckets first.
        this.#waiting.add(bucket)
        throw error
      }
    }
  }

  async #scan(bucket: string, isRepeated: boolean): Promise<void> {
    const context = this.#context
    const { queries } = context
    const document = await queries.lifecycleRules(bucket)
    const record = await queries.bucket(bucket)
    if (document === undefined || record === undefined) return void this.#owed.delete(bucket)
    const [nowMs, dayMs] = [context.confirmedMs(), this.#dayMs]
    // During a hold, confirmed time advances in steps.
    const waitMs = Math.max(dayMs - (nowMs % dayMs), context.time.heldAtMs === 0 ? 0 : holdStepMs)
    this.#midnight.setEarlier(context.nowMs() + waitMs + 1)
    const rules = JSON.parse(document.json) as readonly LifecycleRule[]
    const startMs = context.nowMs()
    const scan = { queries, bucketNumber: record.number, rules, nowMs, dayMs, ...this.#dates(record.number) }
    const role = context.points.pairing(record.number)?.role ?? ''
    const today = { rulesIndex: document.index, role, midnightMs: Math.floor(nowMs / dayMs) * dayMs }
    const begun = passFor(context, bucket, today, isRepeated)
    const pass = begun.cursor === undefined ? begun : await this.#finish(bucket, scan, begun)
    if (pass === undefined) return this.#repeat(bucket)
    if (pass.midnightMs < today.midnightMs) this.#waiting.add(bucket)
    if (pass.owed === 0) return void this.#owed.delete(bucket)
    this.#owed.set(bucket, pass.owed)
    const endMs = context.nowMs()
    // An earlier leader may have done most of the pass.
    const tookMs = Math.max(endMs - startMs, (pass.records / stepRecords) * pauseMs)
    this.#retryAtMs = Math.max(this.#retryAtMs, endMs + retryMinMs + retryFactor * tookMs)
    this.#retry.set(this.#retryAtMs)
  }

  /** Undefined if the pass was interrupted. The cursor never passes a target that was not proposed. */
  async #finish(bucket: string, scan: Scan, begun: LifecyclePass): Promise<LifecyclePass | undefined> {
    const context = this.#context
    let { cursor, records, owed } = begun
    let savedMs = context.nowMs()
    const onStep: NonNullable<Scan['onStep']> = (next, count) => {
      cursor = next
      records += count
    }
    for await (const found of findExpired({ ...scan, cursor, onStep })) {
      // The time of this scan has been corrected or put in doubt since.
      if (isPostdated(scan.nowMs, context.confirmedMs())) return undefined
      const guard = this.#guard(bucket, scan.bucketNumber)
      const verdicts = found.map(guard)
      const targets = found.filter((_target, at) => verdicts[at] === 'expires')
      owed += verdicts.filter((verdict) => verdict === 'waits').length
      const size = Math.floor(keptReadsMax / Math.max(1, ...targets.map((one) => ('kept' in one ? one.kept : 0))))
      for (let at = 0; at < targets.length; at += size) {
        if (!(await this.#expire(bucket, begun.rulesIndex, targets.slice(at, at + size)))) return undefined
      }
      this.#worker.progressed()
      await context.sleep(pauseMs)
      if (context.deletesHeld || (await context.queries.lifecycleRules(bucket))?.index !== begun.rulesIndex)
        return undefined
      if (context.nowMs() - savedMs < saveMs) continue
      await savePass(context, bucket, { ...begun, cursor, records, owed })
      savedMs = context.nowMs()
    }
    const ended = { ...begun, cursor: undefined, records, owed }
    await savePass(context, bucket, ended)
    return ended
  }

  #dates(number: number): Pick<Scan, 'side' | 'isFuture' | 'startOf'> {
    const context = this.#context
    return {
      side: context.points.pairing(number)?.side,
      isFuture: (dateMs) => isFuture(context, dateMs),
      startOf: (dateMs) => startOf(context, dateMs),
    }
  }

  #guard(bucket: string, number: number): ReturnType<typeof expiryGuard> {
    const { points, env, version, appliedIncarnation: incarnation } = this.#context
    const subject = {
      state: points.records,
      cluster: { version, incarnation },
      nowMs: env.clock.wallMs(),
      bucket,
      number,
    }
    return expiryGuard(subject, points.pairing(number))
  }

  /** False if the rules have changed or deletes are held. */
  async #expire(bucket: string, rulesIndex: number, targets: readonly Expired[]): Promise<boolean> {
    const { entropy, metrics } = this.#context.env
    const commitId = toHex(entropy.bytes(16))
    const reply = await this.#context.propose({ kind: 'expire', commitId, bucket, rulesIndex, targets })
    if (!reply.ok && reply.code !== 'CONDITION_FAILED') throw new StoreError(reply.code, reply.message)
    if (!reply.ok || reply.kind !== 'removed') return false
    const expired = targets.filter((_target, at) => reply.removals[at]?.code === undefined)
    for (const { kind } of expired) metrics.count('holdfast_lifecycle_expired_total', 1, { kind })
    if (expired.length > 0) this.#context.log.info('lifecycle rules applied', { bucket, expired: expired.length })
    return true
  }
}
