/** Checks that the cluster can serve a gateway, at the start and then for /readyz. */

import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'

const checkMs = 2000
const retryMs = 200
/** An election takes less. Without this, it would take all gateways out of their load balancer at once. */
const outageMs = 5000

async function checkCluster({ admin, access }: Store, signal: AbortSignal): Promise<void> {
  const limits = { timeoutMs: checkMs, signal }
  const { clusterVersion } = await admin.status(limits)
  if (clusterVersion < s3Version) {
    const message = `the cluster has version ${clusterVersion}, and the S3 gateway needs ${s3Version}`
    throw new StoreError('CONDITION_FAILED', `${message}: upgrade every node, then run "holdfast upgrade --yes"`)
  }
  const { mode, kind, name } = await access.whoAmI(limits)
  if (mode === 'off' || (kind === 'node' && name.startsWith('gateway/'))) return
  const advice = 'make one with "holdfast cert issue --role gateway", and give it as --cert and --cert-key'
  throw new StoreError(
    'PERMISSION_DENIED',
    `on a cluster with TLS, the S3 gateway needs a gateway certificate: ${advice}`,
  )
}

export class ClusterWatch {
  readonly #env: Pick<Env, 'clock' | 'log'>
  readonly #store: Store
  readonly #stopped = new AbortController()
  #reachedMs = Number.NEGATIVE_INFINITY
  #reason = 'the gateway is starting'

  constructor(env: Pick<Env, 'clock' | 'log'>, store: Store) {
    this.#env = env
    this.#store = store
  }

  /** Why the gateway should get no traffic; undefined if it is ready. */
  notReady(): string | undefined {
    if (this.#stopped.signal.aborted) return 'the gateway is stopping'
    return this.#env.clock.monotonicMs() - this.#reachedMs < checkMs + outageMs ? undefined : this.#reason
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
        await checkCluster(this.#store, signal)
        this.#reachedMs = clock.monotonicMs()
        this.#follow().catch(() => undefined) // it ends with `stop`
        return
      } catch (error) {
        if (signal.aborted) return
        if (!isStoreError(error) || !error.retryable || clock.monotonicMs() >= endMs) throw error
        this.#reason = error.message
        if (attempt === 0) log.info('s3 gateway waits for the cluster', { reason: error.message })
        await sleep(clock, retryMs, signal).catch(() => undefined)
      }
    }
  }

  async #follow(): Promise<void> {
    const { clock } = this.#env
    const { signal } = this.#stopped
    for (;;) {
      await sleep(clock, checkMs, signal)
      try {
        // The cheapest call that only a leader answers.
        await this.#store.admin.version.status({ timeoutMs: checkMs, signal })
        this.#reachedMs = clock.monotonicMs()
      } catch (error) {
        this.#reason = asStoreError(error, 'reach the cluster').message
      }
    }
  }

  stop(): void {
    this.#stopped.abort()
  }
}
