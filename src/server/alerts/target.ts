/** One alert target on one server: its delivery record, and when this machine may try it next. */

import { Backoff } from '../../base/backoff.ts'
import {
  afterDelivery,
  afterFailure,
  emptyRecord,
  isNewer,
  type News,
  newsOf,
  testNews,
} from '../../core/alerts/records.ts'
import type { Assessment } from '../../core/alerts/tracker.ts'
import type { Alert, AssignedTarget, DeliveryRecord } from '../../model/alerts/sync.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Sent } from './send.ts'

export class Target {
  readonly assigned: AssignedTarget
  isSending = false
  readonly #clock: Clock
  /** Longer than a poll, so that the next try comes from another machine. */
  readonly #backoff = new Backoff({ firstMs: 15_000, maxMs: 5 * 60_000 })
  #record: DeliveryRecord
  /** Monotonic. */
  #deliveredMs = Number.NEGATIVE_INFINITY
  #retryMs = 0

  constructor(clock: Clock, assigned: AssignedTarget) {
    this.#clock = clock
    this.assigned = assigned
    this.#record = emptyRecord(assigned.id)
  }

  get record(): DeliveryRecord {
    return this.#record
  }

  get isHeartbeat(): boolean {
    return this.assigned.settings.heartbeatMs !== undefined
  }

  get isIdle(): boolean {
    return !this.isSending && this.#clock.monotonicMs() >= this.#retryMs
  }

  get #ageMs(): number {
    return this.#clock.monotonicMs() - this.#deliveredMs
  }

  /** True if the record is newer. The sender's clock may be wrong, so its delivery counts as at most `ageMsMax` old. */
  adopt(record: DeliveryRecord, ageMsMax: number): boolean {
    if (!isNewer(record, this.#record)) return false
    if (record.deliveries > this.#record.deliveries) {
      const ageMs = Math.min(Math.max(0, this.#clock.wallMs() - record.deliveredMs), ageMsMax)
      this.#deliveredMs = this.#clock.monotonicMs() - ageMs
    }
    this.#record = record
    return true
  }

  /** A heartbeat is rather early than late, by up to half of `periodMs`. */
  isHeartbeatDue(periodMs: number): boolean {
    return this.#ageMs + periodMs / 2 >= (this.assigned.settings.heartbeatMs ?? Number.NaN)
  }

  news({ due, ...rest }: Assessment): News | undefined {
    const { deliveries, error } = this.#record
    // By the time that it arrives, this would no longer be true.
    const isTold = ({ code }: Alert): boolean => code !== 'ALERT_FAILING' || error === ''
    const needsTest = error !== '' || (deliveries === 0 && !this.assigned.isTested)
    return newsOf(this.#record, { ...rest, due: due.filter(isTold) }, this.#ageMs) ?? (needsTest ? testNews : undefined)
  }

  settle(news: News, { isDelivered, error }: Sent, machine: string): void {
    if (isDelivered) {
      this.adopt(afterDelivery(this.#record, news, machine, Math.floor(this.#clock.wallMs())), 0)
      this.retrySoon()
    } else {
      this.adopt(afterFailure(this.#record, news, machine, error), 0)
      const delayMs = Math.min(this.#backoff.next(1), this.assigned.settings.heartbeatMs ?? Number.POSITIVE_INFINITY)
      this.#retryMs = this.#clock.monotonicMs() + delayMs
    }
  }

  retrySoon(): void {
    this.#backoff.reset()
    this.#retryMs = 0
  }
}
