/**
 * Estimates `DiskView.undoBytes`. It samples the queues at equal steps of their bytes, so it finds one large object among
 * a million small ones, and its cost does not follow their number. With few entries, it reads them all.
 */

import { Coalescer } from '../../../base/async/coalescer.ts'
import { entryAt, keptOf } from '../../../core/meta/undo/read.ts'
import { offsetModulus, type QueueRecord } from '../../../core/meta/undo/schema.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type Footprint, footprintOf } from '../space/footprint.ts'
import type { UndoQueues } from './queues.ts'

const samples = { min: 128, perDisk: 16, max: 4096 } as const
/** The estimate is repeated when removals of this share of it have come or gone. */
const changedShare = 1 / 200
/** Repair moves kept chunks without a change of the queues. */
const staleMs = 60_000
const sliceMs = 5

/** A position in a queue, and the bytes of all entries before it. */
type Bound = readonly [position: number, bytes: number]

/** The bytes of the entries from `offset` to the end of the queue. */
export function bytesFrom({ endOffset }: QueueRecord, offset: number = endOffset): number {
  return (endOffset - offset + offsetModulus) % offsetModulus
}

/** The entries that hold a multiple of `step`, each with the number of like ones that it stands for. Step 0 gives all. */
function* sampled(
  from: Bound,
  to: Bound,
  step: number,
  bytesAt: (position: number) => number,
): Generator<[position: number, weight: number]> {
  const size = to[1] - from[1]
  const share = step === 0 ? size : step * (Math.round(to[1] / step) - Math.round(from[1] / step))
  if (share <= 0) return
  if (to[0] - from[0] <= 1) return yield [from[0], size >= step ? 1 : share / size]
  const position = Math.floor((from[0] + to[0]) / 2)
  const middle: Bound = [position, Math.max(from[1], Math.min(to[1], bytesAt(position)))]
  yield* sampled(from, middle, step, bytesAt)
  yield* sampled(middle, to, step, bytesAt)
}

export class KeptBytes {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #queues: UndoQueues
  readonly #runs = new Coalescer(() => this.#refresh())
  #changedBytes = Number.POSITIVE_INFINITY
  #last = { atMs: 0, index: 0, bytes: 0 }

  constructor(context: LeaderContext, topology: Topology, queues: UndoQueues) {
    this.#context = context
    this.#topology = topology
    this.#queues = queues
  }

  changed(bytes: number): void {
    this.#changedBytes += bytes
  }

  refresh(): Promise<void> {
    return this.#runs.run()
  }

  async #refresh(): Promise<void> {
    const context = this.#context
    const [changedBytes, index] = [this.#changedBytes, context.appliedIndex]
    const isStale = context.nowMs() > this.#last.atMs + staleMs && index !== this.#last.index
    if (!isStale && changedBytes <= changedShare * this.#last.bytes) return
    this.#changedBytes = 0
    const byDisk = await this.#estimate()
    for (const disk of this.#topology.disks.values()) disk.undoBytes = Math.round(byDisk.get(disk.number) ?? 0)
    this.#last = { atMs: context.nowMs(), index, bytes: [...byDisk.values()].reduce((sum, bytes) => sum + bytes, 0) }
  }

  async #estimate(): Promise<Footprint> {
    const context = this.#context
    const { points } = context
    const offsetAt = (bucket: number, at: number): number | undefined => entryAt(points.records, bucket, at)?.offset
    const queues = [...(await this.#queues.read())]
      .filter(([, { objects }]) => objects > 0)
      .map(([bucket, queue]) => ({ bucket, queue, span: bytesFrom(queue, offsetAt(bucket, queue.first)) }))
    const count = Math.min(samples.max, Math.max(samples.min, samples.perDisk * this.#topology.disks.size))
    const isExact = queues.reduce((sum, { queue }) => sum + queue.end - queue.first, 0) <= 2 * count
    const step = isExact ? 0 : queues.reduce((sum, { span }) => sum + span, 0) / count
    const byDisk: Footprint = new Map()
    let [total, sliceEndMs] = [0, context.nowMs() + sliceMs]
    for (const { bucket, queue, span } of queues) {
      const [from, to] = [total, (total += span)]
      const bytesAt = (position: number): number => {
        const offset = offsetAt(bucket, position)
        return offset === undefined ? from : to - bytesFrom(queue, offset)
      }
      for (const [position, weight] of sampled([queue.first, from], [queue.end, to], step, bytesAt)) {
        this.#add(byDisk, bucket, position, weight)
        if (context.nowMs() < sliceEndMs) continue
        await context.turn()
        sliceEndMs = context.nowMs() + sliceMs
      }
    }
    return byDisk
  }

  #add(byDisk: Footprint, bucket: number, position: number, weight: number): void {
    const { points } = this.#context
    const manifest = keptOf(points.records, bucket, entryAt(points.records, bucket, position))?.object.manifest
    const record = manifest === undefined ? undefined : points.manifest(manifest)
    if (manifest === undefined || record?.state !== 'kept') return
    for (const [disk, bytes] of footprintOf(points, { manifest, sinceMs: record.trashedMs, nextPage: 0 })) {
      byDisk.set(disk, (byDisk.get(disk) ?? 0) + (weight * bytes) / (record.kept ?? 1))
    }
  }
}
