/**
 * What repair has done, for `status` and for the timeline: chunks, bytes, the rate of the last 10 s, how fast it is while it works,
 * and one log event when repair starts and one when everything that was found is whole again.
 */

import { Ring } from '../../../base/ring.ts'
import type { RepairQueue } from '../../../core/repair/queue.ts'
import { repairClasses } from '../../../model/states.ts'
import { limits } from '../../../model/limits.ts'
import type { Term } from '../runtime/leader-context.ts'

type AnyQueue = Pick<RepairQueue<never, unknown>, 'count' | 'running' | 'size'>

const windowMs = 10_000
const samplesMax = 4096
/** The first copies are done after less, and that says little. */
const workedMinMs = 100

export class RepairMeter {
  repaired = 0
  repairedBytes = 0
  /** Bytes per second of the last copies, without the time before them in which there were none; 0: nothing was copied yet. */
  pace = 0
  readonly #term: Term
  readonly #samples = new Ring<{ atMs: number; bytes: number }>(samplesMax)
  #windowBytes = 0
  /** When copies began after 10 s without any. */
  #workingSinceMs = 0
  /** When the running repair started; undefined while there is nothing to do. */
  #sinceMs: number | undefined
  #before = { chunks: 0, bytes: 0 }

  constructor(term: Term) {
    this.#term = term
  }

  /** Of a chunk, as far as is known. */
  get meanBytes(): number {
    return this.repaired === 0 ? limits.chunkBytesDefault : this.repairedBytes / this.repaired
  }

  /** The same of the last 10 s, where there were any. */
  get recentBytes(): number {
    this.#expire()
    return this.#samples.length === 0 ? this.meanBytes : this.#windowBytes / this.#samples.length
  }

  /** `count` copies were started. */
  started(queue: AnyQueue, count: number): void {
    this.#expire()
    if (this.#samples.length === 0 && queue.running === count) this.#workingSinceMs = this.#term.nowMs()
    if (this.#sinceMs !== undefined) return
    this.#sinceMs = this.#term.nowMs()
    this.#before = { chunks: this.repaired, bytes: this.repairedBytes }
    const counts = Object.fromEntries(repairClasses.map((name) => [name, queue.count(name)]))
    this.#term.log.info('repair started', counts)
  }

  /** A copy is on its target. */
  landed(bytes: number): void {
    this.#expire()
    if (this.#samples.full) this.#windowBytes -= this.#samples.shift()?.bytes ?? 0
    this.#samples.push({ atMs: this.#term.nowMs(), bytes })
    this.#windowBytes += bytes
    const workedMs = Math.max(workedMinMs, this.#term.nowMs() - this.#workingSinceMs)
    this.pace = (this.#windowBytes * 1000) / Math.min(workedMs, this.#spanMs)
  }

  /** It counts. */
  copied(bytes: number): void {
    this.repaired++
    this.repairedBytes += bytes
    this.#term.env.metrics.count('holdfast_repair_chunks_total')
    this.#term.env.metrics.count('holdfast_repair_bytes_total', bytes)
  }

  /** Called when the queue changed. */
  settled(queue: AnyQueue): void {
    if (this.#sinceMs === undefined || queue.running > 0 || queue.size > 0) return
    this.#term.log.info('repair finished', {
      chunks: this.repaired - this.#before.chunks,
      bytes: this.repairedBytes - this.#before.bytes,
      tookMs: Math.round(this.#term.nowMs() - this.#sinceMs),
    })
    this.#sinceMs = undefined
  }

  /** Mean of the last 10 s, or since it began to work, at least of a second. */
  bytesPerSecond(): number {
    this.#expire()
    const workedMs = Math.max(1000, this.#term.nowMs() - this.#workingSinceMs)
    return Math.round((this.#windowBytes * 1000) / Math.min(workedMs, this.#spanMs))
  }

  /** The time that the samples are of: less than the window when more was copied in it than there is room for. */
  get #spanMs(): number {
    const first = this.#samples.full ? this.#samples.peek() : undefined
    return first === undefined ? windowMs : Math.max(workedMinMs, this.#term.nowMs() - first.atMs)
  }

  #expire(): void {
    const beforeMs = this.#term.nowMs() - windowMs
    for (;;) {
      const first = this.#samples.peek()
      if (first === undefined || first.atMs >= beforeMs) return
      this.#windowBytes -= first.bytes
      this.#samples.shift()
    }
  }
}
