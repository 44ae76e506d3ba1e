/**
 * Tells a meta node how many bytes this client has read from each bucket. No server knows that: a meta node sees only
 * the lookup, and a storage node sees no names. A report that may have arrived is not repeated.
 */

import type { StoreError } from '../../model/errors.ts'
import { usageLimits } from '../../model/usage/traffic.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'

const delayMs = 1_000

export class DownloadReports {
  readonly #clock: Clock
  readonly #meta: MetaCaller
  readonly #bytes = new Map<string, number>()
  #timer: Timer | undefined
  #sent: Promise<unknown> | undefined
  #isClosed = false

  constructor(clock: Clock, meta: MetaCaller) {
    this.#clock = clock
    this.#meta = meta
  }

  add(bucket: string, bytes: number): void {
    if (this.#isClosed) return
    this.#bytes.set(bucket, (this.#bytes.get(bucket) ?? 0) + bytes)
    if (this.#bytes.size >= usageLimits.reportedMax) this.#send(delayMs)
    else this.#timer ??= this.#clock.after(delayMs, () => this.#send(delayMs))
  }

  /** Reports the rest. Never rejects. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    if (this.#bytes.size > 0) this.#send(timeoutMs)
    await this.#sent
  }

  #send(timeoutMs: number): void {
    const buckets = [...this.#bytes].map(([name, bytes]) => ({ name, bytes }))
    this.#bytes.clear()
    this.#timer?.cancel()
    this.#timer = undefined
    const final = ({ outcome }: StoreError): boolean => outcome === 'unknown'
    this.#sent = within(this.#clock, { timeoutMs }, 'report the downloads', (signal) =>
      this.#meta.call('reportDownloads', { buckets }, { signal, final }),
    ).catch(() => undefined) // No read fails because of its statistics.
  }
}
