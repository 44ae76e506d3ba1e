/** The HTTP side of login sessions: the cookies, and the limit on failed logins. */

import { forwardedSender } from '../model/endpoint/forwarded.ts'
import { isLoopbackIp } from '../model/address.ts'
import { asStoreError, type ErrorCode, StoreError } from '../model/errors.ts'
import { type Credentials, type RelayedClient, tlsVersionOf } from '../model/access/security.ts'
import type { WebPage, WebRequest } from '../ports/web.ts'
import { json, refusal } from './answers.ts'
import type { Caller, SessionKey } from './caller.ts'
import { LoginLimit } from './login-limit.ts'
import { lifetimeMs, type SessionOptions, Sessions } from './sessions.ts'
import { SingleSignOn, type SingleSignOnOptions, ticketMs } from './single-sign-on.ts'

export interface LoginOptions extends SessionOptions {
  readonly singleSignOn?: SingleSignOnOptions | undefined
}

/** `login` holds the ticket of a single sign-on in progress, while the browser visits another site. */
type CookieKind = 'session' | 'login'

/** How browsers reach the console. `proxy`: through a reverse proxy that terminates TLS. */
export type Transport = 'http' | 'https' | 'proxy'

/** The client refuses a malformed key with one of the last two. */
const rejections: ReadonlySet<ErrorCode> = new Set(['UNAUTHENTICATED', 'USAGE', 'INVALID_ARGUMENT'])

export class Login {
  readonly #sessions: Sessions
  readonly #transport: Transport
  readonly #isTrustedProxy: (address: string) => boolean
  readonly #singleSignOn: SingleSignOn | undefined
  /** Separate, so that a faulty provider cannot lock out logins by key. */
  readonly #limits = { key: new LoginLimit(), provider: new LoginLimit() }

  constructor(
    options: LoginOptions,
    transport: Transport,
    everyMs: number,
    isTrustedProxy: (address: string) => boolean = () => false,
  ) {
    this.#isTrustedProxy = isTrustedProxy
    this.#sessions = new Sessions(options, everyMs)
    this.#transport = transport
    this.#singleSignOn = options.singleSignOn && new SingleSignOn(options.singleSignOn, this.#sessions.nowMs)
  }

  get hasSingleSignOn(): boolean {
    return this.#singleSignOn !== undefined
  }

  callerOf(request: WebRequest): Caller | undefined {
    return this.#sessions.use(this.#tokenOf(request), this.#browserOf(request), request.signal)
  }

  async start(request: WebRequest, credentials: Credentials): Promise<WebPage> {
    try {
      return await this.#admit(request, this.#limits.key, async () => ({ credentials }))
    } catch (error) {
      if (!rejections.has(asStoreError(error, 'log in').code)) throw error
      throw new StoreError('UNAUTHENTICATED', 'the access key or its secret is wrong, expired or revoked')
    }
  }

  async beginSingleSignOn(request: WebRequest): Promise<WebPage> {
    const { ticket, url } = await this.#flow().begin(this.#originOf(request))
    return json({ url }, 200, this.#cookie(request, ticket, ticketMs, 'login'))
  }

  /** The request has the query of the provider's callback. */
  finishSingleSignOn(request: WebRequest): Promise<WebPage> {
    const flow = this.#flow()
    return this.#admit(request, this.#limits.provider, async () => {
      const session = await flow.finish(
        this.#originOf(request),
        this.#tokenOf(request, 'login'),
        request,
        this.#browserOf(request),
      )
      const { credentials, displayName, durationSeconds } = session
      return { credentials, displayName, expiresMs: this.#sessions.nowMs() + durationSeconds * 1000 }
    })
  }

  #flow(): SingleSignOn {
    if (this.#singleSignOn !== undefined) return this.#singleSignOn
    throw new StoreError('NOT_FOUND', 'this console has no single sign-on: log in with an access key')
  }

  /** `checkCaller` has checked both headers, and the provider accepts only the redirect URIs that it knows. */
  #originOf({ headers }: WebRequest): string {
    return headers['origin'] ?? `${this.#transport === 'http' ? 'http' : 'https'}://${headers['host'] ?? ''}`
  }

  async #admit(request: WebRequest, limit: LoginLimit, obtainKey: () => Promise<SessionKey>): Promise<WebPage> {
    const address = this.#browserOf(request).sourceIp
    const seconds = Math.ceil(limit.begin(address, this.#sessions.nowMs()) / 1000)
    if (seconds > 0) {
      const error = new StoreError('OVERLOADED', `too many failed logins from this address: try again in ${seconds} s`)
      return refusal(error, 429, { 'retry-after': String(seconds) })
    }
    try {
      const token = await this.#sessions.login(await obtainKey(), this.#browserOf(request))
      limit.forgive(address)
      this.#sessions.logout(this.#tokenOf(request))
      return json({}, 200, this.#cookie(request, token, lifetimeMs))
    } catch (thrown) {
      const error = asStoreError(thrown, 'log in')
      if (!rejections.has(error.code)) limit.forgive(address)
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
    const sender = this.#senderOf(request)
    // Some proxies add the port.
    const sourceIp = sender.sourceIp.slice(0, 64).replace(/^\[(.*)\](?::\d+)?$|^(?:::ffff:)?([\d.]+)(?::\d+)?$/, '$1$2')
    // Plain HTTP on loopback crosses no network, so only the console's own connection counts.
    if (this.#transport === 'http' && !isLoopbackIp(sourceIp)) return { sourceIp, isTls: false }
    return { ...sender, sourceIp }
  }

  #senderOf({ from, headers, tlsVersion = '1.3' }: WebRequest): RelayedClient {
    if (this.#transport === 'proxy') {
      // Only the last entry of X-Forwarded-For comes from the proxy. The client can write the others.
      const sourceIp = headers['x-forwarded-for']?.split(',').at(-1)?.trim() ?? from
      return { sourceIp, isTls: true, tlsVersion: tlsVersionOf(headers['x-forwarded-tls-version']) }
    }
    const peer = { sourceIp: from, isTls: true, tlsVersion }
    return this.#isTrustedProxy(from) ? forwardedSender(peer, headers, this.#isTrustedProxy) : peer
  }

  /** Browsers share cookies between the ports of a host, so the name has the port. `__Host-` pins it to the host. */
  #cookieName({ headers }: WebRequest, kind: CookieKind): string {
    const port = /:(\d+)$/.exec(headers['host'] ?? '')?.[1]
    return `${this.#transport === 'http' ? '' : '__Host-'}holdfast-${kind}${port === undefined ? '' : `-${port}`}`
  }

  #tokenOf(request: WebRequest, kind: CookieKind = 'session'): string {
    const start = `${this.#cookieName(request, kind)}=`
    const cookies = (request.headers['cookie'] ?? '').split(';').map((cookie) => cookie.trim())
    return cookies.find((cookie) => cookie.startsWith(start))?.slice(start.length) ?? ''
  }

  #cookie(request: WebRequest, token: string, forMs: number, kind: CookieKind = 'session'): WebPage['headers'] {
    const attributes = `Path=/; Max-Age=${forMs / 1000}; HttpOnly; SameSite=${kind === 'session' ? 'Strict' : 'Lax'}`
    const secure = this.#transport === 'http' ? '' : '; Secure'
    return { 'set-cookie': `${this.#cookieName(request, kind)}=${token}; ${attributes}${secure}` }
  }
}
