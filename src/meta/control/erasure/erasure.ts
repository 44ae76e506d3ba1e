/**
 * The leader's erasure coding controller: converts buckets that have a policy, and reverts those that lost theirs.
 *
 * Only the conversion queue outlasts a term. Without a policy or a stripe it sets no timer and sends nothing.
 */

import type { Reply } from '../../../core/meta/schema/commands.ts'
import { bucketErasureRecord, erasureKeys } from '../../../core/meta/stripes/schema.ts'
import type { ErasureSurvey } from '../../../model/erasure/progress.ts'
import { erasureVersion } from '../../../model/erasure/scheme.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { Coalescer } from '../../../base/async/coalescer.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { erasureTotals } from '../status/erasure-totals.ts'
import { backlogFindings } from '../space/conversion-backlog.ts'
import { BucketWork } from './bucket-work.ts'
import { Conversion } from './conversion.ts'
import { FirstWalk } from './first-walk.ts'
import type { ErasureParts } from './parts.ts'
import { SharedManifests } from './shared-manifests.ts'
import { StripeMaker } from './stripe-maker.ts'
import { Surveys } from './surveys.ts'
import { Unsealing } from './unsealing.ts'
import { SettledManifests } from './walk.ts'

/** Each stripe that returns to replicas restarts the walk of a bucket with a policy, and they return in batches. */
const afterDropMs = 2000

export class Erasure {
  /** The numbers of all buckets that have a policy or a stripe. One whose last stripe has ended may still be listed. */
  buckets: readonly number[] = []
  readonly #context: LeaderContext
  readonly #settled = new SettledManifests()
  readonly #maker: StripeMaker
  readonly #conversion: Conversion
  readonly #surveys: Surveys
  readonly #firstWalk: FirstWalk
  readonly #unsealing: Unsealing
  readonly #loads = new Coalescer(() => this.#load())
  /** Resolves when the policies in memory are those that were applied last. */
  #loading: Promise<void> | undefined
  #isStarted = false

  constructor(context: LeaderContext, parts: ErasureParts) {
    this.#context = context
    const shared = new SharedManifests(context, (bucket) => this.#conversion.buckets.has(bucket))
    const walkParts = { context, topology: parts.topology, shared, settled: this.#settled }
    this.#maker = new StripeMaker(context, parts)
    this.#conversion = new Conversion(parts, walkParts, this.#maker)
    this.#firstWalk = new FirstWalk(context, () => [...this.#conversion.buckets.keys()])
    this.#surveys = new Surveys(walkParts, this.#conversion)
    this.#unsealing = new Unsealing(context, parts, () => {
      this.#settled.clear()
      this.#conversion.wakeAll()
      this.#firstWalk.postpone(afterDropMs)
    })
  }

  /** Called once the other controllers know the cluster. */
  start(): void {
    this.#isStarted = true
    if (this.#context.version >= erasureVersion) this.policiesChanged()
  }

  policiesChanged(): void {
    // If the task does not run, the next survey reads the policies itself.
    this.#loading = undefined
    this.#context.run('read the erasure coding policies', () => (this.#loading = this.#loads.run()))
  }

  /** An upgrade gives the policies their queues. */
  clusterChanged(): void {
    if (this.#isStarted && this.#conversion.buckets.size > 0) this.#firstWalk.wake()
  }

  queued(bucket: number, modifiedMs: number): void {
    this.#conversion.queued(bucket, modifiedMs)
  }

  /** Call it while a disk is short of space. True if conversion is about to free some. */
  hurry(): boolean {
    return this.#isStarted && this.#conversion.hurry()
  }

  get waitsForSpace(): boolean {
    const conversion = this.#conversion
    return [...conversion.buckets.values()].some(
      (work) => work.behindSinceMs !== undefined && conversion.isPressed(work),
    )
  }

  findings(): { codes: HealthFinding[]; notices: HealthFinding[] } {
    return backlogFindings(this.#conversion, this.#context.nowMs())
  }

  /** Repair has met a stripe that depends on one machine. */
  foundUnsafe(): void {
    this.#unsealing.foundUnsafe()
  }

  /** Called for every applied command, so it does little without a policy. */
  applied(reply: Reply): void {
    if (this.#conversion.buckets.size === 0 || !reply.ok) return
    if (reply.kind !== 'committed' && reply.kind !== 'removed') return
    this.#conversion.referencesChanged()
    if (reply.kind === 'removed') return
    for (const { bucket, removed } of reply.objects) if (!removed) this.#conversion.written(bucket)
  }

  /** The disk that gets a further copy of the chunk for its stripe. That replica is neither a stray nor surplus. */
  copyTarget(chunk: ChunkId): DiskNumber | undefined {
    return this.#maker.copyTarget(chunk)
  }

  /** The data of a bucket with a policy that stays replicated. A lower bound, which never waits for a walk. */
  skippedBytes(bucket: number): number {
    const work = this.#conversion.buckets.get(bucket)
    return work === undefined ? 0 : this.#surveys.skippedBytes(work)
  }

  /** What is left to convert in the bucket. */
  async survey(bucket: number): Promise<ErasureSurvey> {
    const context = this.#context
    await (this.#loading ??= this.#loads.run())
    const work = this.#conversion.buckets.get(bucket)
    // Read before the walk, so that a stripe that is dropped meanwhile is not missed.
    const record = context.points.records.get(erasureKeys.bucket(bucket), bucketErasureRecord)
    if (work === undefined) {
      const blocked = record === undefined ? '' : this.#unsealing.obstacle(bucket)
      const surveyedMs = context.env.clock.wallMs()
      return { pendingBytes: 0, youngBytes: 0, skipped: [], surveyedMs, isComplete: true, blocked }
    }
    const survey = await this.#surveys.survey(work)
    const returning = record?.unsealingBytes ?? 0
    if (returning === 0) return survey
    const blocked = survey.blocked || this.#unsealing.obstacle(bucket)
    return { ...survey, pendingBytes: survey.pendingBytes + returning, blocked }
  }

  /** The gauges of the saving. None without a bucket, so a leader that is still loading reports no false 0. */
  samples(): Sample[] {
    if (this.buckets.length === 0) return []
    const { records } = this.#context.points
    const found = this.buckets.flatMap((bucket) => records.get(erasureKeys.bucket(bucket), bucketErasureRecord) ?? [])
    const { codedBytes, savedBytes } = erasureTotals(found)
    return [
      { name: 'holdfast_erasure_coded_bytes', value: codedBytes },
      { name: 'holdfast_erasure_saved_bytes', value: savedBytes },
    ]
  }

  async #load(): Promise<void> {
    const buckets = await this.#context.queries.erasureBuckets()
    this.buckets = buckets.map(({ bucket }) => bucket)
    this.#settled.clear()
    this.#conversion.setPolicies(
      buckets.flatMap(({ bucket, record }) =>
        record.policy.map((policy) => new BucketWork(bucket, record.name, policy)),
      ),
    )
    if (this.#isStarted) this.#firstWalk.wake()
    if (this.#isStarted && buckets.length > 0) this.#unsealing.wake()
  }
}
