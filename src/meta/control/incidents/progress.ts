/**
 * Tracks the progress of open incidents and decides when they close.
 *
 * T3: every chunk is fully replicated, as far as there are nodes for it, and each repaired replica is verified.
 * T4: client latency is back at its baseline. An incident closes at T4, or `serviceMaxMs` after T3.
 * That of a gateway also waits for the gateway (gateway-progress.ts).
 * Redundancy is known only cluster-wide, so concurrent incidents all end when the last is repaired.
 */

import { lastSlowMs, serviceLevel, tolerancesDefault } from '../../../core/health/service.ts'
import type { IncidentRecord } from '../../../core/meta/schema/records.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { isOfJob } from '../../../model/states.ts'
import type { JobWatch } from '../../jobs/watch.ts'
import { beforeMs, type ClientTraffic } from './client-traffic.ts'
import { gatewayEnding, type GatewayFacts, gatewayProgress } from './gateway-progress.ts'
import { openOf } from '../verify/findings.ts'
import type { Proposal, LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

export interface ProgressParts {
  readonly topology: Topology
  readonly traffic: Pick<ClientTraffic, 'meter' | 'noted'>
  readonly gateways: GatewayFacts
  readonly jobs: Pick<JobWatch, 'progress'>
  /** True when the disk's node is attached. */
  attached(disk: DiskNumber): boolean
  /** True when all under-replicated chunks are known. */
  scanned(): boolean
  /** Under-replicated chunks, except those that never had enough nodes. */
  missed(): number
  diskTotals(): Promise<ReadonlyMap<number, { readonly count: number }> | undefined>
  lost(): number
  /** True while writes are refused because too few nodes have space. */
  refuses(): boolean
}

/** An update to an incident's record. */
export type Note = Partial<Omit<Extract<Proposal, { kind: 'noteIncident' }>, 'kind' | 'id'>>

const stillSlow: Note = {
  close: true,
  decisions: ['client latency is still above its baseline: closed without T4'],
}

/** Latency must stay at its baseline for this long. */
const steadyMs = 3000
/** Minimum measurement time after T3. */
const afterMs = 5000
const serviceMaxMs = 300_000
/** A client that waited longer than this was delayed by more than normal leader discovery. */
const gapWaitMs = 100

export class IncidentProgress {
  readonly #context: LeaderContext
  readonly #parts: ProgressParts
  /** Incidents that had full redundancy at the last check. */
  readonly #fullyReplicated = new Set<number>()
  /** Verified incidents whose disk has shown new corruption since. */
  readonly #again = new Set<number>()
  /** Wall time since which chunks have been lost or writes refused, as seen by this leader. */
  readonly #outSinceMs = new Map<number, number>()
  /** When this term's first entry was committed, so that clients could write again. */
  readonly #leaderSinceMs: number
  /** When a client that was delayed by the leader change was last answered. */
  #waitedMs: number | undefined

  constructor(context: LeaderContext, parts: ProgressParts) {
    this.#context = context
    this.#parts = parts
    this.#leaderSinceMs = context.env.clock.wallMs()
  }

  /** Starts tracking an open incident, possibly one from an earlier term. */
  begin(id: number, { chunksLost, detectedMs }: IncidentRecord): void {
    if (chunksLost > 0) this.#outSinceMs.set(id, detectedMs)
  }

  forget(id: number): void {
    this.#fullyReplicated.delete(id)
    this.#again.delete(id)
    this.#outSinceMs.delete(id)
  }

  /** Reopens the verification of an incident after more corruption was found on its disk. */
  foundMore(id: number): void {
    this.#again.add(id)
  }

  /** A client was answered after it had spent `waitedMs` looking for the leader. */
  waited(waitedMs: number): void {
    if (waitedMs >= gapWaitMs) this.#waitedMs = this.#context.nowMs()
  }

  /** The next update to the incident, if any. */
  async next(id: number, record: IncidentRecord): Promise<Note | undefined> {
    if (isOfJob(record.kind)) return this.#parts.jobs.progress(record)
    const isDone = record.verifiedMs > 0 && !this.#again.has(id)
    if (!isDone) return await this.#repaired(id, record)
    if (record.kind !== 'gateway') return this.#afterwards(record)
    return gatewayEnding(this.#parts.gateways, record, () => this.#afterwards(record))
  }

  async #repaired(id: number, record: IncidentRecord): Promise<Note | undefined> {
    const wallMs = this.#context.env.clock.wallMs()
    if (record.kind === 'gateway') return gatewayProgress(this.#parts.gateways, record, wallMs)
    if (record.kind === 'meta-leader') {
      const atMs = Math.max(this.#leaderSinceMs, record.detectedMs)
      return { decidedMs: atMs, wholeMs: atMs, verifiedMs: atMs, outageMs: Math.max(1, atMs - record.lastGoodMs) }
    }
    if (record.kind === 'cluster' && record.outageMs === 0) {
      return { outageMs: Math.max(1, this.#leaderSinceMs - record.lastGoodMs) }
    }
    const lost = this.#parts.lost()
    const lostNow = lost === record.chunksLost ? {} : { chunksLost: [lost] }
    const isOut = lost > 0 || this.#parts.refuses()
    if (isOut && !this.#outSinceMs.has(id)) this.#outSinceMs.set(id, wallMs)
    // Lost chunks and refused writes count as outage time.
    const sinceMs = isOut ? undefined : this.#outSinceMs.get(id)
    const outage = sinceMs === undefined ? {} : { outageMs: record.outageMs + Math.max(1, wallMs - sinceMs) }
    if (sinceMs !== undefined) this.#outSinceMs.delete(id)
    if (!(await this.isFullyReplicated(record))) {
      this.#fullyReplicated.delete(id)
      return lost === record.chunksLost && sinceMs === undefined ? undefined : { ...lostNow, ...outage }
    }
    if (!this.#fullyReplicated.has(id)) {
      this.#fullyReplicated.add(id)
      const decisions = ['every chunk is fully replicated again: verifying the repaired replicas']
      return { ...lostNow, ...outage, wholeMs: wallMs, ...(record.unverified > 0 ? { decisions } : {}) }
    }
    if (record.unverified > 0) return undefined
    this.#again.delete(id)
    return { ...lostNow, ...outage, verifiedMs: wallMs }
  }

  async isFullyReplicated({ kind, disks }: IncidentRecord): Promise<boolean> {
    if (!this.#parts.scanned() || this.#parts.missed() > 0) return false
    if (kind === 'corruption') {
      const findings = await this.#context.queries.findings()
      const own = findings.filter(({ disk }) => disks.includes(disk))
      return (await openOf(this.#context.queries, own)).size === 0
    }
    // After a cluster restart, nodes count as up until they time out.
    if (kind === 'cluster' && !disks.every((disk) => this.#parts.attached(disk) || !this.#isUp(disk))) return false
    // A disk's view may lag behind its node's, and its scan may not have begun.
    const { topology } = this.#parts
    return disks.every((disk) => {
      const record = topology.disks.get(disk)?.record
      return record === undefined || (record.live ? record.reconciled && this.#isUp(disk) : true)
    })
  }

  #isUp(disk: DiskNumber): boolean {
    return this.#parts.topology.nodeOf(disk)?.health === 'up'
  }

  /** After T3, checks whether client latency is back at its baseline. */
  #afterwards(record: IncidentRecord): Note | undefined {
    const { meter } = this.#parts.traffic
    const nowMs = this.#context.nowMs()
    const verifiedMs = this.#context.fromWallMs(record.verifiedMs)
    if (nowMs < verifiedMs + afterMs) return undefined
    const isGap = record.kind === 'meta-leader' || record.kind === 'cluster'
    // Storage nodes do not see the wait for a leader, so clients report it themselves.
    const waitedMs = isGap ? this.#waitedMs : undefined
    const [before] = record.before
    // Without clients there is nothing to compare.
    if (before === undefined && waitedMs === undefined) return { close: true }
    const fromMs = this.#context.fromWallMs(record.lastGoodMs)
    const slowMs = before === undefined ? undefined : lastSlowMs(meter, fromMs, nowMs, before, tolerancesDefault)
    const lateMs = Math.max(slowMs ?? 0, waitedMs ?? 0)
    if (nowMs < lateMs + steadyMs) return nowMs < verifiedMs + serviceMaxMs ? undefined : stillSlow
    const after = serviceLevel(meter, Math.max(verifiedMs, nowMs - beforeMs, lateMs), nowMs)
    if (after === undefined && waitedMs === undefined) return { close: true }
    const neverMs = isGap ? record.lastGoodMs + record.outageMs : record.detectedMs
    const atMs = lateMs === 0 ? neverMs : this.#context.toWallMs(lateMs)
    return { close: true, after: after === undefined ? [] : [after], steadyMs: atMs }
  }
}
