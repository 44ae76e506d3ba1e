/**
 * Serves the Meta call table as unary methods and on the Session stream, with one limit on calls in flight, metrics,
 * and a drain for graceful shutdown. Every request passes the guard (meta/access) first.
 *
 * A session whose client stops reading is paused. See outbox.ts for its backlog, and callers.ts for cancellation.
 */

import { shortLived } from '../../base/async/short-lived.ts'
import type { Histogram } from '../../base/histogram.ts'
import { peerIpOf } from '../../model/address.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import { formatTrace } from '../../model/ids.ts'
import type { Duplex, Method, NetServer } from '../../ports/net.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaCalls, metaMethods, type SessionCall } from '../../wire/methods.ts'
import type { SessionRequest } from '../../wire/session-frames.ts'
import { type CallRule, callRules } from '../access/call-rules.ts'
import type { ConnectionGuard, Guard } from '../access/guard.ts'
import type { NativeCalls } from '../usage/native-calls.ts'
import { batchGuards } from '../batch/calls.ts'
import { type Caller, Callers, UnaryCaller } from './callers.ts'
import type { MemberNotices } from './member-notices.ts'
import { Outbox } from './outbox.ts'
import { beginSpan, failSpan } from '../../telemetry/request-span.ts'
import { slowMs, RateLimitedLog } from '../../telemetry/rate-limited-log.ts'
import type { Handler, MetaCalls } from './deps.ts'
import { ticketOf } from './propose.ts'

/** Calls in flight over all clients: about 100 MB if all were the largest commit. */
const callsMax = 4_096
/** Calls in flight on one session. */
const sessionCallsMax = 1_024
const overloadedRetryMs = 50

/** Errors that are routine for clients and indicate no problem on this node. */
const routine: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ALREADY_EXISTS',
  'CANCELLED',
  'CONDITION_FAILED',
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'NOT_LEADER',
  'SHUTTING_DOWN',
])

/** The handler of a call that is chosen at run time. */
type AnyHandler = Handler<unknown, unknown>
type SessionStream = Duplex<holdfast.v1.MetaReply.$Properties, SessionRequest>

export interface MetaService {
  /** From now on every call is refused with SHUTTING_DOWN; resolves when none is in flight. */
  drain(): Promise<void>
}

export interface ServeHost {
  /** Undefined until the node belongs to a cluster. */
  clusterId(): string | undefined
  isLeader(): boolean
  /** A client was answered after it had spent `waitedMs` looking for the leader. */
  waited(waitedMs: number): void
  /** A client or gateway at this IP address was answered. */
  served?(host: string): void
  /** Absent where the handlers run without a node. */
  readonly members?: MemberNotices
  /** Undefined only in a simulated node, which has no security. */
  readonly guard?: Guard | undefined
  readonly usage?: NativeCalls | undefined
}

export function serveMeta(
  server: NetServer,
  calls: MetaCalls,
  env: Pick<Env, 'clock' | 'metrics' | 'log' | 'tracer'>,
  host: ServeHost,
): MetaService {
  const gate = new Gate(env)
  const outbox = new Outbox()
  for (const name of Object.keys(metaCalls) as SessionCall[]) {
    server.unary(metaCalls[name] as Method<unknown, unknown, unknown, unknown>, async (request, context) => {
      const route = { calls, gate, guard: host.guard?.open(context), peer: context.peer }
      const caller = new UnaryCaller(context)
      try {
        const reply = await answer(route, name, request, caller)
        host.usage?.answered(name, request, caller.principal, false)
        return reply
      } catch (error) {
        host.usage?.answered(name, request, caller.principal, false, asStoreError(error, 'answer a call').code)
        throw error
      }
    })
  }
  server.stream(metaMethods.session, (stream, context) =>
    serveSession(stream, { calls, gate, guard: host.guard?.open(context), peer: context.peer }, outbox, host, env),
  )
  return { drain: () => gate.drain() }
}

/** What answers the calls of one stream or unary call. */
interface Route {
  readonly calls: MetaCalls
  readonly gate: Gate
  readonly guard: ConnectionGuard | undefined
  readonly peer: string
}

/**
 * Answers one call. The guard comes before the gate, so that callers who wait to be refused take no place from the
 * others. `envelope` is set on the Session stream.
 */
function answer(
  { calls, gate, guard, peer }: Route,
  name: SessionCall,
  request: unknown,
  caller: Caller,
  envelope?: SessionRequest,
): Promise<unknown> {
  caller.peer = peer
  if (name === 'batch' && guard !== undefined) batchGuards.set(caller, guard)
  const handler = calls[name] as AnyHandler
  const trace = envelope?.trace ?? 0
  if (guard === undefined || gate.draining) {
    return gate.run(name, () => handler(request, envelope && ticketOf(envelope), caller), trace)
  }
  let admitted = false
  // The gate counts a refusal like any other failure.
  const refused = (error: unknown): Promise<unknown> =>
    admitted ? Promise.reject(error) : gate.run(name, () => Promise.reject(error), trace)
  try {
    const rule = callRules[name] as CallRule<unknown, unknown>
    const call = { method: metaCalls[name], rule, request, ticket: envelope && ticketOf(envelope), caller, trace }
    const answered = guard.run(call, (allowed, ticket) => {
      admitted = true
      return gate.run(name, () => handler(allowed, ticket, caller), trace)
    })
    return admitted ? answered : answered.catch(refused)
  } catch (error) {
    return refused(error)
  }
}

/** Admission control and metrics for calls. */
class Gate {
  readonly #env: Pick<Env, 'clock' | 'metrics' | 'log'>
  readonly #troubles: RateLimitedLog
  /** Latency by call name. */
  readonly #seconds = new Map<string, Histogram>()
  #running = 0
  #idle: (() => void)[] = []
  #draining = false

  constructor(env: Pick<Env, 'clock' | 'metrics' | 'log'>) {
    this.#env = env
    this.#troubles = new RateLimitedLog(env.log, env.clock)
  }

  /** True once `run` refuses every call. */
  get draining(): boolean {
    return this.#draining
  }

  /** Runs one call. Any failure, even a synchronous one, becomes a rejection with a StoreError. */
  run<T>(name: string, work: () => Promise<T>, trace = 0): Promise<T> {
    const refusal = this.#refusal()
    if (refusal !== undefined) return Promise.reject(refusal)
    const startedMs = this.#env.clock.monotonicMs()
    this.#running++
    let under: Promise<T>
    try {
      under = work()
    } catch (cause) {
      return Promise.reject(this.#failed(name, startedMs, cause, trace))
    }
    return under.then(
      (value) => {
        this.#left(name, startedMs, trace)
        return value
      },
      (cause: unknown) => {
        throw this.#failed(name, startedMs, cause, trace)
      },
    )
  }

  #refusal(): StoreError | undefined {
    if (this.#draining) return new StoreError('SHUTTING_DOWN', 'this meta node is stopping: ask another one')
    return this.#running >= callsMax ? overloaded('this meta node') : undefined
  }

  #failed(name: string, startedMs: number, cause: unknown, trace: number): StoreError {
    const error = asStoreError(cause, `answer ${name}`)
    if (error.code === 'INTERNAL') this.#env.log.error('call failed by a bug', { call: name, reason: error.message })
    this.#env.metrics.count('holdfast_meta_call_failures_total', 1, { call: name, code: error.code })
    if (trace > 0 && !routine.has(error.code)) {
      const { code, message } = error
      this.#troubles.info('call failed', { trace: formatTrace(trace), call: name, code, reason: message })
    }
    this.#left(name, startedMs, 0)
    return error
  }

  #left(name: string, startedMs: number, trace: number): void {
    const { clock, metrics } = this.#env
    this.#running--
    let seconds = this.#seconds.get(name)
    if (seconds === undefined) {
      seconds = metrics.histogram('holdfast_meta_call_seconds', { call: name })
      this.#seconds.set(name, seconds)
    }
    const ms = clock.monotonicMs() - startedMs
    seconds.observe(ms / 1000)
    // A reader of changes asks to wait.
    if (ms >= slowMs && trace > 0 && name !== 'readChanges') {
      this.#troubles.info('slow call', { trace: formatTrace(trace), call: name, ms: Math.round(ms) })
    }
    if (this.#running === 0) for (const wake of this.#idle.splice(0)) wake()
  }

  async drain(): Promise<void> {
    this.#draining = true
    if (this.#running > 0) await new Promise<void>((resolve) => this.#idle.push(resolve))
  }
}

function overloaded(what: string): StoreError {
  return new StoreError('OVERLOADED', `${what} has too many calls in flight: try again in ${overloadedRetryMs} ms`, {
    details: { retryAfterMs: overloadedRetryMs },
  })
}

/** Sends messages that answer no call. */
function notifier(
  stream: SessionStream,
  outbox: Outbox,
  host: ServeHost,
): (notice: holdfast.v1.MetaReply.$Properties) => void {
  return (notice) => {
    stream.send({ clusterId: host.clusterId() ?? '', ...notice })
    outbox.sent(stream)
  }
}

function serveSession(
  stream: SessionStream,
  route: Route,
  outbox: Outbox,
  host: ServeHost,
  { clock, tracer }: Pick<Env, 'clock' | 'tracer'>,
): void {
  const notify = notifier(stream, outbox, host)
  const callers = new Callers(clock, (progressingCall) => notify({ progressingCall }))
  const from = peerIpOf(route.peer)
  let running = 0
  let ended = false
  let closed = false
  let isGateway = false
  /** Set from the client's request for the member list until a call has shown that it may know them. */
  let known: readonly string[] | undefined
  let unsubscribe: (() => void) | undefined
  const subscribe = (): void => {
    if (known === undefined || closed) return
    unsubscribe ??= host.members?.subscribe(known, (memberList) => notify({ memberList }))
    known = undefined
  }
  // Built field by field, because a polymorphic spread costs more than the encoding.
  const reply = (call: number, body: SessionCall | 'error', value: unknown): void => {
    if (closed) return
    const clusterId = route.guard?.isStranger === true ? '' : (host.clusterId() ?? '')
    const message: Record<string, unknown> = { call, body, clusterId }
    message[body] = value
    if (!stream.send(message)) stream.pause()
    outbox.sent(stream)
  }
  const settle = (call: number): void => {
    callers.answered(call)
    running--
    if (ended && running === 0 && !closed) stream.end()
  }
  stream.onDrain(() => stream.resume())
  stream.onEnd(() => {
    ended = true
    if (running === 0 && !closed) stream.end()
  })
  stream.onClose(() => {
    closed = true
    unsubscribe?.()
    callers.close()
    outbox.closed(stream)
  })
  const fail = (call: number, error: StoreError): void => {
    callers.mayLeave()
    if (error.code === 'NOT_FOUND') subscribe()
    reply(call, 'error', errorDetail(error, host))
  }
  stream.onMessage((request) => {
    const { call, body } = request
    if (request.knownMembers) known = request.knownMembers.addresses
    isGateway ||= request.isGateway
    if (body === undefined) {
      if (request.cancel) callers.cancel(call)
      else fail(call, request.refusal ?? unknownCall())
      return
    }
    if (running >= sessionCallsMax) return fail(call, overloaded('this session'))
    running++
    const span = beginSpan(tracer, metaCalls[body], request)
    const caller = callers.enter(call, request.timeoutMs)
    if (request.openObject?.wantsUnconfirmed)
      caller.sendUnconfirmed = shortLived((unconfirmed) => reply(call, body, { unconfirmed }))
    answer(route, body, request[body], caller, request).then(
      (value) => {
        span?.end()
        host.usage?.answered(body, request[body], caller.principal, isGateway)
        subscribe()
        try {
          reply(call, body, value)
        } catch (cause) {
          // For example, the reply is too large. That must not affect other calls on the stream.
          fail(call, asStoreError(cause, `answer ${body}`))
        }
        const { isClientTraffic } = metaCalls[body]
        if (isClientTraffic || body === 'announceGateway') host.served?.(from)
        if (request.waitedMs > 0 && isClientTraffic) host.waited(request.waitedMs)
        settle(call)
      },
      (cause: unknown) => {
        failSpan(span, cause)
        const error = asStoreError(cause, 'answer a call')
        host.usage?.answered(body, request[body], caller.principal, isGateway, error.code)
        fail(call, error)
        settle(call)
      },
    )
  })
}

function unknownCall(): StoreError {
  return new StoreError('INVALID_ARGUMENT', 'a session request without a known call: use proto/holdfast/v1/meta.proto')
}

function errorDetail(error: StoreError, host: ServeHost): holdfast.v1.ErrorDetail.$Properties {
  return {
    code: error.code,
    // A lone surrogate, from a truncated name, would make the whole reply undecodable.
    message: error.message.toWellFormed(),
    definite: error.outcome === 'definite',
    leader: [...(error.details.leader ?? [])],
    retryAfterMs: error.details.retryAfterMs ?? 0,
    suggestion: error.details.suggestion ?? '',
    reason: error.details.reason ?? '',
    versionId: error.details.versionId ?? '',
    fromLeader: error.code === 'UNAVAILABLE' && host.isLeader(),
  }
}
