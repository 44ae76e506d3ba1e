/**
 * A temporary key that is replaced before it expires. Calls drive the renewal, so an idle client has no timer. Ages come
 * from the monotonic clock, because the client's time may differ from the cluster's.
 */

import type { Clock } from '../../ports/clock.ts'
import type { RoleSession } from './types.ts'

/** An exchange is not repeated sooner than this after its end. */
const spacingMs = 1_000
/** Parts of a key's lifetime. From the first on, it is renewed in the background. From the second on, calls wait for that. */
const renewAt = 0.5
const waitAt = 0.9

type Session = Pick<RoleSession, 'credentials' | 'durationSeconds'>
type Exchange = (signal: AbortSignal) => Promise<Session>

export class RenewingKey {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #exchange: Exchange
  readonly #lifetime = new AbortController()
  #held: (Session & { readonly askedMs: number }) | undefined
  /** The running exchange, or the outcome of the last one. */
  #latest: Promise<void> = Promise.resolve()
  #nextMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs'>, exchange: Exchange) {
    this.#clock = clock
    this.#exchange = exchange
  }

  get credentials(): Session['credentials'] | undefined {
    return this.#held?.credentials
  }

  /** Resolves when the key can be used. Rejects with the error of the exchange. */
  async ready(): Promise<void> {
    const held = this.#held
    const used = held === undefined ? 1 : (this.#clock.monotonicMs() - held.askedMs) / (held.durationSeconds * 1000)
    if (used >= waitAt) await this.#renew()
    // A later call tries again.
    else if (used >= renewAt) this.#renew().catch(() => undefined)
  }

  /** The cluster has refused the key, for example because its role has changed. */
  refused(): void {
    if (this.#held === undefined || this.#held.askedMs === Number.NEGATIVE_INFINITY) return
    this.#held = { ...this.#held, askedMs: Number.NEGATIVE_INFINITY }
    if (Number.isFinite(this.#nextMs)) this.#nextMs = Number.NEGATIVE_INFINITY
  }

  close(): void {
    this.#lifetime.abort()
  }

  #renew(): Promise<void> {
    if (this.#clock.monotonicMs() >= this.#nextMs) this.#latest = this.#run()
    return this.#latest
  }

  async #run(): Promise<void> {
    const askedMs = this.#clock.monotonicMs()
    this.#nextMs = Number.POSITIVE_INFINITY
    try {
      this.#held = { ...(await this.#exchange(this.#lifetime.signal)), askedMs }
    } finally {
      this.#nextMs = this.#clock.monotonicMs() + spacingMs
    }
  }
}
