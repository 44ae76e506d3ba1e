/** Connects through a proxy: to the proxy itself for HTTP, and through a CONNECT tunnel for HTTPS. */

import { once } from 'node:events'
import { Agent, type AgentOptions, type IncomingMessage, request } from 'node:http'
import { connect, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { withoutBrackets } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { allowUnreadRecords } from '../net/new-tls-socket.ts'
import { type HttpProxy, portOfUrl } from './proxy-variables.ts'

const connectMs = 10_000

export function proxyRefusal(status: number | undefined, outcome: 'definite' | 'unknown'): StoreError {
  const advice = status === 407 ? "check the user and password in the proxy's URL" : 'check the proxy and NO_PROXY'
  return new StoreError('UNAVAILABLE', `the answer was HTTP status ${status}: ${advice}`, { outcome })
}

function identityOf(host: string): { host: string; servername: string } {
  return { host, servername: isIP(host) === 0 ? host : '' }
}

/** For one origin. A request gets its socket only after every handshake, so until then it has sent nothing. */
export class ProxyAgent extends Agent {
  readonly protocol: string
  readonly defaultPort: number
  readonly #proxy: HttpProxy
  readonly #target: URL
  readonly #ca: string | undefined
  readonly #opening = new Set<AbortController>()

  /** `ca` is for the target. The proxy's own certificate needs one of the system's CAs. */
  constructor(proxy: HttpProxy, target: URL, ca: string | undefined, options: AgentOptions) {
    super(options)
    this.protocol = target.protocol
    this.defaultPort = target.protocol === 'https:' ? 443 : 80
    this.#proxy = proxy
    this.#target = target
    this.#ca = ca
  }

  override createConnection(_options: unknown, onSocket?: (error: Error | null, socket: Socket) => void): undefined {
    const { host, port, isTls } = this.#proxy
    const socket = isTls ? connectTls({ ...identityOf(host), port }) : connect({ host, port })
    // `#open` gets an error, and later the request that has the socket.
    socket.setNoDelay().on('error', () => undefined)
    const limit = new AbortController()
    const timer = setTimeout(() => limit.abort(), connectMs)
    const failed = (error: Error): void => {
      const late = new StoreError('TIMEOUT', `no connection within ${connectMs / 1000} s`, { outcome: 'definite' })
      onSocket?.(limit.signal.aborted ? late : error, socket.destroy())
    }
    this.#opening.add(limit)
    this.#open(socket, limit.signal)
      .finally(() => {
        clearTimeout(timer)
        this.#opening.delete(limit)
      })
      .then((opened) => onSocket?.(null, opened), failed)
  }

  override destroy(): void {
    for (const limit of this.#opening) limit.abort()
    super.destroy()
  }

  async #open(socket: Socket, signal: AbortSignal): Promise<Socket> {
    const { hostname, protocol } = this.#target
    await once(socket, this.#proxy.isTls ? 'secureConnect' : 'connect', { signal })
    if (this.#proxy.isTls) allowUnreadRecords(socket)
    if (protocol === 'http:') return socket
    const path = `${hostname}:${portOfUrl(this.#target)}`
    const headers = { ...this.#proxy.headers, host: path, connection: 'keep-alive' }
    const tunnel = request({ method: 'CONNECT', path, headers, createConnection: () => socket })
    tunnel.on('error', () => undefined).end()
    const [{ statusCode = 0 }] = (await once(tunnel, 'connect', { signal })) as [IncomingMessage]
    if (statusCode < 200 || statusCode >= 300) throw proxyRefusal(statusCode, 'definite')
    const secured = connectTls({ ...identityOf(withoutBrackets(hostname)), socket, ca: this.#ca })
    await once(
      secured.on('error', () => undefined),
      'secureConnect',
      { signal },
    )
    return allowUnreadRecords(secured)
  }
}
