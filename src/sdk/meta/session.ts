/**
 * Sends calls to the meta leader, with leader discovery and retries.
 *
 * NOT_LEADER redirects to the leader, and a broken or silent stream moves on to the next address. The error table
 * decides whether and when to retry. Retrying a write with an unknown outcome is safe because it has a commit id or a
 * session ticket, or is idempotent. Without a session, `afterUnknown` interprets a rejection that follows such an
 * attempt. A refused credential is retried only if it has been replaced since, and a failed TLS handshake
 * only on other nodes (tls-failures.ts).
 * While a node is silent or attempts keep failing, the client also asks all nodes for the leader (failover.ts),
 * including the members that it has learned of (member-addresses.ts).
 *
 * Invariant: every call settles, by its reply, its signal or the retry timeout.
 */

import { allowanceMs, observedDelayMs } from '../../base/delay/observed-delay.ts'
import { PauseAwareClock } from '../../base/async/pause-aware-clock.ts'
import { hostOf } from '../../model/address.ts'
import { asStoreError, type ErrorCode, errorTable, StoreError, withOutcome } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { SessionCall } from '../../wire/methods.ts'
import { preferHosts } from '../transport/addresses.ts'
import { ClusterPin } from './cluster-pin.ts'
import type { MetaCaller, MetaCallOptions, MetaReplyOf, MetaRequestOf } from './calls.ts'
import { Failover } from './failover.ts'
import { askLink, Link } from './link.ts'
import { MemberAddresses } from './member-addresses.ts'
import { TlsFailures } from './tls-failures.ts'
import { RetryPolicy } from '../call/retry.ts'
import { abortReason, withSignal } from '../call/scope.ts'
import type { RenewingKey } from '../roles/renewing-key.ts'

/** Redirects that are followed without backoff. */
const redirectsFree = 3
/** The search for the leader begins after this many failed attempts, or this long without a new link's first reply. */
const searchAttempts = 3
const searchAfterMs = 200
const learnedMax = 16
/**
 * How long a silent node is skipped. The others redirect to it until they elect a new leader, and a new connection to a
 * hung process is slow to fail. A node that only paused is tried again afterwards.
 */
const silentMs = 500
/**
 * An abandoned read loses its work, so a node that was too slow for one attempt gets a longer one. It may hang instead,
 * so that attempt takes only a share of the time that is left.
 */
const busyAttemptMs = 12_000
const busyShare = 0.75

export interface MetaTimes {
  /** How long one call is retried. */
  readonly retryMs: number
  /** The same while no meta node has ever answered this client. */
  readonly connectMs: number
  /** Timeout of one attempt, after which another node is tried. */
  readonly attemptMs: number
  /** Extends every wait for a silent node, on a link where calls queue behind chunks. */
  readonly queueMs?: number
}

export const metaTimesDefault: MetaTimes = { retryMs: 20_000, connectMs: 5_000, attemptMs: 4_000 }

/**
 * Rejections decided by the state machine. A session replays the first reply, so they prove that no attempt applied.
 */
const answeredOnce: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'CONDITION_FAILED',
  'CONFLICT',
  'FENCED',
  'INVALID_ARGUMENT',
  'QUOTA_EXCEEDED',
])

/** True for failures that another attempt, or another meta node, may not have. */
export function isRetryable(code: ErrorCode): boolean {
  if (code === 'NO_SPACE' || code === 'NO_PLACEMENT' || code === 'CORRUPT' || code === 'DISK_FAILED') return false
  if (code === 'TLS_FAILED') return true
  const { retry } = errorTable[code]
  return retry === 'now-elsewhere' || retry === 'after-delay'
}

function asUnknown(error: StoreError): StoreError {
  return withOutcome(error, 'unknown')
}

/** Whether `error` says more than an earlier failure of the same call. */
function supersedes(error: StoreError, earlier: StoreError, isSameNode: boolean): boolean {
  if (earlier.details.isLocal === true) return false
  // Between two attempts at the leader, the client passes members that redirect it or are down.
  return earlier.details.isFromLeader !== true || isSameNode || !suggestsNoLeader(error)
}

function suggestsNoLeader({ code, details }: StoreError): boolean {
  if (details.isLocal === true || details.isFromLeader === true) return false
  return code === 'NOT_LEADER' || code === 'NO_QUORUM' || code === 'UNAVAILABLE'
}

/** The error message without the method and address that the transport prefixes. */
function shortReason(error: StoreError): string {
  if (error.code === 'TIMEOUT') return 'no answer in time'
  return error.message.replace(/^\/\S+ at \S+: /, '')
}

/** Users see a TLS error as it is, so it names the node instead of the method. */
function named(error: StoreError, address: string): StoreError {
  if (error.code !== 'TLS_FAILED') return error
  return new StoreError('TLS_FAILED', `meta node ${address}: ${shortReason(error)}`, { cause: error })
}

/** The result of a call that is not retried. `unknown`: an earlier attempt may have been executed. */
function settle<K extends SessionCall>(
  error: StoreError,
  unknown: boolean,
  options: MetaCallOptions<K>,
): MetaReplyOf<K> {
  if (options.ticket !== undefined) {
    // An expired session executes nothing, and a live one answers every attempt like the first.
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
  /** Measures retry time, excluding pauses of this process. */
  readonly #running: PauseAwareClock
  readonly #seeds: readonly string[]
  /** Hosts of the seeds. A leader's addresses on these hosts are tried first. */
  readonly #hosts: ReadonlySet<string>
  readonly #times: MetaTimes
  readonly #retries: RetryPolicy
  readonly #pin: ClusterPin
  readonly #members: MemberAddresses
  readonly #failover: Failover
  readonly #key: RenewingKey | undefined
  #order: readonly string[]
  #at = 0
  #link: Link | undefined
  /** The link that the last search led to. */
  #found: Link | undefined
  #everAnswered = false
  /** When a meta node last answered NOT_LEADER or NO_QUORUM. */
  #refusedMs = Number.NEGATIVE_INFINITY
  #closed = false
  /** The last node that went silent, and until when it is skipped. */
  #silent = { address: '', untilMs: 0 }
  /** Called when the stream that calls currently use has ended. */
  onLinkClosed: (() => void) | undefined
  /** As in `MetaRequest`. Set it before the first call. */
  isGateway = false

  /** `seeds`: addresses of meta nodes, at least one. */
  constructor(
    env: Env,
    seeds: readonly string[],
    times: MetaTimes = metaTimesDefault,
    members: MemberAddresses = new MemberAddresses(seeds),
    key?: RenewingKey,
  ) {
    this.#key = key
    this.#members = members
    this.#env = env
    this.#running = new PauseAwareClock(env.clock)
    this.#seeds = seeds
    this.#hosts = new Set(seeds.map(hostOf))
    this.#times = times
    this.#retries = new RetryPolicy(env.entropy)
    this.#order = seeds
    this.#failover = new Failover(env, members, (address, hasFailed) => this.#follow(address, hasFailed))
    this.#pin = new ClusterPin(env, seeds, (error) => this.#link?.destroy(error))
  }

  async call<K extends SessionCall>(
    kind: K,
    request: MetaRequestOf<K>,
    options: MetaCallOptions<K>,
  ): Promise<MetaReplyOf<K>> {
    const { clock } = this.#env
    const startMs = clock.monotonicMs()
    let triedSinceMs = this.#running.monotonicMs()
    const onProgress = (): void => void (triedSinceMs = this.#running.monotonicMs())
    let unknown = false
    let redirects = 0
    let queuedMs = 0
    let slowMs = 0
    let isRenewed = false
    /** The failure that the call reports if it gives up, and the node at which it happened. */
    let last: StoreError | undefined
    let lastAddress = ''
    let tls: TlsFailures | undefined
    /** A node that answered pings while an attempt timed out. */
    let busyAddress: string | undefined
    let leftMs = 0
    const abortError = (): StoreError =>
      this.#abortError(kind, options.signal, last, unknown, clock.monotonicMs() - startMs)
    if (this.#key !== undefined || this.#pin.checked() !== undefined) await this.checked(options.signal)
    for (let attempt = 1; ; attempt++) {
      if (options.signal.aborted) throw abortError()
      const refusal = this.#pin.refusal()
      if (refusal !== undefined) throw unknown ? asUnknown(refusal) : refusal
      if (this.#closed) {
        const outcome = unknown ? 'unknown' : 'definite'
        throw new StoreError('CANCELLED', `${kind}: the connection was closed by the caller`, { outcome })
      }
      const link = this.#current()
      const waitedMs = attempt === 1 ? 0 : clock.monotonicMs() - startMs
      const leastMs = link.address === busyAddress ? Math.min(busyAttemptMs, busyShare * leftMs) : 0
      const answer = await this.#attempt(link, kind, request, options, { waitedMs, leastMs, onProgress })
      const foreign = this.#pin.refusal()
      if (foreign !== undefined) throw asUnknown(foreign)
      if (answer.ok) return answer.reply
      const { error } = answer
      if (options.signal.aborted) {
        // Calls with short timeouts end before the keepalive notices a silent node.
        if (error.code === 'TIMEOUT') this.#search(link)
        // This attempt was in flight, regardless of how earlier ones ended.
        if (error.outcome === 'unknown') unknown = true
        throw abortError()
      }
      if (last === undefined || supersedes(error, last, link.address === lastAddress)) {
        last = error
        lastAddress = link.address
      }
      if (error.code === 'UNAUTHENTICATED') {
        if (!isRenewed && !link.hasOldCertificate) isRenewed = await this.#renewKey(options.signal, unknown)
        if (link.hasOldCertificate) continue
      }
      if (!isRetryable(error.code) || options.final?.(error) === true) return settle(error, unknown, options)
      if (error.outcome === 'unknown') unknown = true
      tls ??= new TlsFailures()
      const isNewTlsFailure = tls.record(link.address, link.answered, error)
      const isLost = error.code === 'NOT_LEADER' || (error.code === 'UNAVAILABLE' && link.closed)
      if (link.silent || (isLost && attempt >= searchAttempts)) this.#search(link)
      const isSuperseded = this.#link !== link && this.#link === this.#found && this.#found?.closed === false
      const hinted = this.#moveOn(link, error)
      const blocking = tls.blocking(this.#order) ?? tls.blocking(error.details.leader ?? [])
      if (blocking !== undefined) throw unknown ? asUnknown(blocking) : blocking
      if (isNewTlsFailure) continue
      if (link.silent || error.code === 'TIMEOUT') queuedMs = 2 * (this.#times.queueMs ?? 0)
      // One attempt of a slow call can outlast the time for retries, and a lost reply must not end the call.
      if (unknown && link.answered && !options.isLongPoll)
        slowMs ||= Math.min(options.attemptMs ?? 0, clock.monotonicMs() - startMs)
      const limitMs = slowMs + queuedMs + allowanceMs(clock) + this.#retryMs(options.extraRetryMs)
      const spentMs = this.#running.monotonicMs() - triedSinceMs
      if (spentMs >= limitMs) throw this.#exhausted(kind, last, unknown, spentMs)
      if (error.code === 'TIMEOUT' && link.answered && !options.isLongPoll) busyAddress = link.address
      leftMs = this.#retryMs(options.extraRetryMs) - spentMs
      options.failing?.(this.#exhausted(kind, last, unknown, spentMs))
      if (isSuperseded || (hinted && redirects++ < redirectsFree)) continue
      const delayMs = this.#retries.delayMs(attempt, error.details.retryAfterMs) + observedDelayMs(clock)
      await this.#failover.sleep(this.#running, delayMs, options.signal)
    }
  }

  /** A time that the user has chosen is not extended. */
  #retryMs(extraMs = 0): number {
    const { retryMs, connectMs } = this.#times
    if (!this.#everAnswered) return connectMs
    return retryMs === metaTimesDefault.retryMs ? retryMs + extraMs : retryMs
  }

  async #attempt<K extends SessionCall>(
    link: Link,
    kind: K,
    request: MetaRequestOf<K>,
    options: MetaCallOptions<K>,
    { waitedMs, leastMs, onProgress }: { waitedMs: number; leastMs: number; onProgress: () => void },
  ): Promise<{ ok: true; reply: MetaReplyOf<K> } | { ok: false; error: StoreError }> {
    const { attemptMs, queueMs = 0 } = this.#times
    // A node that has never answered gets less time, because it is probably down.
    const ownMs = link.answered ? (options.attemptMs ?? attemptMs) : Math.max(options.attemptMs ?? 0, attemptMs / 2)
    const timeoutMs = Math.max(ownMs, Math.floor(leastMs)) + queueMs
    try {
      const ticket = options.ticket?.()
      const { signal, trace, isLongPoll } = options
      const asked = options.latest?.() ?? request
      const reply = await askLink(link, kind, asked, {
        signal,
        timeoutMs,
        ticket,
        trace,
        waitedMs,
        isLongPoll,
        onProgress,
        onUnconfirmed: options.onUnconfirmed,
      })
      this.#everAnswered = true
      this.#retries.succeeded()
      return { ok: true, reply }
    } catch (error) {
      const failure = named(asStoreError(error, kind), link.address)
      if (link.answered) this.#everAnswered = true
      if (failure.code === 'NOT_LEADER' || failure.code === 'NO_QUORUM') this.#refusedMs = this.#running.monotonicMs()
      return { ok: false, error: failure }
    }
  }

  get renewsKey(): boolean {
    return this.#key !== undefined
  }

  /** False if the client's key is a fixed one. `unknown`: an earlier attempt of the call may have been executed. */
  async #renewKey(signal: AbortSignal, unknown: boolean): Promise<boolean> {
    if (this.#key === undefined) return false
    this.#key.refused()
    await this.checked(signal).catch((error: unknown) => {
      throw withOutcome(asStoreError(error, 'renew the key'), unknown ? 'unknown' : 'definite')
    })
    return true
  }

  /** Waits for a temporary key, and for the probes of the seeds (cluster-pin.ts). Rejects when the signal aborts. */
  async checked(signal: AbortSignal): Promise<void> {
    if (this.#key !== undefined) await withSignal(this.#key.ready(), signal)
    const checked = this.#pin.checked()
    if (checked !== undefined) await withSignal(checked, signal)
  }

  /** The error for all further calls; undefined while all nodes belong to one cluster. */
  refusal(): StoreError | undefined {
    return this.#pin.refusal()
  }

  /** Opens a separate stream to one node. Its replies are checked against the pinned cluster. */
  openLink(address: string): Link {
    const link = new Link(
      this.#env,
      address,
      this.#running,
      (clusterId) => this.#pin.see(address, clusterId),
      this.#times.queueMs,
      this.#members,
    )
    link.isGateway = this.isGateway
    return link
  }

  #current(): Link {
    const before = this.#link
    if (before?.closed === false && !before.hasOldCertificate) return before
    this.#link = undefined
    before?.retire()
    const link = this.openLink(this.#order[this.#at] as string)
    const { clock } = this.#env
    const lateMs = (this.#pin.isSilent(link.address) ? 0 : searchAfterMs) + 2 * observedDelayMs(clock)
    const late = clock.after(lateMs, () => {
      if (!link.answered) this.#search(link)
    })
    link.onOverdue = () => this.#search(link)
    link.onClosed = () => {
      late.cancel()
      if (this.#link === link) this.onLinkClosed?.()
    }
    this.#link = link
    return link
  }

  #search(failing: Link): void {
    if (this.#link === failing && !this.#closed) this.#failover.search(this.#order)
  }

  /**
   * Switches to the leader that a search found. `hasFailed`: it was unreachable before, so a link that is still
   * connecting to it may wait for a TCP retransmission.
   */
  #follow(address: string, hasFailed: boolean): void {
    const link = this.#link
    if (link?.closed === false && link.address === address && (link.answered || !hasFailed)) return
    this.#link = undefined
    if (link?.answered === true && !link.isOverdue) link.retire()
    else link?.destroy(new StoreError('UNAVAILABLE', `meta node ${link.address} did not respond: trying ${address}`))
    this.#order = [address, ...this.#seeds.filter((seed) => seed !== address)]
    this.#at = 0
    this.#found = this.#current()
  }

  /** Switches to the leader named in `error`, or else to the next address. True when the retry needs no backoff. */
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

  /** The error for a cancelled or timed-out call. A timeout reports the last failure, if there was one. */
  #abortError(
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
    if (error.details.isLocal === true || error.code === 'TLS_FAILED') return withOutcome(error, outcome)
    if (!this.#everAnswered) {
      return new StoreError(
        'UNAVAILABLE',
        `no meta node answers at ${asked} (${shortReason(error)}): is the cluster running? check --meta, or start its "holdfast server" or "holdfast up"`,
        { cause: error, outcome },
      )
    }
    if (suggestsNoLeader(error)) {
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
    this.#key?.close()
    this.#failover.stop()
    this.#link?.destroy()
    this.#link = undefined
  }
}
