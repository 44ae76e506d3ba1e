/**
 * One pass over the due or the parked versions of a bucket's conversion queue.
 *
 * Invariant: a version leaves the queue only after all its groups were sealed, so an election loses no work.
 */

import {
  conversionBatchMax,
  conversionKeys,
  type ConversionRecord,
  conversionRecord,
  type QueuedVersion,
} from '../../../core/meta/conversion/schema.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { stepRecords } from './object-chunks.ts'
import type { Steps, Walk } from './walk.ts'

export function conversionOf({ points }: Pick<LeaderContext, 'points'>, bucket: number): ConversionRecord | undefined {
  return points.records.get(conversionKeys.bucket(bucket), conversionRecord)
}

export class QueueReader {
  readonly isParked: boolean
  /** True if this pass has parked a version. */
  hasParked = false
  readonly #context: LeaderContext
  readonly #bucket: number
  readonly #epoch: number
  #done: QueuedVersion[] = []
  #parked: QueuedVersion[] = []
  /** The manifests with a group that was not sealed. */
  readonly #unfinished = new Set<string>()

  constructor(context: LeaderContext, bucket: number, isParked: boolean) {
    this.#context = context
    this.#bucket = bucket
    this.isParked = isParked
    this.#epoch = conversionOf(context, bucket)?.epoch ?? 0
  }

  /** True if `settle` must come before the next step. */
  get isFull(): boolean {
    return this.#done.length + this.#parked.length >= conversionBatchMax
  }

  /** True if the queue was restarted since the pass began. */
  get isOutdated(): boolean {
    return (conversionOf(this.#context, this.#bucket)?.epoch ?? 0) !== this.#epoch
  }

  /** Ends at the first version that is too young. */
  async *steps(walk: Walk): Steps {
    const { queries, points } = this.#context
    let last: QueuedVersion | undefined
    do {
      const page = await queries.queuedVersions(this.#bucket, this.isParked, last, stepRecords)
      for (const version of page) {
        if (this.isOutdated || !walk.isDue(version.modifiedMs)) return
        const { key, versionId, manifest } = version
        const object = points.version(this.#bucket, key, versionId)?.object
        if (object?.manifest !== manifest || (yield* walk.stepsOf({ key, object }))) this.#done.push(version)
        else if (!this.isParked) this.#parked.push(version)
        yield undefined
      }
      last = page[stepRecords - 1]
    } while (last !== undefined)
  }

  notSealed(manifest: string): void {
    this.#unfinished.add(manifest)
  }

  /** Stores what became of the versions that were read. No group may be in flight. */
  async settle(): Promise<void> {
    const isFinished = ({ manifest }: QueuedVersion): boolean => !this.#unfinished.has(manifest)
    const [done, parked] = [this.#done.filter(isFinished), this.#parked.filter(isFinished)]
    for (const { manifest } of [...this.#done, ...this.#parked]) this.#unfinished.delete(manifest)
    this.#done = []
    this.#parked = []
    if (done.length + parked.length === 0) return
    this.hasParked ||= parked.length > 0
    await this.#context.propose({ kind: 'settleConversion', bucket: this.#bucket, epoch: this.#epoch, done, parked })
  }
}
