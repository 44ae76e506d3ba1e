/**
 * The way to one origin outside the cluster: direct, or through the proxy that the environment names.
 *
 * Release 0.4 ignored the proxy variables, so a working installation may lack its own hosts in NO_PROXY. A host with a
 * private address is therefore reached directly when the proxy fails for it. A public host never is.
 */

import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { Agent, type ClientRequest, type IncomingMessage, request, type RequestOptions } from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import { connect } from 'node:net'
import { urlToHttpOptions } from 'node:url'
import { onAbort } from '../../base/async/on-abort.ts'
import { withoutBrackets } from '../../model/address.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { createJsonLog } from '../telemetry/log-json.ts'
import { ProxyAgent, proxyRefusal } from './proxy-agent.ts'
import { type HttpProxy, isInNetwork, portOfUrl, proxyFor } from './proxy-variables.ts'

export interface RouteOptions {
  /** PEM text. Undefined: the system's CAs. */
  readonly ca?: string | undefined
  /** Ignores the proxy variables. */
  readonly isDirect?: boolean | undefined
}

export interface RoutedRequest extends Pick<RequestOptions, 'method' | 'path' | 'signal'> {
  readonly headers: Readonly<Record<string, string>>
  /** It may be sent again although the proxy may have passed it on. */
  readonly isRepeatable: boolean
}

/** Sends the request's body, and settles once the response has begun. */
type Exchange<T> = (request: ClientRequest) => Promise<T>

/** The timeout is below the 5 s after which many servers close an idle connection. */
const agentOptions = { keepAlive: true, timeout: 4000 }
const privateNetworks = [
  '10.0.0.0/8',
  '100.64.0.0/10',
  '127.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '::1',
  'fc00::/7',
]
/** Below the time limit of every caller. */
const silenceMs = 4000
const directCheckMs = 2000
const directMs = 600_000
const directOriginsMax = 1000
const unconnected = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EMFILE|ENFILE)$/

/** Until when an origin is reached directly. It outlives the routes, of which many serve one request. */
const directOrigins = new Map<string, number>()
const unusableVariables = new Set<string>()

export function failureOf(error: NodeJS.ErrnoException): StoreError {
  if (isStoreError(error)) return error
  const code = error.code ?? error.name
  if (/CERT|SIGNATURE|^ERR_(TLS|SSL)_|^EPROTO$/.test(code)) {
    return new StoreError('TLS_FAILED', `TLS failed (${code}): check the URL's scheme and the CA`)
  }
  const outcome = unconnected.test(code) ? 'definite' : 'unknown'
  return new StoreError('UNAVAILABLE', `the connection failed (${code})`, { outcome })
}

function warnUnusable(variable: string): void {
  if (unusableVariables.has(variable)) return
  unusableVariables.add(variable)
  const log = createJsonLog({ level: 'warn' })
  log.warn('a proxy variable is ignored, because it is no http:// or https:// URL', { variable })
}

/** Without a tunnel, a proxy's error page arrives like an answer of the target. */
function isErrorPage({ statusCode = 0, headers }: IncomingMessage): boolean {
  if (statusCode < 400 || headers['x-amz-request-id'] !== undefined) return false
  if ([407, 502, 504].includes(statusCode) || /^(squid|tinyproxy)/.test(String(headers['server']))) return true
  return [403, 503].includes(statusCode) && headers['content-type']?.startsWith('text/html') === true
}

export function isPrivateAddress(address: string): boolean {
  return privateNetworks.some((network) => isInNetwork(address, network))
}

async function isPrivateAndReachable(target: URL): Promise<boolean> {
  const host = withoutBrackets(target.hostname)
  const addresses = await lookup(host, { all: true })
  if (!addresses.every(({ address }) => isPrivateAddress(address))) return false
  const socket = connect({ host, port: portOfUrl(target) })
  await once(socket, 'connect', { signal: AbortSignal.timeout(directCheckMs) }).finally(() => socket.destroy())
  return true
}

export class HttpRoute {
  readonly #target: URL
  readonly #address: RequestOptions
  readonly #direct: Agent
  readonly #proxy: (HttpProxy & { readonly agent: Agent }) | undefined
  #checking: Promise<boolean> | undefined

  /** A user name and password in `url` are sent as basic authentication. Its path is the default. */
  constructor(url: string, { ca, isDirect }: RouteOptions) {
    const target = new URL(url)
    const { protocol, hostname, port, path, auth } = urlToHttpOptions(target)
    const proxy = isDirect === true ? undefined : proxyFor(target, process.env, warnUnusable)
    this.#target = target
    this.#address = { protocol, hostname, port, path, auth }
    this.#direct = protocol === 'https:' ? new TlsAgent({ ...agentOptions, ca }) : new Agent(agentOptions)
    this.#proxy = proxy && { ...proxy, agent: new ProxyAgent(proxy, target, ca, agentOptions) }
  }

  /** Words that name the proxy at the end of a message. Empty for a direct connection. */
  get via(): string {
    return this.#proxy === undefined || this.#isBypassed ? '' : ` through the proxy ${this.#proxy.name}`
  }

  get #isBypassed(): boolean {
    return (directOrigins.get(this.#target.origin) ?? 0) > performance.now()
  }

  /** Through a proxy, it rejects with a StoreError that names it. */
  async send<T>(given: RoutedRequest, exchange: Exchange<T>): Promise<T> {
    const proxy = this.#proxy
    const options = { ...this.#address, ...given }
    const direct = (): Promise<T> => exchange(request({ ...options, agent: this.#direct }))
    if (proxy === undefined || this.#isBypassed) return direct()
    const isPlain = this.#target.protocol === 'http:'
    const forwarded = { path: this.#target.origin + options.path, headers: { ...given.headers, ...proxy.headers } }
    const sent = request({ ...options, ...(isPlain && forwarded), agent: proxy.agent })
    const startMs = performance.now()
    let [isConnected, hasFailed] = [false, false]
    try {
      return await new Promise<T>((resolve, reject) => {
        // A request that waits for its socket does not report an abort.
        if (given.signal)
          sent.once(
            'close',
            onAbort(given.signal, () => reject(new StoreError('TIMEOUT', 'no answer in time'))),
          )
        sent.once('socket', () => (isConnected = true)).once('error', () => (hasFailed ||= !isConnected))
        sent.once('response', (response) => {
          hasFailed = isPlain && isErrorPage(response)
          if (hasFailed)
            reject(proxyRefusal(response.statusCode, Number(response.statusCode) < 500 ? 'definite' : 'unknown'))
        })
        exchange(sent).then(resolve, reject)
      })
    } catch (thrown) {
      sent.destroy()
      const { code, message, outcome } = failureOf(thrown as Error)
      const error = new StoreError(code, `through the proxy ${proxy.name}, ${message}`, {
        outcome: isConnected ? outcome : 'definite',
      })
      const isSilent = code === 'TIMEOUT' && performance.now() - startMs > silenceMs
      const bypassing = (hasFailed || isSilent) && this.#bypass(error)
      const mayRepeat = given.signal?.aborted !== true && (given.isRepeatable || error.outcome === 'definite')
      if (mayRepeat && (await bypassing)) return direct()
      throw error
    }
  }

  close(): void {
    this.#direct.destroy()
    this.#proxy?.agent.destroy()
  }

  /** Resolves to true if the next requests go directly. Concurrent callers share one check. */
  #bypass({ message }: StoreError): Promise<boolean> {
    const check = async (): Promise<boolean> => {
      if (!(await isPrivateAndReachable(this.#target).catch(() => false))) return false
      if (this.#isBypassed) return true
      if (directOrigins.size >= directOriginsMax) directOrigins.clear()
      directOrigins.set(this.#target.origin, performance.now() + directMs)
      const log = createJsonLog({ level: 'warn' })
      log.warn('the proxy failed for a private host, which is reached directly', {
        host: this.#target.host,
        error: message,
      })
      return true
    }
    this.#checking ??= check().finally(() => (this.#checking = undefined))
    return this.#checking
  }
}
