/** Remembers the last proxy that forwarded a request without being trusted, for the notice PROXY_UNTRUSTED. */

import type { Site } from '../../core/s3/request/head.ts'
import type { Clock } from '../../ports/clock.ts'

const rememberMs = 3_600_000

export class UntrustedProxy {
  readonly #clock: Clock
  readonly #site: Site
  #last: { readonly address: string; readonly atMs: number } | undefined

  constructor(clock: Clock, site: Site) {
    this.#clock = clock
    this.#site = site
  }

  /** Only for a signed request. Otherwise any host could get the operator advised to trust it. */
  forwardedBy(address: string): void {
    if (!this.#site.isTrustedProxy(address)) this.#last = { address, atMs: this.#clock.monotonicMs() }
  }

  /** Empty if there is none, or if it is trusted by now. */
  get address(): string {
    const last = this.#last
    if (last === undefined || this.#clock.monotonicMs() - last.atMs > rememberMs) return ''
    return this.#site.isTrustedProxy(last.address) ? '' : last.address
  }
}
