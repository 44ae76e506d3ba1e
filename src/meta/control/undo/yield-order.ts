/** Decides which kept versions are forgotten first when space is needed (docs/RULES.md, undo rule 3). */

import { isOpenAt } from '../../../core/meta/mass-delete/judge.ts'
import { massDeleteKeys, massDeleteRecord } from '../../../core/meta/mass-delete/schema.ts'
import { dayMs } from '../../../core/meta/undo/queue.ts'
import { expiryMs } from '../../../core/meta/undo/read.ts'
import type { QueueRecord } from '../../../core/meta/undo/schema.ts'
import { type BucketBytes, causeOfPressure } from '../../../core/space/undo-debt.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

/** Whether the version that a bucket removed at this time may go. */
export type Admits = (bucket: number, removedMs: number) => boolean

type Queues = ReadonlyMap<number, QueueRecord>

export class YieldOrder {
  readonly #context: LeaderContext
  /** What each bucket held when the disks became short of space. */
  #before: { readonly atMs: number; readonly buckets: Map<number, BucketBytes> } | undefined

  constructor(context: LeaderContext) {
    this.#context = context
  }

  get #recentMs(): number {
    return this.#context.config.recentUndoMs ?? dayMs
  }

  /** Data that was removed before this wall time is not recent. */
  get recentFromMs(): number {
    return this.#context.confirmedMs() - this.#recentMs
  }

  isOld(dateMs: number): boolean {
    const context = this.#context
    return expiryMs(context.time, dateMs, this.#recentMs, context.env.clock.wallMs()) <= context.confirmedMs()
  }

  /** Call it on writes to a filled filesystem, so that their buckets are known when space runs out. */
  watch(queues: Queues, isShort: boolean): void {
    if (!isShort) this.#before = undefined
    else this.#before ??= { atMs: this.#context.env.clock.wallMs(), buckets: new Map() }
    const before = this.#before
    if (before === undefined) return
    for (const bucket of before.buckets.keys()) if (!queues.has(bucket)) before.buckets.delete(bucket)
    for (const [bucket, queue] of queues) {
      if (before.buckets.has(bucket)) continue
      before.buckets.set(bucket, queue.createdMs > before.atMs ? { live: 0, kept: 0 } : this.#bytesOf(bucket, queue))
    }
  }

  /** The groups of versions, first to last. Each is used up before the next. */
  groups(queues: Queues, takesRecent: boolean): Admits[] {
    const context = this.#context
    const nowMs = context.env.clock.wallMs()
    const namedFrom = new Map<number, number>()
    const isNamed: Admits = (bucket, removedMs) => {
      if (!namedFrom.has(bucket)) namedFrom.set(bucket, this.#namedFromMs(bucket, queues.get(bucket), nowMs))
      return removedMs >= (namedFrom.get(bucket) ?? 0)
    }
    const isOld: Admits = (bucket, removedMs) => this.isOld(removedMs) && !isNamed(bucket, removedMs)
    if (!takesRecent) return [isOld]
    const cause = this.#cause(queues)
    const isOfCause: Admits = (bucket, removedMs) =>
      bucket === cause?.bucket && (cause.isRepeated || !isNamed(bucket, removedMs))
    return [isOld, isOfCause, (bucket, removedMs) => !isNamed(bucket, removedMs), () => true]
  }

  #cause(queues: Queues): ReturnType<typeof causeOfPressure> {
    const grown = [...queues].flatMap(([bucket, queue]) => {
      const before = this.#before?.buckets.get(bucket)
      return before === undefined || queue.bytes <= before.kept
        ? []
        : { bucket, before, now: this.#bytesOf(bucket, queue) }
    })
    return causeOfPressure(grown)
  }

  #bytesOf(bucket: number, { name, bytes }: QueueRecord): BucketBytes {
    const record = this.#context.points.bucket(name)
    return { live: record?.number === bucket ? record.bytes : 0, kept: bytes }
  }

  /** The start of the bucket's open `MASS_DELETE`. Infinite without one. */
  #namedFromMs(bucket: number, queue: QueueRecord | undefined, nowMs: number): number {
    const finding = queue && this.#context.points.records.get(massDeleteKeys.of(queue.name), massDeleteRecord)?.finding
    const isOpen = finding !== undefined && isOpenAt(finding, nowMs, this.#recentMs)
    return isOpen && finding.burst.bucketNumber === bucket ? finding.startMs : Number.POSITIVE_INFINITY
  }
}
