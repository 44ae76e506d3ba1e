/**
 * The simulated network: listeners, directed links, partitions and unary calls. Only encoded bytes cross it.
 *
 * As with TCP and HTTP/2, packet loss delays a message or breaks the connection. A stream never drops or reorders a
 * single message. A unary request may arrive twice, as if retried. Its rejection then has an unknown outcome, because
 * the duplicate may have been executed.
 *
 * Faults use the network's own random fork. Partitions are set by sim/cluster/nemesis.ts.
 */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { asStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import type { CallOptions, Duplex, Method, NetClient, NetServer } from '../../ports/net.ts'
import { simClock, type SimProcess, type World } from './clock.ts'
import { decodeError, encodeError } from './net-errors.ts'
import { SimStream, type StreamBinding, type StreamHandler } from './net-stream.ts'
import type { Seeded } from './seed.ts'

export interface NetFaults {
  readonly delayMinMs: number
  /** Mean of the exponential part above the minimum. */
  readonly delayMeanMs: number
  /** Probability that a message breaks its connection instead of arriving. */
  readonly lossRate: number
  /** Probability that a unary request arrives twice. */
  readonly duplicateRate: number
}

/** The ways between machines, whichever processes run on them. Each answer holds for both directions. */
export interface Links {
  /** Added to the delay of each message. */
  delayMs(client: SimProcess, address: string): number
  /** True if packets vanish without an error. */
  isDown(client: SimProcess, address: string): boolean
}

type AnyMethod = Method<unknown, unknown, unknown, unknown>
type UnaryHandler = (request: unknown, context: { signal: AbortSignal; peer: string }) => Promise<unknown>

/** The handlers of one process. */
class Listener implements NetServer {
  readonly host: SimProcess
  readonly unaries = new Map<string, { method: AnyMethod; handler: UnaryHandler }>()
  readonly streams = new Map<string, StreamBinding>()

  constructor(host: SimProcess) {
    this.host = host
  }

  unary: NetServer['unary'] = (method, handler) => {
    this.unaries.set(method.path, {
      method: method as unknown as AnyMethod,
      handler: handler as unknown as UnaryHandler,
    })
  }

  stream: NetServer['stream'] = (method, handler) => {
    this.streams.set(method.path, {
      method: method as unknown as AnyMethod,
      handler: handler as unknown as StreamHandler,
    })
  }
}

/** A unary call that waits for its answer. */
interface PendingCall {
  readonly client: SimProcess
  readonly address: string
  server: SimProcess | undefined
  /** It arrives twice. */
  twice: boolean
  readonly abort: AbortController
  settled: boolean
  settle(outcome: { reply: Uint8Array } | { error: StoreError }): void
}

export class SimNet {
  readonly world: World
  readonly random: Seeded
  faults: NetFaults
  links: Links | undefined
  readonly #listeners = new Map<string, Listener>()
  /** Directed links that carry nothing now, as `from>to`. */
  readonly #cuts = new Set<string>()
  /** Connections whose packets vanish without an error, as `client>server`. */
  readonly #drops = new Set<string>()
  readonly #streams = new Set<SimStream>()
  readonly #calls = new Set<PendingCall>()

  constructor(world: World, random: Seeded, faults: NetFaults) {
    this.world = world
    this.random = random
    this.faults = faults
  }

  /** The server port of a process; its addresses answer from now on until the process crashes. */
  listen(host: SimProcess, addresses: readonly string[]): NetServer {
    const listener = new Listener(host)
    for (const address of addresses) this.#listeners.set(address, listener)
    return listener
  }

  isCut(from: SimProcess, to: SimProcess): boolean {
    return this.#cuts.has(`${from.id}>${to.id}`)
  }

  cut(from: SimProcess, to: SimProcess): void {
    if (from !== to) this.#cuts.add(`${from.id}>${to.id}`)
  }

  /** Silently drops the packets of the connections that `client` opens to `server`, in both directions. */
  drop(client: SimProcess, server: SimProcess): void {
    this.#drops.add(`${client.id}>${server.id}`)
  }

  isDropped(client: SimProcess, server: SimProcess | undefined, address: string): boolean {
    if (this.links?.isDown(client, address) === true) return true
    return this.#drops.size > 0 && this.#drops.has(`${client.id}>${server?.id}`)
  }

  /** Heals all links and sends the messages that streams have buffered. */
  heal(): void {
    this.#cuts.clear()
    this.#drops.clear()
    for (const stream of this.#streams) stream.flushHeld()
  }

  /** Breaks every stream between two processes, as a reset connection does. */
  reset(a: SimProcess, b: SimProcess): void {
    for (const stream of this.#streams) {
      if (stream.joins(a, b)) stream.break(new StoreError('UNAVAILABLE', `connection of ${a.id} and ${b.id} was reset`))
    }
  }

  /** Removes the process's listeners and breaks its connections. */
  crash(host: SimProcess): void {
    for (const stream of this.#streams) {
      if (stream.joins(host, host)) stream.break(new StoreError('UNAVAILABLE', `${host.id} closed the connection`))
    }
    for (const [address, listener] of this.#listeners) if (listener.host === host) this.#listeners.delete(address)
    for (const call of this.#calls) {
      if (call.client === host) {
        call.settled = true
        this.#calls.delete(call)
        call.abort.abort()
      } else if (call.server === host) {
        this.#failLater(call, host, new StoreError('UNAVAILABLE', `${host.id} closed the connection`))
      }
    }
  }

  listenerAt(address: string): Listener | undefined {
    return this.#listeners.get(address)
  }

  delayMs(): number {
    const { delayMinMs, delayMeanMs } = this.faults
    return delayMinMs - Math.log(1 - this.random.unit()) * delayMeanMs
  }

  /** The delay of a message on a connection from `client` to `address`. */
  travelMs(client: SimProcess, address: string): number {
    return this.delayMs() + (this.links?.delayMs(client, address) ?? 0)
  }

  /** The client port of a process. */
  client(host: SimProcess): NetClient {
    return {
      call: (address, method, request, options) => this.#call(host, address, method, request, options),
      open: (address, method) => this.#open(host, address, method),
      close: async () => {},
    }
  }

  forget(stream: SimStream): void {
    this.#streams.delete(stream)
  }

  #open<QIn, RIn, QOut, ROut>(
    host: SimProcess,
    address: string,
    method: Method<QIn, RIn, QOut, ROut>,
  ): Duplex<QOut, RIn> {
    const stream = new SimStream(this, host, address, method as unknown as AnyMethod)
    this.#streams.add(stream)
    return stream.clientEnd as unknown as Duplex<QOut, RIn>
  }

  async #call<QIn, RIn, QOut, ROut>(
    host: SimProcess,
    address: string,
    method: Method<QIn, RIn, QOut, ROut>,
    request: QOut,
    options: CallOptions,
  ): Promise<RIn> {
    const bytes = method.encodeRequest(request)
    const reply = await new Promise<Uint8Array>((resolve, reject) => {
      const call: PendingCall = {
        client: host,
        address,
        server: undefined,
        twice: false,
        abort: new AbortController(),
        settled: false,
        settle: (outcome) => {
          if (call.settled) return
          call.settled = true
          this.#calls.delete(call)
          timer.cancel()
          options.signal?.removeEventListener('abort', cancelled)
          if ('error' in outcome) reject(call.twice ? withOutcome(outcome.error, 'unknown') : outcome.error)
          else resolve(outcome.reply)
        },
      }
      const give = (error: StoreError): void => {
        call.settle({ error })
        // The server is notified after a one-way delay, if it is reachable.
        this.world.after(this.delayMs(), `abort ${method.path}`, undefined, () => call.abort.abort())
      }
      const cancelled = (): void => give(new StoreError('CANCELLED', `call ${method.path}: cancelled`))
      const timeoutMs = options.timeoutMs + allowanceMs(simClock(this.world, host))
      const timer = this.world.after(timeoutMs / host.rate, `timeout ${method.path}`, host, () =>
        give(new StoreError('TIMEOUT', `call ${method.path} at ${address}: no answer in ${timeoutMs} ms`)),
      )
      this.#calls.add(call)
      if (options.signal?.aborted === true) cancelled()
      else options.signal?.addEventListener('abort', cancelled)
      if (!call.settled) this.#send(call, address, method as unknown as AnyMethod, bytes)
    })
    return method.decodeReply(reply)
  }

  #send(call: PendingCall, address: string, method: AnyMethod, bytes: Uint8Array): void {
    const times = this.random.chance(this.faults.duplicateRate) ? 2 : 1
    call.twice = times > 1
    for (let i = 0; i < times; i++) {
      const target = this.listenerAt(address)
      if (this.isDropped(call.client, target?.host, address)) return
      if (target !== undefined && (this.isCut(call.client, target.host) || this.random.chance(this.faults.lossRate))) {
        if (i === 0) this.#lose(call, target.host)
        continue
      }
      const label = `${call.client.id}>${address} ${method.path}`
      this.world.after(this.travelMs(call.client, address), label, target?.host, () =>
        this.#arrive(call, address, method, bytes),
      )
      if (target === undefined) return
      call.server = target.host
    }
  }

  #arrive(call: PendingCall, address: string, method: AnyMethod, bytes: Uint8Array): void {
    const target = this.listenerAt(address)
    const found = target?.unaries.get(method.path)
    if (target === undefined || found === undefined) {
      const error = new StoreError('UNAVAILABLE', `call ${method.path} at ${address}: connection refused`)
      this.world.after(this.delayMs(), 'refused', call.client, () => call.settle({ error }))
      return
    }
    call.server = target.host
    const context = { signal: call.abort.signal, peer: call.client.id }
    const { incarnation } = target.host
    const answer = (outcome: { reply: Uint8Array } | { error: StoreError }): void => {
      if (target.host.incarnation !== incarnation || call.settled) return
      this.#answer(call, target.host, method, outcome)
    }
    Promise.resolve()
      .then(async () => await found.handler(found.method.decodeRequest(bytes.slice()), context))
      .then(
        (reply) => answer({ reply: found.method.encodeReply(reply) }),
        (thrown: unknown) => answer({ error: decodeError(encodeError(thrown, method.path)) }),
      )
      .catch((thrown: unknown) => answer({ error: asStoreError(thrown, method.path) }))
  }

  #answer(
    call: PendingCall,
    server: SimProcess,
    method: AnyMethod,
    outcome: { reply: Uint8Array } | { error: StoreError },
  ): void {
    if (this.isDropped(call.client, server, call.address)) return
    if (this.isCut(server, call.client) || this.random.chance(this.faults.lossRate)) {
      this.#lose(call, server)
      return
    }
    const label = `${server.id}>${call.client.id} answer ${method.path}`
    this.world.after(this.travelMs(call.client, call.address), label, call.client, () => call.settle(outcome))
  }

  /** Loses a message: either the connection breaks soon, or the caller waits until its deadline. */
  #lose(call: PendingCall, other: SimProcess): void {
    if (this.random.chance(0.5)) return
    this.#failLater(call, other, new StoreError('UNAVAILABLE', `connection of ${call.client.id} and ${other.id} broke`))
  }

  #failLater(call: PendingCall, other: SimProcess, error: StoreError): void {
    const label = `${other.id}>${call.client.id} broken`
    this.world.after(this.delayMs() + this.random.between(0, 200), label, call.client, () => call.settle({ error }))
  }
}
