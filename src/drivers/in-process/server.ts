/** The side of a server that clients in the same process call, and the table in which they find it by its address. */

import { networkInterfaces } from 'node:os'
import { addressOf } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { SecureConnection } from '../../ports/net.ts'
import { every } from '../system/shared-timer.ts'
import { recheckMs } from '../tls/peer.ts'
import type { ServerSecurity } from '../tls/types.ts'
import type { PipeEnd } from './pipe.ts'

/** By `host:port`. */
export type InProcessServers = Map<string, InProcessServer>

/** What a connection would tell about a client. */
export interface Caller {
  readonly peer: string
  readonly tls: SecureConnection | undefined
  /** False once either side's certificate has expired or lost its CA. */
  isTrusted(): boolean
}

export interface InProcessCall {
  readonly end: PipeEnd
  readonly caller: Caller
  readonly metadata: Readonly<Record<string, string>> | undefined
}

/** Serves one call, and calls `over` when its end has closed. */
export type InProcessHandler = (call: InProcessCall, over: () => void) => void

/** The hosts at which a connection certainly reaches a listener on `host`. */
function hostsOf(host: string): string[] {
  if (host !== '0.0.0.0' && host !== '::') return [host]
  const family = host === '::' ? 'IPv6' : 'IPv4'
  try {
    const all = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses)
    return all.filter((one) => one.family === family).map(({ address }) => address)
  } catch {
    return [] // a sandbox may hide the interfaces
  }
}

function disconnect({ end }: InProcessCall, why: string): void {
  end.abort(new StoreError('UNAVAILABLE', `the connection broke: ${why}`))
}

export class InProcessServer {
  readonly security: ServerSecurity | undefined
  /** By path. */
  readonly handlers: Map<string, InProcessHandler> = new Map()
  readonly #servers: InProcessServers
  readonly #calls = new Set<InProcessCall>()
  readonly #stops: (() => void)[] = []
  readonly #onIdle: (() => void)[] = []

  constructor(servers: InProcessServers, security: ServerSecurity | undefined) {
    this.#servers = servers
    this.security = security
  }

  /** Call it after the port is bound, which proves that the address belongs to this server. */
  listen(host: string, port: number): void {
    for (const each of hostsOf(host)) this.#servers.set(addressOf(each, port), this)
    const recheck = (): void => {
      for (const call of this.#calls) {
        if (call.caller.isTrusted()) call.end.probe()
        else disconnect(call, 'a certificate has expired, or its CA is no longer trusted')
      }
    }
    this.#stops.push(every(recheckMs, recheck))
    if (this.security !== undefined) this.#stops.push(this.security.onChange(recheck))
  }

  /** The handler starts in a later iteration of the event loop, so that a caller's retries cannot starve it. */
  accept(handler: InProcessHandler, call: InProcessCall): void {
    const { end } = call
    const over = (): void => {
      this.#calls.delete(call)
      if (this.#calls.size === 0) for (const resolve of this.#onIdle.splice(0)) resolve()
    }
    this.#calls.add(call)
    end.onClosed = over
    end.pause()
    setImmediate(() => {
      if (end.isClosed) return
      end.resume()
      handler(call, over)
    })
  }

  /** Takes no new calls, waits up to `graceMs` for running ones, and breaks the rest. */
  async close(graceMs: number): Promise<void> {
    for (const [address, server] of this.#servers) if (server === this) this.#servers.delete(address)
    const timer = setTimeout(() => this.#calls.forEach((call) => disconnect(call, 'the node has stopped')), graceMs)
    if (this.#calls.size > 0) await new Promise<void>((resolve) => this.#onIdle.push(resolve))
    clearTimeout(timer)
    for (const stop of this.#stops.splice(0)) stop()
  }
}
