/** The refused requests that gateways have reported to this node. They are only a diagnosis, so they stay in memory. */

import { boundedRefusal, type RefusalGroup, refusalLimits, RefusalTable } from '../../model/usage/refusals.ts'
import type { Clock } from '../../ports/clock.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { boundedCount } from '../rpc/requests.ts'

const sourcesMax = 1024

export class RecentRefusals {
  readonly #clock: Clock
  /** `seenMs` is monotonic. */
  readonly #table = new RefusalTable<RefusalGroup & { readonly seenMs: number }>()
  /** The last report of each process, which repeats it until it is answered. */
  readonly #sequences = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Throws INVALID_ARGUMENT. */
  add({ source, sequence, refusals }: holdfast.v1.ReportUsageRequest): void {
    boundedCount(refusals, 'refusals', 0, refusalLimits.provedMax + refusalLimits.othersMax)
    for (const { count } of refusals) safeCounter(count, 'count')
    if (refusals.length === 0 || this.#sequences.get(source) === sequence) return
    if (this.#sequences.size >= sourcesMax) this.#sequences.clear()
    this.#sequences.set(source, sequence)
    this.#expire()
    const seenMs = this.#clock.monotonicMs()
    for (const group of refusals.toReversed()) this.#table.add({ ...boundedRefusal(group), seenMs })
  }

  /** Many clients ask for their bucket, and create it if it is missing. */
  list(hasBucket: (name: string) => boolean): holdfast.v1.RefusedRequests.$Properties[] {
    this.#expire()
    this.#table.keep(({ code, bucket }) => code !== 'NoSuchBucket' || !hasBucket(bucket))
    const nowMs = this.#clock.monotonicMs()
    return this.#table.groups.map(({ seenMs, ...group }) => ({ ...group, ageMs: Math.round(nowMs - seenMs) }))
  }

  #expire(): void {
    const sinceMs = this.#clock.monotonicMs() - refusalLimits.keepMs
    this.#table.keep(({ seenMs }) => seenMs > sinceMs)
  }
}
