/**
 * Limits and counts the traffic of one run of a rule. The replicator cannot tell which cluster is across the link, so
 * the rate applies to both.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import type { FlowDirection } from '../../model/replication/jobs.ts'
import { withSignal } from '../../sdk/call/scope.ts'
import { WanLink } from '../../sdk/wan/wan-link.ts'
import type { JobEnv } from '../jobs/types.ts'
import { noTraffic, type TrafficTotals } from './rule.ts'

/** The least that the metadata calls of one change take. Their true size is charged when they are sent. */
const changeBytes = 128

export class RuleTraffic {
  readonly local: WanLink
  readonly remote: WanLink
  readonly #env: JobEnv
  readonly #totals: Record<keyof TrafficTotals, number>
  /** One change waits for the rate at a time, so that many of them do not starve the running transfers. */
  readonly #admitting = { out: new Semaphore(1), in: new Semaphore(1) }

  constructor(env: JobEnv, bytesPerSecond: number, totals: TrafficTotals = noTraffic) {
    this.#env = env
    this.#totals = { ...totals }
    const linkTo = (cluster: 'local' | 'remote'): WanLink =>
      new WanLink(env.clock, bytesPerSecond, (direction, bytes) => {
        env.metrics.count('holdfast_replicator_wire_bytes_total', bytes, { cluster, direction })
        if (cluster === 'remote') this.#totals[direction === 'sent' ? 'sentBytes' : 'receivedBytes'] += bytes
      })
    this.local = linkTo('local')
    this.remote = linkTo('remote')
  }

  get totals(): TrafficTotals {
    return { ...this.#totals }
  }

  countContent(bytes: number): void {
    this.#totals.contentBytes += bytes
    this.#env.metrics.count('holdfast_replicator_content_bytes_total', bytes)
  }

  /** Waits until the rate allows one more change. Deletes and tiny objects consist mostly of metadata calls. */
  admitChange(direction: FlowDirection, signal: AbortSignal): Promise<void> {
    return this.#admit(direction, changeBytes, signal)
  }

  /** Waits until the rate has covered the pages that a comparison of both buckets has read. */
  admitListing(direction: FlowDirection, signal: AbortSignal): Promise<void> {
    const isOverdrawn = this.local.received.isOverdrawn || this.remote.received.isOverdrawn
    return isOverdrawn ? this.#admit(direction, 0, signal) : Promise.resolve()
  }

  async #admit(direction: FlowDirection, bytes: number, signal: AbortSignal): Promise<void> {
    if (!this.remote.sent.isLimited) return
    const [source, destination] = direction === 'out' ? [this.local, this.remote] : [this.remote, this.local]
    const release = await withSignal(this.#admitting[direction].acquire(1, signal), signal)
    const waits = [source.received, destination.sent].map((pacer) => pacer.take(bytes, signal))
    for (const pacer of [source.sent, destination.received]) if (pacer.isOverdrawn) waits.push(pacer.take(0, signal))
    await Promise.all(waits).finally(release)
  }
}
