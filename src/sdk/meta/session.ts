/**
 * Calls to the metadata leader over one long-lived Session stream, pipelined and matched by id.
 *
 * Finds the leader by itself: NOT_LEADER names it, a broken or silent stream moves on to the next known address. A call
 * is retried by the error table: elsewhere, later, or not at all. A write whose outcome is unknown is repeated only
 * because it carries a commit id or a ticket of the client's session (or is harmless twice); `afterUnknown` settles the
 * one question left without a session, what a refusal means when an earlier attempt may have done the work. All nodes
 * must be of one cluster (cluster-pin.ts).
 *
 * Invariant: every call settles: by its answer, its signal, or the retry time.
 */

import { PauseAwareClock } from '../../base/async/pause-aware-clock.ts'
import { asStoreError, type ErrorCode, errorTable, StoreError, withOutcome } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { SessionCall } from '../../wire/methods.ts'
import { hostOf, preferHosts } from '../transport/addresses.ts'
import { ClusterPin } from './cluster-pin.ts'
import type { MetaCaller, MetaCallOptions, MetaReplyOf, MetaRequestOf } from './calls.ts'
import { askLink, Link } from './link.ts'
import { RetryPace } from '../call/retry.ts'
import { abortReason, sleep, withSignal } from '../call/scope.ts'

/** Free redirects in a row before redirects wait like any retry. */
const redirectsFree = 3
const learnedMax = 16
/**
 * A node that fell silent is not asked again for so long while there are others: until they have elected another leader they
 * name the old one, and a new connection to a process that hangs is given up late. One that only paused is found again after it.
 */
const silentMs = 500

export interface MetaTimes {
  /** How long one call is retried. */
  readonly retryMs: number
  /** The same while no meta node has ever answered this client. */
  readonly connectMs: number
  /** Silence after which one attempt is given up and another node is asked. */
  readonly attemptMs: number
}

export const metaTimesDefault: MetaTimes = { retryMs: 20_000, connectMs: 5_000, attemptMs: 4_000 }

/** Refusals that the log answers: in a session the first one's answer, so that nothing was changed by any attempt. */
const answeredOnce: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'CONDITION_FAILED',
  'CONFLICT',
  'FENCED',
  'INVALID_ARGUMENT',
  'QUOTA_EXCEEDED',
])

/** True for failures that another attempt may overcome, without the caller's help. */
export function worthRetry(code: ErrorCode): boolean {
  if (code === 'NO_SPACE' || code === 'NO_PLACEMENT' || code === 'CORRUPT' || code === 'DISK_FAILED') return false
  const { retry } = errorTable[code]
  return retry === 'now-elsewhere' || retry === 'after-delay'
}

/** The same failure of a call whose earlier attempt may have been carried out. */
function asUnknown(error: StoreError): StoreError {
  return withOutcome(error, 'unknown')
}

/** What went wrong in a few words, without the method and address that a transport's error begins with. */
function shortReason(error: StoreError): string {
  if (error.code === 'TIMEOUT') return 'no answer in time'
  return error.message.replace(/^\/\S+ at \S+: /, '')
}

/** What a call ends with that is not tried again. `unknown`: an earlier attempt may have been carried out. */
function settle<K extends SessionCall>(
  error: StoreError,
  unknown: boolean,
  options: MetaCallOptions<K>,
): MetaReplyOf<K> {
  if (options.ticket !== undefined) {
    // A session that is gone carries nothing out, and one that is there answers every attempt like the first.
    const definite = error.code === 'SESSION_EXPIRED' ? !unknown : answeredOnce.has(error.code)
    if (definite) throw withOutcome(error, 'definite')
  }
  if (!unknown) throw error
  const settled = options.afterUnknown?.(error)
  if (settled !== undefined) return settled
  throw asUnknown(error)
}

export class MetaClient implements MetaCaller {
  readonly #env: Env
  /** Counts how long calls are tried: a standstill of this process is no reason to give one up. */
  readonly #running: PauseAwareClock
  readonly #seeds: readonly string[]
  /** Hosts of the seeds: of several addresses of a leader, those on them are tried first. */
  readonly #hosts: ReadonlySet<string>
  readonly #times: MetaTimes
  readonly #pace: RetryPace
  readonly #pin: ClusterPin
  #order: readonly string[]
  #at = 0
  #link: Link | undefined
  #everAnswered = false
  /** When a meta node last answered that it does not lead. */
  #refusedMs = Number.NEGATIVE_INFINITY
  #closed = false
  /** The node that fell silent last, and until when it is left alone. */
  #silent = { address: '', untilMs: 0 }

  /** `seeds`: addresses of meta nodes, at least one. */
  constructor(env: Env, seeds: readonly string[], times: MetaTimes = metaTimesDefault) {
    this.#env = env
    this.#running = new PauseAwareClock(env.clock)
    this.#seeds = seeds
    this.#hosts = new Set(seeds.map(hostOf))
    this.#times = times
    this.#pace = new RetryPace(env.entropy)
    this.#order = seeds
    this.#pin = new ClusterPin(env, seeds, (error) => this.#link?.destroy(error))
  }

  async call<K extends SessionCall>(
    kind: K,
    request: MetaRequestOf<K>,
    options: MetaCallOptions<K>,
  ): Promise<MetaReplyOf<K>> {
    const { clock } = this.#env
    const startMs = clock.monotonicMs()
    const triedSinceMs = this.#running.monotonicMs()
    let unknown = false
    let redirects = 0
    /** What went wrong last, by itself and not by the caller giving up. What this program lacks says more than nodes do meanwhile. */
    let last: StoreError | undefined
    const gaveUp = (): StoreError => this.#gaveUp(kind, options.signal, last, unknown, clock.monotonicMs() - startMs)
    await this.checked(options.signal)
    for (let attempt = 1; ; attempt++) {
      if (options.signal.aborted) throw gaveUp()
      const refusal = this.#pin.refusal()
      if (refusal !== undefined) throw unknown ? asUnknown(refusal) : refusal
      if (this.#closed) {
        const outcome = unknown ? 'unknown' : 'definite'
        throw new StoreError('CANCELLED', `${kind}: the connection was closed by the caller`, { outcome })
      }
      const link = this.#current()
      const waitedMs = attempt === 1 ? 0 : clock.monotonicMs() - startMs
      const answer = await this.#attempt(link, kind, request, options, waitedMs)
      const foreign = this.#pin.refusal()
      if (foreign !== undefined) throw asUnknown(foreign)
      if (answer.ok) return answer.reply
      const { error } = answer
      if (options.signal.aborted) {
        // This attempt was on its way, whatever the ones before ended with.
        if (error.outcome === 'unknown') unknown = true
        throw gaveUp()
      }
      if (last?.details.isLocal !== true) last = error
      if (!worthRetry(error.code) || options.final?.(error) === true) return settle(error, unknown, options)
      if (error.outcome === 'unknown') unknown = true
      const hinted = this.#moveOn(link, error)
      const limitMs = this.#everAnswered ? this.#times.retryMs : this.#times.connectMs
      const spentMs = this.#running.monotonicMs() - triedSinceMs
      if (spentMs >= limitMs) throw this.#exhausted(kind, last, unknown, spentMs)
      options.failing?.(this.#exhausted(kind, last, unknown, spentMs))
      if (hinted && redirects++ < redirectsFree) continue
      const delayMs = this.#pace.delayMs(attempt, error.details.retryAfterMs)
      await sleep(this.#running, delayMs, options.signal).catch(() => undefined)
    }
  }

  async #attempt<K extends SessionCall>(
    link: Link,
    kind: K,
    request: MetaRequestOf<K>,
    options: MetaCallOptions<K>,
    waitedMs: number,
  ): Promise<{ ok: true; reply: MetaReplyOf<K> } | { ok: false; error: StoreError }> {
    const { attemptMs } = this.#times
    // A node that never answered is given less time: most likely it is not there.
    const timeoutMs = link.answered ? (options.attemptMs ?? attemptMs) : Math.max(options.attemptMs ?? 0, attemptMs / 2)
    try {
      const ticket = options.ticket?.()
      const { signal, trace } = options
      const asked = options.latest?.() ?? request
      const reply = await askLink(link, kind, asked, { signal, timeoutMs, ticket, trace, waitedMs })
      this.#everAnswered = true
      this.#pace.succeeded()
      return { ok: true, reply }
    } catch (error) {
      const failure = asStoreError(error, kind)
      if (link.answered) this.#everAnswered = true
      if (failure.code === 'NOT_LEADER' || failure.code === 'NO_QUORUM') this.#refusedMs = this.#running.monotonicMs()
      return { ok: false, error: failure }
    }
  }

  /** Resolves when the client knows which cluster it talks to, as far as the seeds tell. Rejects when the signal aborts. */
  async checked(signal: AbortSignal): Promise<void> {
    const checked = this.#pin.checked()
    if (checked !== undefined) await withSignal(checked, signal)
  }

  /** Why nothing may be sent any more; undefined while all nodes are of one cluster. */
  refusal(): StoreError | undefined {
    return this.#pin.refusal()
  }

  /** Opens a stream of its own to one node, watched for its cluster like the client's. */
  openLink(address: string): Link {
    return new Link(this.#env, address, this.#running, (clusterId) => this.#pin.see(address, clusterId))
  }

  #current(): Link {
    if (this.#link?.closed === true) this.#link = undefined
    const address = this.#order[this.#at] as string
    this.#link ??= this.openLink(address)
    return this.#link
  }

  /** Leaves `link` for where `error` says the leader is, or for the next address. True when the error named one. */
  #moveOn(link: Link, error: StoreError): boolean {
    if (error.code === 'OVERLOADED') return false
    // Another call that shared the link may have moved on already.
    if (this.#link !== link && this.#link !== undefined) return true
    link.retire()
    this.#link = undefined
    const nowMs = this.#env.clock.monotonicMs()
    if (link.silent) this.#silent = { address: link.address, untilMs: nowMs + silentMs }
    const left = nowMs < this.#silent.untilMs ? this.#silent.address : undefined
    const leader = error.code === 'NOT_LEADER' ? (error.details.leader ?? []) : []
    // All addresses of a hint are those of one node.
    const gone = left !== undefined && leader.includes(left)
    const hints = gone ? [] : preferHosts(leader.slice(0, learnedMax), this.#hosts)
    if (hints.length > 0 && !hints.includes(link.address)) {
      this.#order = [...hints, ...this.#seeds.filter((seed) => !hints.includes(seed))]
      this.#at = 0
      return true
    }
    this.#at = (this.#at + 1) % this.#order.length
    if (this.#order[this.#at] === left) this.#at = (this.#at + 1) % this.#order.length
    return false
  }

  /** The caller's time is over, or it cancelled: the error says what stood in the way, where anything did. */
  #gaveUp(
    kind: string,
    signal: AbortSignal,
    last: StoreError | undefined,
    unknown: boolean,
    spentMs: number,
  ): StoreError {
    const reason = abortReason(signal)
    if (reason.code !== 'TIMEOUT' || last === undefined) return unknown ? asUnknown(reason) : reason
    return this.#exhausted(kind, last, unknown, spentMs)
  }

  #exhausted(kind: string, error: StoreError, unknown: boolean, spentMs: number): StoreError {
    const outcome = unknown ? 'unknown' : 'definite'
    const asked = this.#seeds.join(', ')
    if (error.details.isLocal === true) return withOutcome(error, outcome)
    if (!this.#everAnswered) {
      return new StoreError(
        'UNAVAILABLE',
        `no meta node answers at ${asked} (${shortReason(error)}): is the cluster running? check --meta or run "holdfast up"`,
        { cause: error, outcome },
      )
    }
    if (error.code === 'NOT_LEADER' || error.code === 'NO_QUORUM' || error.code === 'UNAVAILABLE') {
      const seconds = Math.max(1, Math.round(spentMs / 1000))
      if (error.code === 'UNAVAILABLE' && this.#running.monotonicMs() - this.#refusedMs > spentMs) {
        const message = `${kind}: no meta node answered within ${seconds} s (asked ${asked}; last: ${shortReason(error)}): check that they run and can be reached`
        return new StoreError('NO_QUORUM', message, { cause: error, outcome })
      }
      return new StoreError(
        'NO_QUORUM',
        `${kind}: no meta node leads (asked ${asked} for ${seconds} s; last: ${shortReason(error)}): a majority of the meta nodes must be up`,
        { cause: error, outcome },
      )
    }
    return withOutcome(error, outcome)
  }

  close(): void {
    this.#closed = true
    this.#pin.close()
    this.#link?.destroy()
    this.#link = undefined
  }
}
