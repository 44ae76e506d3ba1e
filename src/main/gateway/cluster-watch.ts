/** Checks that the cluster can serve a gateway, at the start and then with probes and heartbeats for /readyz. */

import { allowanceMs, observedDelayMs } from '../../base/delay/observed-delay.ts'
import { untilNextPeriod } from '../../base/delay/period.ts'
import { type Unready, unreadyReasons } from '../../core/health/gateway-readiness.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { type GatewayIdentity, type GatewaySecurity, gatewayTimes } from '../../model/gateways/gateways.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { Heartbeat } from '../../sdk/admin/gateway-heartbeat.ts'
import type { MemberAddresses } from '../../sdk/meta/member-addresses.ts'
import { ReadinessMonitor } from '../../sdk/readiness/monitor.ts'

const checkMs = 2000
const retryMs = 200
/** Keeps a node that closes every stream from causing a busy loop. */
const reconnectMs = 50
/** Without a leader for this long, a gateway is not ready even if no other is better off. An election takes less. */
const outageMs = 5000

/** Other reasons may name nodes and addresses. */
export function isPublicReason(reason: string): boolean {
  return Object.values<string>(unreadyReasons).includes(reason)
}

async function checkCluster({ admin, access }: Store, signal: AbortSignal): Promise<void> {
  const limits = { timeoutMs: checkMs, adaptiveTimeout: true, signal }
  const { clusterVersion } = await admin.status(limits)
  if (clusterVersion < s3Version) {
    const message = `the cluster has version ${clusterVersion}, and the S3 gateway needs ${s3Version}`
    throw new StoreError('CONDITION_FAILED', `${message}: upgrade every node, then run "holdfast upgrade --yes"`)
  }
  const { mode, kind, name } = await access.whoAmI(limits)
  if (mode === 'off' || (kind === 'node' && name.startsWith('gateway/'))) return
  const advice = 'make one with "holdfast cert issue gateway NAME --host ADDRESS", and give it as --cert and --cert-key'
  throw new StoreError(
    'PERMISSION_DENIED',
    `on a cluster with TLS, the S3 gateway needs a gateway certificate: ${advice}`,
  )
}

export interface WatchParts {
  readonly store: Store
  readonly meta: readonly string[]
  /** Shared with `store`. The heartbeat keeps them current while no request arrives. */
  readonly members?: MemberAddresses
  /** Called once the port is bound. */
  readonly identity: () => GatewayIdentity
  readonly security: () => GatewaySecurity
  /** False while the process that hands connections to this one hangs. The gateway must then appear to be down. */
  readonly isSupervised: () => boolean
  /** The replicas that the gateway's writes wait for. */
  readonly needed: number
  /** Called when the probes change the gateway's readiness. */
  readonly onReadiness: (() => void) | undefined
}

export class ClusterWatch {
  readonly #env: Env
  readonly #parts: WatchParts
  readonly #stopped = new AbortController()
  #reachedMs = Number.NEGATIVE_INFINITY
  #reason = 'the gateway is starting'
  #heartbeat: Heartbeat | undefined
  #monitor: ReadinessMonitor | undefined
  /** True if the next heartbeat should not wait for its time. */
  #isHurried = false
  /** True if the last heartbeat failed in a way that no retry helps. */
  #isRefused = false
  #wake: () => void = () => undefined
  #left: Promise<void> | undefined

  constructor(env: Env, parts: WatchParts) {
    this.#env = env
    this.#parts = parts
  }

  /** Answers a health check from outside, which also keeps the probes frequent. */
  check(): string | undefined {
    this.#monitor?.checked()
    return this.notReady()
  }

  /** Why the gateway should get no traffic; undefined if it is ready. */
  notReady(): string | undefined {
    if (this.#stopped.signal.aborted) return 'the gateway is stopping'
    if (this.#monitor?.unready !== undefined) return unreadyReasons[this.#monitor.unready]
    // The probes may find a leader before the heartbeat does.
    const probedMs = this.#isRefused ? undefined : this.#monitor?.leaderSeenMs
    const reachedMs = Math.max(this.#reachedMs, probedMs ?? this.#reachedMs)
    const limitMs = gatewayTimes.heartbeatMs + outageMs + allowanceMs(this.#env.clock)
    return this.#env.clock.monotonicMs() - reachedMs < limitMs ? undefined : this.#reason
  }

  /**
   * Resolves when the cluster has passed the check, or at `stop`. Waits for a cluster that is unreachable, for at most
   * `waitMs`. Rejects if the cluster refuses the gateway or is too old.
   */
  async start(waitMs = Number.POSITIVE_INFINITY): Promise<void> {
    const { clock, log } = this.#env
    const { signal } = this.#stopped
    const endMs = clock.monotonicMs() + waitMs
    for (let attempt = 0; !signal.aborted; attempt++) {
      try {
        await checkCluster(this.#parts.store, signal)
        if (signal.aborted) return
        const { meta, members, needed } = this.#parts
        const identity = this.#parts.identity()
        this.#monitor = new ReadinessMonitor(this.#env, {
          meta,
          members,
          needed,
          identity,
          onChange: (now) => this.#changed(now),
        })
        const heartbeat = new Heartbeat(this.#env, meta, identity, () => this.#hurry(), members)
        this.#heartbeat = heartbeat
        await this.#beat(heartbeat)
        this.#reachedMs = clock.monotonicMs()
        this.#follow(heartbeat).catch(() => undefined) // it ends with `stop`
        return
      } catch (error) {
        if (signal.aborted) return
        if (!isStoreError(error) || !error.retryable || clock.monotonicMs() >= endMs) throw error
        this.#reason = error.message
        if (attempt === 0) log.info('s3 gateway waits for the cluster', { reason: error.message })
        await sleep(clock, retryMs + observedDelayMs(clock), signal).catch(() => undefined)
      }
    }
  }

  /** Sends a heartbeat periodically, and at once after its stream has ended. */
  async #follow(heartbeat: Heartbeat): Promise<void> {
    const { clock } = this.#env
    const { signal } = this.#stopped
    while (!signal.aborted) {
      if (!this.#isHurried) {
        await new Promise<void>((resolve) => {
          const timer = clock.after(untilNextPeriod(clock.monotonicMs(), gatewayTimes.heartbeatMs), resolve)
          this.#wake = () => {
            timer.cancel()
            resolve()
          }
        })
      }
      if (this.#isHurried) await sleep(clock, reconnectMs + observedDelayMs(clock), signal)
      if (!signal.aborted) await this.#beat(heartbeat)
    }
  }

  async #beat(heartbeat: Heartbeat): Promise<void> {
    const task = taskOf(this.#env, 'send heartbeats', {
      everyMs: gatewayTimes.heartbeatMs,
      coveredBy: ['GATEWAY_DOWN'],
    })
    try {
      await heartbeat.send(this.#parts.isSupervised(), this.#stopped.signal, this.#parts.security())
      this.#reachedMs = this.#env.clock.monotonicMs()
      this.#isHurried = false
      this.#isRefused = false
      task.succeeded()
    } catch (error) {
      task.failed(error)
      const failure = asStoreError(error, 'reach the cluster')
      this.#reason = failure.message
      this.#isHurried = failure.retryable
      this.#isRefused = !failure.retryable
    }
  }

  #changed(unready: Unready | undefined): void {
    if (unready === undefined) this.#env.log.info('the s3 gateway is no longer cut off', {})
    else this.#env.log.warn('the s3 gateway is cut off', { reason: unreadyReasons[unready] })
    this.#parts.onReadiness?.()
  }

  #hurry(): void {
    this.#isHurried = true
    this.#wake()
  }

  /**
   * Makes the gateway not ready at once, and resolves when it has left the cluster's status. It stays there unless
   * `isWhole`, because its other processes go on. Never rejects.
   */
  stop(isWhole = true): Promise<void> {
    this.#stopped.abort()
    this.#monitor?.stop()
    this.#wake()
    this.#left ??= this.#heartbeat?.leave(isWhole) ?? Promise.resolve()
    return this.#left
  }
}
