/**
 * The replicator of `holdfast up`. It runs while the cluster has a job. Unlike a node, it is restarted when it dies,
 * because a stopped rule shows only as a growing lag.
 */

import { Backoff } from '../../base/backoff.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep, withSignal } from '../../sdk/call/scope.ts'
import type { LocalCluster } from './local-cluster.ts'
import { type LocalNode, startNode, stopLocalNode } from './local-node.ts'
import { supervisorSecurity } from './secure.ts'
import type { UpPlan } from './up-plan.ts'

const pollMs = 30_000
/** For a cluster that answers without waiting, because it has no leader. */
const listBackoff = { firstMs: 250, maxMs: 15_000 }
const restartBackoff = { firstMs: 200, maxMs: 30_000 }
/** A process that ran this long starts the backoff again. */
const steadyMs = 5000
const stopMs = 8000

export class LocalReplicator {
  readonly #plan: UpPlan
  readonly #cluster: LocalCluster
  readonly #say: (line: string) => void
  readonly #clock = createNodeClock()
  #child: LocalNode | undefined

  constructor(plan: UpPlan, cluster: LocalCluster, say: (line: string) => void) {
    this.#plan = plan
    this.#cluster = cluster
    this.#say = say
  }

  /** Resolves when the signal has aborted and the replicator has stopped. */
  async follow(store: Store, signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(listBackoff)
    let running: { readonly wanted: AbortController; readonly ended: Promise<void> } | undefined
    const stop = async (): Promise<void> => {
      running?.wanted.abort()
      await running?.ended
      running = undefined
    }
    for (let after: number | undefined; !signal.aborted; ) {
      const startMs = performance.now()
      const wait = after === undefined ? {} : { after, waitMs: pollMs }
      const list = await store.admin.jobs.list({ ...wait, signal }).catch(() => undefined)
      if (list?.jobs.length === 0) await stop()
      else if (list !== undefined && running === undefined) {
        const wanted = new AbortController()
        running = { wanted, ended: this.#keepRunning(wanted.signal) }
      }
      const isNews = list !== undefined && list.revision !== after
      after = list?.revision ?? after
      if (isNews || performance.now() - startMs >= pollMs / 2) backoff.reset()
      else await sleep(this.#clock, backoff.next(1), signal).catch(() => undefined)
    }
    await stop()
  }

  async #keepRunning(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(restartBackoff)
    while (!signal.aborted) {
      const startMs = performance.now()
      const failure = await this.#runOnce(signal).catch(
        (error: unknown) => `did not start (${asStoreError(error, 'start it').message})`,
      )
      if (signal.aborted) return
      this.#say(`the replicator ${failure}, and is restarted`)
      if (performance.now() - startMs >= steadyMs) backoff.reset()
      await sleep(this.#clock, backoff.next(1), signal).catch(() => undefined)
    }
  }

  /** Resolves to how the process ended. */
  async #runOnce(signal: AbortSignal): Promise<string> {
    this.#child?.restart()
    const child = (this.#child ??= startNode(this.#plan, 'replicator', 'replicator', this.#arguments()))
    this.#publish(child)
    await withSignal(child.ended, signal).catch(() => stopLocalNode(child, stopMs))
    this.#publish(child)
    return `died (${child.exitReason}; see ${child.logPath})`
  }

  #publish({ pid }: LocalNode): void {
    this.#cluster.replicatorPid = pid
    this.#cluster.save()
  }

  /** The fixed id lets a new process take the leases of a dead one at once. */
  #arguments(): string[] {
    const { ca, certificate } = supervisorSecurity(this.#plan)
    const security = ca && certificate ? ['--ca', ca, '--cert', certificate.cert, '--cert-key', certificate.key] : []
    const meta = this.#cluster.meta.map(({ address }) => address).join(',')
    return ['replicator', '--id', 'holdfast-up', '--meta', meta, ...security]
  }
}
