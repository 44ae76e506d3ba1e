/** A console with a login over a fake cluster, and requests to it without a socket. */

import { Readable } from 'node:stream'
import { Console, type ConsoleOptions } from '../../src/console/console.ts'
import type { SingleSignOnOptions } from '../../src/console/single-sign-on.ts'
import type { DrillRunner } from '../../src/drills/types.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { Credentials } from '../../src/model/access/security.ts'
import type { WebAnswer, WebPage, WebRequest } from '../../src/ports/web.ts'
import type { Store } from '../../src/sdk/api/types.ts'

export interface RequestParts {
  readonly headers?: Readonly<Record<string, string>>
  /** Sent as JSON, unless it is a string. */
  readonly body?: unknown
  readonly from?: string
  readonly tlsVersion?: string
  readonly signal?: AbortSignal
}

export function webRequest(method: string, url: string, parts: RequestParts = {}): WebRequest {
  const { headers, body = {}, from = '127.0.0.1', signal = new AbortController().signal } = parts
  const { pathname: path, searchParams: query } = new URL(url, 'http://localhost')
  const bytes = Buffer.from(typeof body === 'string' ? body : JSON.stringify(body))
  return {
    method,
    path,
    query,
    headers: { host: 'localhost:7490', 'content-type': 'application/json', ...headers },
    body: {
      bytes: async (bytesMax) => (bytes.length > bytesMax ? undefined : bytes),
      stream: () => Readable.from([bytes]),
    },
    from,
    tlsVersion: parts.tlsVersion,
    signal,
  }
}

export const pageFiles: ConsoleOptions['files'] = new Map(
  ['/', '/console.js', '/console.css'].map((path) => [path, { type: 'text/plain', body: Buffer.from('page') }]),
)

/** A client whose calls go to `onCall`, with a name such as `admin.quotas.list`. */
export function fakeStore(onCall: (name: string, ...parameters: unknown[]) => unknown, path: string[] = []): Store {
  return new Proxy(() => undefined, {
    get: (_target, name) => (name === 'then' ? undefined : fakeStore(onCall, [...path, String(name)])),
    apply: (_target, _this, parameters: unknown[]) => onCall(path.join('.'), ...parameters),
  }) as unknown as Store
}

/** A drill that runs until it is stopped. */
export const endlessDrills = {
  scenarios: [{ name: 'x', title: 'x', about: 'x' }],
  run: (_options: unknown, _onEvent: unknown, signal: AbortSignal) =>
    new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
} as unknown as DrillRunner

/** A user's access key is the name, and the secret is `secret-of-NAME`. */
export class LoginKit {
  /** The `holdfast:` actions of each user. Deleting a user revokes its key. */
  readonly users = new Map<string, readonly string[]>()
  /** The users of the clients that are open. */
  readonly clients: string[] = []
  /** `USER CALL` of each call, except the console's own key checks. */
  readonly calls: string[] = []
  readonly console: Console
  nowMs = 0
  isDown = false
  checks = 0
  /** Answers the calls that the kit does not know. */
  onCall: (name: string, ...parameters: unknown[]) => unknown = () => {
    throw new StoreError('DATA_LOST', 'the request reached the cluster')
  }

  constructor(options: Partial<ConsoleOptions> = {}, singleSignOn?: SingleSignOnOptions) {
    this.console = new Console({
      cluster: { connect: async (key) => this.#connect(key), checkMs: 5, nowMs: () => this.nowMs, singleSignOn },
      files: pageFiles,
      names: new Set(),
      transport: 'http',
      drills: endlessDrills,
      everyMs: 5,
      ...options,
    })
  }

  /** Answers a request, which has ended afterwards unless `parts` has a signal. */
  async ask(method: string, url: string, parts: RequestParts = {}): Promise<WebAnswer> {
    const ended = new AbortController()
    const answer = await this.console.answer(webRequest(method, url, { signal: ended.signal, ...parts }))
    ended.abort()
    return answer
  }

  async page(method: string, url: string, parts?: RequestParts): Promise<WebPage> {
    return (await this.ask(method, url, parts)) as WebPage
  }

  tryLogin(user: string, secret = `secret-of-${user}`, parts?: RequestParts): Promise<WebPage> {
    return this.page('POST', '/api/login', { ...parts, body: { accessKeyId: user, secretAccessKey: secret } })
  }

  /** Adds the user and logs in. Returns request parts with the session's cookie. */
  async login(user: string, actions: readonly string[] = []): Promise<RequestParts> {
    this.users.set(user, actions)
    const { headers, body } = await this.tryLogin(user)
    const cookie = headers['set-cookie']?.split(';')[0]
    if (cookie === undefined) throw new Error(`the login failed: ${String(body)}`)
    return { headers: { cookie } }
  }

  #connect({ accessKeyId: user, secretAccessKey }: Credentials): Store {
    this.clients.push(user)
    const whoAmI = async (): Promise<unknown> => {
      this.checks++
      if (this.isDown) throw new StoreError('NO_QUORUM', 'no meta node leads')
      const actions = this.users.get(user)
      if (actions !== undefined && secretAccessKey === `secret-of-${user}`) return { kind: 'user', name: user, actions }
      if (user === 'unchecked') return { kind: 'anonymous', name: '', actions: [] }
      throw new StoreError('UNAUTHENTICATED', `the key ${user} with ${secretAccessKey} is not valid`)
    }
    return fakeStore((name, ...parameters) => {
      if (name === 'access.whoAmI') return whoAmI()
      if (name === 'close') return this.clients.splice(this.clients.indexOf(user), 1)
      if (name === 'admin.status') return { summary: `for ${user}`, nodes: [], chunks: {}, repair: {} }
      this.calls.push(`${user} ${name}`)
      return this.onCall(name, ...parameters)
    })
  }
}
