/** Signs bodies and posts each to one webhook until it is accepted. */

import { Semaphore } from '../../base/async/semaphore.ts'
import { Backoff } from '../../base/backoff.ts'
import { toHex, utf8 } from '../../base/bytes.ts'
import { asStoreError } from '../../model/errors.ts'
import type { HttpPoster } from '../../ports/http/poster.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { Scope, sleep, throwIfAborted } from '../../sdk/call/scope.ts'
import type { JobEnv } from '../jobs/types.ts'

const requestsMax = 16
const timeoutMs = 10_000
const retryBackoff = { firstMs: 250, maxMs: 30_000 }

export interface SenderParts {
  readonly env: JobEnv
  readonly crypto: Pick<Crypto, 'hmac'>
  readonly poster: HttpPoster
  readonly signingSecret: string
  readonly token?: string | undefined
}

export class Sender {
  readonly #parts: SenderParts
  readonly #requests = new Semaphore(requestsMax)
  /** The last failure of each body that waits for another attempt, oldest body first. */
  readonly #failures = new Map<Backoff, string>()

  constructor(parts: SenderParts) {
    this.#parts = parts
  }

  /** Empty while no body has failed. */
  get error(): string {
    return this.#failures.values().next().value ?? ''
  }

  /** Resolves when the receiver has answered 2xx. Rejects only when the signal aborts. */
  async deliver(body: string, signal: AbortSignal): Promise<void> {
    const { clock, entropy, log, metrics } = this.#parts.env
    const backoff = new Backoff(retryBackoff)
    for (;;) {
      const release = await this.#requests.acquire(1, signal)
      const failure = await this.#attempt(body, signal).finally(release)
      if (failure !== undefined) throwIfAborted(signal)
      metrics.count('holdfast_webhook_requests_total', 1, { result: failure === undefined ? 'accepted' : 'failed' })
      if (failure === undefined) break
      if (this.#failures.size === 0) log.warn('webhook delivery failed and is retried', { reason: failure })
      this.#failures.set(backoff, failure)
      await sleep(clock, backoff.next(entropy.unit()), signal)
    }
    if (this.#failures.delete(backoff) && this.#failures.size === 0) log.info('webhook delivery resumed')
  }

  /** Resolves to why it failed, if it did. Each attempt is signed anew, so that a receiver can refuse old timestamps. */
  async #attempt(body: string, signal: AbortSignal): Promise<string | undefined> {
    const { env, crypto, poster, signingSecret, token } = this.#parts
    const timestamp = String(Math.floor(env.clock.wallMs() / 1000))
    const headers = {
      'content-type': 'application/json',
      'user-agent': 'holdfast',
      // As in MinIO, a token with a space brings its own scheme.
      ...(token !== undefined && { authorization: token.includes(' ') ? token : `Bearer ${token}` }),
      'holdfast-timestamp': timestamp,
      'holdfast-signature': toHex(crypto.hmac(utf8(signingSecret), utf8(`${timestamp}.${body}`))),
    }
    const scope = new Scope(env.clock, { signal, timeoutMs }, 'post an event')
    try {
      const status = await poster.post(headers, utf8(body), scope.signal)
      if (status >= 200 && status < 300) return undefined
      return `the receiver answered ${status}${poster.via ?? ''}${status >= 300 && status < 400 ? ', and redirects are not followed' : ''}`
    } catch (error) {
      if (scope.signal.aborted) return `the receiver did not answer within ${timeoutMs / 1000} s${poster.via ?? ''}`
      return `the receiver is unreachable: ${asStoreError(error, 'post an event').message}`
    } finally {
      scope.close()
    }
  }
}
