/** The HTTP side of login sessions: the cookie, and the limit on failed logins. */

import { asStoreError, type ErrorCode, StoreError } from '../model/errors.ts'
import { type Credentials, type RelayedClient, tlsVersionOf } from '../model/access/security.ts'
import type { WebPage, WebRequest } from '../ports/web.ts'
import { json, refusal } from './answers.ts'
import type { Caller } from './caller.ts'
import { LoginLimit } from './login-limit.ts'
import { lifetimeMs, type SessionOptions, Sessions } from './sessions.ts'

/** How browsers reach the console. `proxy`: through a reverse proxy that terminates TLS. */
export type Transport = 'http' | 'https' | 'proxy'

/** The client refuses a malformed key with one of the last two. */
const rejections: ReadonlySet<ErrorCode> = new Set(['UNAUTHENTICATED', 'USAGE', 'INVALID_ARGUMENT'])

export class Login {
  readonly #sessions: Sessions
  readonly #transport: Transport
  readonly #limit = new LoginLimit()

  constructor(options: SessionOptions, transport: Transport, everyMs: number) {
    this.#sessions = new Sessions(options, everyMs)
    this.#transport = transport
  }

  callerOf(request: WebRequest): Caller | undefined {
    return this.#sessions.use(this.#tokenOf(request), this.#browserOf(request), request.signal)
  }

  async start(request: WebRequest, credentials: Credentials): Promise<WebPage> {
    const address = this.#addressOf(request)
    const seconds = Math.ceil(this.#limit.begin(address, this.#sessions.nowMs()) / 1000)
    if (seconds > 0) {
      const error = new StoreError('OVERLOADED', `too many failed logins from this address: try again in ${seconds} s`)
      return refusal(error, 429, { 'retry-after': String(seconds) })
    }
    try {
      const token = await this.#sessions.login(credentials, this.#browserOf(request))
      this.#limit.forgive(address)
      this.#sessions.logout(this.#tokenOf(request))
      return json({}, 200, this.#cookie(request, token, lifetimeMs))
    } catch (thrown) {
      const error = asStoreError(thrown, 'log in')
      if (rejections.has(error.code)) {
        throw new StoreError('UNAUTHENTICATED', 'the access key or its secret is wrong, expired or revoked')
      }
      this.#limit.forgive(address)
      throw error
    }
  }

  end(request: WebRequest): WebPage {
    this.#sessions.logout(this.#tokenOf(request))
    return json({}, 200, this.#cookie(request, '', 0))
  }

  close(): Promise<void> {
    return this.#sessions.close()
  }

  #browserOf(request: WebRequest): RelayedClient {
    // Some proxies add the port.
    const sourceIp = this.#addressOf(request).replace(/^\[(.*)\](?::\d+)?$|^(?:::ffff:)?([\d.]+)(?::\d+)?$/, '$1$2')
    if (this.#transport === 'http') return { sourceIp, isTls: false }
    const tlsVersion = this.#transport === 'https' ? '1.3' : tlsVersionOf(request.headers['x-forwarded-tls-version'])
    return { sourceIp, isTls: true, tlsVersion }
  }

  /** Only the last entry of X-Forwarded-For comes from the proxy. The client can write the others. */
  #addressOf({ from, headers }: WebRequest): string {
    const forwarded = this.#transport === 'proxy' ? headers['x-forwarded-for']?.split(',').at(-1) : undefined
    return forwarded?.trim().slice(0, 64) ?? from
  }

  /** Browsers share cookies between the ports of a host, so the name has the port. `__Host-` pins it to the host. */
  #cookieName({ headers }: WebRequest): string {
    const port = /:(\d+)$/.exec(headers['host'] ?? '')?.[1]
    return `${this.#transport === 'http' ? '' : '__Host-'}holdfast-session${port === undefined ? '' : `-${port}`}`
  }

  #tokenOf(request: WebRequest): string {
    const start = `${this.#cookieName(request)}=`
    const cookies = (request.headers['cookie'] ?? '').split(';').map((cookie) => cookie.trim())
    return cookies.find((cookie) => cookie.startsWith(start))?.slice(start.length) ?? ''
  }

  #cookie(request: WebRequest, token: string, forMs: number): WebPage['headers'] {
    const attributes = `Path=/; Max-Age=${forMs / 1000}; HttpOnly; SameSite=Strict`
    const secure = this.#transport === 'http' ? '' : '; Secure'
    return { 'set-cookie': `${this.#cookieName(request)}=${token}; ${attributes}${secure}` }
  }
}
