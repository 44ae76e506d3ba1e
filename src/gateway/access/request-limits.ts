/**
 * Enforces the request limits of users at one gateway, with a token bucket that holds one second of requests.
 *
 * The workers of a gateway tell each other what they have admitted. Each then charges all requests, so the limit holds
 * however the user's connections are spread. What they admit before they have heard of each other is paid back by waiting.
 */

import { S3Error } from '../../core/s3/errors.ts'
import { accessLimits } from '../../model/access/rules.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type { Clock } from '../../ports/clock.ts'

const burstMs = 1_000
const shareMs = 20
/** Covers the rounding of a sum of fractions. */
const toleranceMs = 0.001

/** For each user number, the time that its token bucket needs to regain what was admitted. */
export type Admitted = readonly (readonly [user: number, costMs: number])[]

export class Throttled extends S3Error {
  constructor(user: string, requestsPerSecond: number) {
    super('SlowDown', `Please reduce your request rate. User ${user} is limited to ${requestsPerSecond} a second.`)
  }
}

export class RequestLimits {
  readonly #clock: Clock
  /** By user number: the monotonic time at which its token bucket is full again. */
  readonly #fullMs = new Map<number, number>()
  readonly #unshared = new Map<number, number>()
  /** Passes its argument to `charge` of the other workers. Undefined while there are none. */
  share: ((admitted: Admitted) => void) | undefined

  constructor(clock: Clock, share?: (admitted: Admitted) => void) {
    this.#clock = clock
    this.share = share
  }

  /** Throws Throttled. The signature must be verified, or anyone who knows a key's id could use up its user's limit. */
  admit({ user, requestsPerSecond }: { readonly user: Owner; readonly requestsPerSecond?: number | undefined }): void {
    if (!requestsPerSecond) return
    const costMs = 1_000 / requestsPerSecond
    const nowMs = this.#clock.monotonicMs()
    const owedMs = (this.#fullMs.get(user.number) ?? nowMs) - nowMs
    if (owedMs + costMs > burstMs + toleranceMs) throw new Throttled(user.name, requestsPerSecond)
    this.#take(user.number, costMs, nowMs)
    if (this.share === undefined) return
    if (this.#unshared.size === 0) this.#clock.after(shareMs, () => this.#tellOthers())
    this.#unshared.set(user.number, (this.#unshared.get(user.number) ?? 0) + costMs)
  }

  /** Counts what another worker has admitted. */
  charge(admitted: Admitted): void {
    for (const [user, costMs] of admitted) this.#take(user, costMs, this.#clock.monotonicMs())
  }

  /** What a new worker must be charged, so that it admits no burst of its own. */
  owed(): Admitted {
    const nowMs = this.#clock.monotonicMs()
    return [...this.#fullMs].flatMap(([user, fullMs]) => (fullMs > nowMs ? [[user, fullMs - nowMs] as const] : []))
  }

  #take(user: number, costMs: number, nowMs: number): void {
    // Half of these users were removed. The others gain one burst.
    if (this.#fullMs.size >= 2 * accessLimits.usersMax) this.#fullMs.clear()
    this.#fullMs.set(user, Math.max(nowMs, this.#fullMs.get(user) ?? nowMs) + costMs)
  }

  #tellOthers(): void {
    this.share?.([...this.#unshared])
    this.#unshared.clear()
  }
}
