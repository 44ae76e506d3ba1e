/**
 * Login through OpenID Connect: the code flow with PKCE, then the exchange of the ID token for a temporary key.
 *
 * A login in progress takes no memory. The browser holds a random ticket in a cookie, and the state, the nonce and the
 * verifier are derived from it under a key of this process. A callback therefore works only in the browser that began.
 */

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { RelayedClient } from '../model/access/security.ts'
import { StoreError } from '../model/errors.ts'
import { roleLimits } from '../model/roles/rules.ts'
import type { LoginAttempt, LoginProvider } from '../ports/security/login-provider.ts'
import type { WebRequest } from '../ports/web.ts'
import type { Store } from '../sdk/api/types.ts'
import type { RoleSession } from '../sdk/roles/types.ts'
import { callbackPath } from './protocol.ts'

export const ticketMs = 10 * 60_000
const exchangeMs = 10_000
/** Apart from the limit on logins by key, so that a stalled provider cannot hold those up. */
const pendingMax = 32

export interface SingleSignOnOptions {
  readonly provider: LoginProvider
  /** Undefined: the cluster selects the role by the token. */
  readonly role: string | undefined
  /** Opens a client without an access key. */
  readonly connect: () => Promise<Store>
}

export class SingleSignOn {
  readonly #options: SingleSignOnOptions
  readonly #nowMs: () => number
  readonly #key = randomBytes(32)
  #pending = 0

  constructor(options: SingleSignOnOptions, nowMs: () => number) {
    this.#options = options
    this.#nowMs = nowMs
  }

  /** `origin` is the console's, as the browser sees it. */
  async begin(origin: string): Promise<{ readonly ticket: string; readonly url: string }> {
    const ticket = `${this.#nowMs() + ticketMs}_${randomBytes(32).toString('base64url')}`
    const url = await this.#bounded(() => this.#options.provider.authorizationUrl(this.#attemptOf(origin, ticket)))
    return { ticket, url }
  }

  async finish(
    origin: string,
    ticket: string,
    { query: callback, signal }: WebRequest,
    client: RelayedClient,
  ): Promise<RoleSession> {
    const { provider, role, connect } = this.#options
    const attempt = this.#attemptOf(origin, ticket)
    const [given, expected] = [Buffer.from(callback.get('state') ?? ''), Buffer.from(attempt.state)]
    const isOwn = given.length === expected.length && timingSafeEqual(given, expected)
    if (!isOwn || this.#nowMs() >= Number.parseInt(ticket, 10)) {
      throw new StoreError(
        'UNAUTHENTICATED',
        'this login has expired, or it began in another browser or tab: try again',
      )
    }
    return this.#bounded(async () => {
      const token = await provider.idToken(attempt, callback)
      const store = await connect()
      try {
        const durationSeconds = roleLimits.sessionSecondsMax
        return await store.access.roles.exchange(token, {
          role,
          durationSeconds,
          client,
          signal,
          timeoutMs: exchangeMs,
        })
      } finally {
        await store.close()
      }
    })
  }

  #attemptOf(origin: string, ticket: string): LoginAttempt {
    const derive = (use: string): string =>
      createHmac('sha256', this.#key).update(`${use} ${origin} ${ticket}`).digest('base64url')
    return {
      redirectUri: origin + callbackPath,
      state: derive('state'),
      nonce: derive('nonce'),
      verifier: derive('verifier'),
    }
  }

  async #bounded<T>(step: () => Promise<T>): Promise<T> {
    if (this.#pending >= pendingMax) throw new StoreError('OVERLOADED', 'too many logins are in progress: try again')
    this.#pending++
    try {
      return await step()
    } finally {
      this.#pending--
    }
  }
}
