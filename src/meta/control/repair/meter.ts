/** Repair statistics: chunks, bytes and throughput. Also logs when a repair starts and finishes. */

import { Ring } from '../../../base/ring.ts'
import type { RepairQueue } from '../../../core/repair/queue.ts'
import { repairClasses } from '../../../model/states.ts'
import { limits } from '../../../model/limits.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

type AnyQueue = Pick<RepairQueue<never, unknown>, 'count' | 'running' | 'size' | 'short'>

const windowMs = 10_000
const samplesMax = 4096
/** A lower limit on the measured time, because the first copies finish too fast to give a meaningful rate. */
const workedMinMs = 100

export class RepairMeter {
  repaired = 0
  repairedBytes = 0
  /** Recent bytes per second, excluding the idle time before. 0 until the first copy. */
  pace = 0
  readonly #context: LeaderContext
  readonly #samples = new Ring<{ atMs: number; bytes: number }>(samplesMax)
  #windowBytes = 0
  /** When copying resumed after at least 10 s idle. */
  #workingSinceMs = 0
  /** When the current repair started. Undefined while idle. */
  #sinceMs: number | undefined
  #before = { chunks: 0, bytes: 0 }

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** Mean size of the repaired chunks. */
  get meanBytes(): number {
    return this.repaired === 0 ? limits.chunkBytesDefault : this.repairedBytes / this.repaired
  }

  /** Mean size over the last 10 s, or `meanBytes` if nothing was copied. */
  get recentBytes(): number {
    this.#expire()
    return this.#samples.length === 0 ? this.meanBytes : this.#windowBytes / this.#samples.length
  }

  /** `count` copies were started. */
  started(queue: AnyQueue, count: number): void {
    this.#expire()
    if (this.#samples.length === 0 && queue.running === count) this.#workingSinceMs = this.#context.nowMs()
    if (this.#sinceMs !== undefined) return
    this.#sinceMs = this.#context.nowMs()
    this.#before = { chunks: this.repaired, bytes: this.repairedBytes }
    const counts = Object.fromEntries(repairClasses.map((name) => [name, queue.count(name)]))
    this.#context.log.info('repair started', counts)
  }

  /** A copy reached its target. */
  landed(bytes: number): void {
    this.#expire()
    if (this.#samples.full) this.#windowBytes -= this.#samples.shift()?.bytes ?? 0
    this.#samples.push({ atMs: this.#context.nowMs(), bytes })
    this.#windowBytes += bytes
    const workedMs = Math.max(workedMinMs, this.#context.nowMs() - this.#workingSinceMs)
    this.pace = (this.#windowBytes * 1000) / Math.min(workedMs, this.#spanMs)
  }

  /** A copy was committed. */
  copied(bytes: number): void {
    this.repaired++
    this.repairedBytes += bytes
    this.#context.env.metrics.count('holdfast_repair_chunks_total')
    this.#context.env.metrics.count('holdfast_repair_bytes_total', bytes)
  }

  /** Called when the queue changed. */
  settled(queue: AnyQueue): void {
    if (this.#sinceMs === undefined || queue.running > 0 || queue.size > 0 || queue.short > 0) return
    this.#context.log.info('repair finished', {
      chunks: this.repaired - this.#before.chunks,
      bytes: this.repairedBytes - this.#before.bytes,
      tookMs: Math.round(this.#context.nowMs() - this.#sinceMs),
    })
    this.#sinceMs = undefined
  }

  /** Mean rate over the last 10 s, or since copying resumed, but over at least one second. */
  bytesPerSecond(): number {
    this.#expire()
    const workedMs = Math.max(1000, this.#context.nowMs() - this.#workingSinceMs)
    return Math.round((this.#windowBytes * 1000) / Math.min(workedMs, this.#spanMs))
  }

  /** The time that the samples cover. Shorter than the window if the ring overflowed. */
  get #spanMs(): number {
    const first = this.#samples.full ? this.#samples.peek() : undefined
    return first === undefined ? windowMs : Math.max(workedMinMs, this.#context.nowMs() - first.atMs)
  }

  #expire(): void {
    const beforeMs = this.#context.nowMs() - windowMs
    for (;;) {
      const first = this.#samples.peek()
      if (first === undefined || first.atMs >= beforeMs) return
      this.#windowBytes -= first.bytes
      this.#samples.shift()
    }
  }
}
