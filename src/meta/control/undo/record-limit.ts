/**
 * Chooses the kept versions to forget when the metadata has too many (docs/RULES.md, undo rule 4). A queue yields only
 * from its oldest end, so each choice is a number of entries of a bucket.
 */

import { sizeOf } from '../../../core/meta/mass-delete/bursts.ts'
import { isOpenAt } from '../../../core/meta/mass-delete/judge.ts'
import { type MassDelete, massDeleteKeys, massDeleteRecord } from '../../../core/meta/mass-delete/schema.ts'
import { dayMs } from '../../../core/meta/undo/queue.ts'
import { entryAt, keptOf } from '../../../core/meta/undo/read.ts'
import { type QueueRecord, undoBatchMax } from '../../../core/meta/undo/schema.ts'
import { churnOf, type Life, peakOf, takeFromLargest } from '../../../core/space/undo-records.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { UndoQueues } from './queues.ts'
import { reportTimeMs } from './reach.ts'

const churnSamples = 64
const lifeSamples = 4
const bucketsPerTurn = 16
/** A bucket with less than this share of the spare records is no cause. */
const causeShare = 1 / 100

interface Holder {
  readonly bucket: number
  readonly queue: QueueRecord
  /** The entries from this position on go last. It is the end of the queue without an open mass delete. */
  readonly named: number
}

/** Those that existed for the shortest time come first, because a user misses them least. */
function byLife([, a]: readonly [number, QueueRecord], [, b]: readonly [number, QueueRecord]): number {
  return a.removedMs - a.createdMs - (b.removedMs - b.createdMs)
}

export class RecordLimit {
  readonly #context: LeaderContext
  readonly #queues: UndoQueues
  readonly #progressed: () => void
  #reads = 0

  constructor(context: LeaderContext, queues: UndoQueues, progressed: () => void) {
    this.#context = context
    this.#queues = queues
    this.#progressed = progressed
  }

  /** The removed buckets beyond `limit`. */
  async surplusBuckets(limit: number): Promise<number[]> {
    const removed = [...(await this.#queues.read())].filter(([, { removedMs }]) => removedMs !== 0)
    if (removed.length <= limit) return []
    const [others, named]: [number[], number[]] = [[], []]
    for (const [bucket, queue] of removed.sort(byLife)) {
      ;(this.#findingOf(bucket, queue) === undefined ? others : named).push(bucket)
      await this.#pause()
    }
    return [...others, ...named].slice(0, removed.length - limit)
  }

  /** Forgets `excess` entries, unless deletes are held. `spare` is the limit beyond the peak of the live versions. */
  async forget(excess: number, spare: number): Promise<void> {
    const holders = await this.#holders(spare)
    let left = excess
    /** Forgets up to `count` entries below the position `end`. */
    const take = async (bucket: number, end: number, count = left): Promise<number> => {
      const first = (await this.#queues.read()).get(bucket)?.first ?? end
      const taken = Math.max(0, Math.min(count, left, end - first))
      for (let at = first; at < first + taken; at += undoBatchMax) {
        this.#progressed()
        const position = Math.min(at + undoBatchMax, first + taken) - 1
        if (!(await this.#queues.forget([{ bucket, position }], 'metadata'))) return (left = 0)
      }
      left -= taken
      return taken
    }
    const causes = await this.#causes(holders, causeShare * spare)
    const shares = takeFromLargest(
      causes.map(({ churn }) => churn),
      left,
      Math.floor(causeShare * spare),
    )
    for (const [at, { members }] of causes.entries()) {
      let share = shares[at] ?? 0
      for (const { bucket, named } of members) if (share > 0) share -= await take(bucket, named, share)
    }
    if (left > 0) left -= await this.#forgetOld(holders, left)
    if (left <= 0) return
    const rest = await this.#byLifeOfVersions(holders)
    for (const { bucket, named } of rest) await take(bucket, named)
    for (const { bucket, queue } of rest) await take(bucket, queue.end)
  }

  async #pause(): Promise<void> {
    if (++this.#reads % bucketsPerTurn !== 0) return
    this.#progressed()
    await this.#context.turn()
  }

  #findingOf(bucket: number, { name }: QueueRecord): MassDelete | undefined {
    const context = this.#context
    const finding = context.points.records.get(massDeleteKeys.of(name), massDeleteRecord)?.finding
    return finding?.burst.bucketNumber === bucket && isOpenAt(finding, reportTimeMs(context)) ? finding : undefined
  }

  /** The position of the first entry that was removed at `timeMs` or later. */
  #positionAt(bucket: number, { first, end }: QueueRecord, timeMs: number): number {
    let [low, high] = [first, end]
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      if ((entryAt(this.#context.points.records, bucket, middle)?.removedMs ?? 0) < timeMs) low = middle + 1
      else high = middle
    }
    return low
  }

  async #holders(spare: number): Promise<Holder[]> {
    const holders: Holder[] = []
    for (const [bucket, queue] of [...(await this.#queues.read())].filter(([, { first, end }]) => first < end)) {
      const finding = this.#findingOf(bucket, queue)
      const start = finding === undefined ? queue.end : this.#positionAt(bucket, queue, finding.startMs)
      // A client must not shield its churn behind a mass delete of its own.
      const later = queue.end - start - (finding === undefined ? 0 : sizeOf(finding.burst))
      const isCause = later > spare / 2 && this.#churn(bucket, { first: start, end: queue.end }) > spare / 2
      holders.push({ bucket, queue, named: isCause ? queue.end : start })
      await this.#pause()
    }
    return holders
  }

  #samples(bucket: number, { first, end }: Pick<QueueRecord, 'first' | 'end'>, limit: number): Life[] {
    const { records } = this.#context.points
    const count = Math.min(limit, end - first)
    return Array.from({ length: count }, (_, at) => {
      const position = first + Math.floor(((at + 0.5) * (end - first)) / count)
      const kept = keptOf(records, bucket, entryAt(records, bucket, position))
      return { fromMs: kept?.object.modifiedMs ?? 0, toMs: kept?.removedMs ?? 0, weight: 1 }
    })
  }

  #churn(bucket: number, range: Pick<QueueRecord, 'first' | 'end'>): number {
    return churnOf(range.end - range.first, this.#samples(bucket, range, churnSamples))
  }

  /** Removed buckets that followed each other count as one, because a client can make any number of them. */
  async #causes(holders: readonly Holder[], floor: number): Promise<{ churn: number; members: Holder[] }[]> {
    const lifeOf = ({ queue: { createdMs, removedMs, first, end } }: Holder): Life => ({
      fromMs: createdMs,
      toMs: removedMs,
      weight: end - first,
    })
    const { atMs } = peakOf(holders.map(lifeOf))
    const series = { churn: 0, members: [] as Holder[] }
    const causes = [series]
    for (const holder of holders) {
      const { fromMs, toMs, weight } = lifeOf(holder)
      if (toMs !== 0 && !(fromMs <= atMs && atMs < toMs)) {
        series.churn += weight
        series.members.push(holder)
      } else if (weight > floor) {
        causes.push({ churn: this.#churn(holder.bucket, holder.queue), members: [holder] })
        await this.#pause()
      }
    }
    series.members.sort((a, b) => byLife([a.bucket, a.queue], [b.bucket, b.queue]))
    return causes
  }

  /** Forgets what is older than a day, oldest first. Returns the number. */
  async #forgetOld(holders: readonly Holder[], count: number): Promise<number> {
    const named = new Map(holders.map((holder) => [holder.bucket, holder.named]))
    const beforeMs = reportTimeMs(this.#context) - dayMs
    for (let done = 0; done < count;) {
      this.#progressed()
      const old = (await this.#queues.oldest(Math.min(count - done, undoBatchMax))).filter(
        ({ bucket, position, entry }) => (entry?.removedMs ?? 0) < beforeMs && position < (named.get(bucket) ?? 0),
      )
      if (old.length === 0) return done
      if (!(await this.#queues.forget(old, 'metadata'))) break
      done += old.length
    }
    return count
  }

  /** First the buckets whose versions existed for the shortest time. */
  async #byLifeOfVersions(holders: readonly Holder[]): Promise<Holder[]> {
    const lives: { holder: Holder; ms: number }[] = []
    for (const holder of holders) {
      const samples = this.#samples(holder.bucket, holder.queue, lifeSamples)
      lives.push({ holder, ms: Math.max(...samples.map(({ fromMs, toMs }) => toMs - fromMs)) })
      await this.#pause()
    }
    return lives.sort((a, b) => a.ms - b.ms).map(({ holder }) => holder)
  }
}
