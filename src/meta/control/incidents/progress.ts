/**
 * What an open incident has reached, and when it is over.
 *
 * T3: every chunk has all its copies (or as many as it had, where more are wanted than there are places for) and each repaired
 * one has been read again. T4: clients wait no longer than before. An incident closes when it has both, or T3 and clients
 * that have not been served as before for `serviceMaxMs`.
 *
 * Whether chunks are whole is known for the cluster, not for one failure: of several at once, each ends when all are healed.
 */

import { lastSlowMs, serviceLevel, tolerancesDefault } from '../../../core/health/service.ts'
import type { IncidentRecord } from '../../../core/meta/schema/records.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { beforeMs, type ClientTraffic } from './client-traffic.ts'
import { openOf } from '../verify/findings.ts'
import type { Proposal, Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

export interface ProgressParts {
  readonly topology: Topology
  readonly traffic: Pick<ClientTraffic, 'meter' | 'noted'>
  /** The disk's node has spoken to this leader. */
  attached(disk: DiskNumber): boolean
  /** True when nothing is left to be looked at: what is short is known. */
  scanned(): boolean
  /** Chunks that lack copies which they had or could have, and those among them without any. */
  missed(): number
  lost(): number
  /** New objects are refused, because too few nodes have room for them. */
  refuses(): boolean
}

/** What is added to an incident's record. */
export type Note = Partial<Omit<Extract<Proposal, { kind: 'noteIncident' }>, 'kind' | 'id'>>

const stillSlow: Note = {
  close: true,
  decisions: ['clients still wait longer than before: closed without a fourth time'],
}

/** Clients are served as before for so long: then it is over. */
const steadyMs = 3000
/** Clients are compared over so long after it. */
const afterMs = 5000
const serviceMaxMs = 300_000
/** An answer that a client waited longer for than it takes to find the leader. */
const gapWaitMs = 100

export class IncidentProgress {
  readonly #term: Term
  readonly #parts: ProgressParts
  /** Those whose chunks were whole at the last look. */
  readonly #whole = new Set<number>()
  /** Verified ones on whose disk more was found since. */
  readonly #again = new Set<number>()
  /** Since when chunks have had no copy or new ones were refused, as this leader saw it; wall clock. */
  readonly #outSinceMs = new Map<number, number>()
  /** When this term's first entry was committed: from then on clients could write. */
  readonly #inOfficeMs: number
  /** When a client had its answer that had waited long before it found this leader. */
  #waitedMs: number | undefined

  constructor(term: Term, parts: ProgressParts) {
    this.#term = term
    this.#parts = parts
    this.#inOfficeMs = term.env.clock.wallMs()
  }

  /** An open incident is met for the first time, perhaps one that the last leader left. */
  begin(id: number, { chunksLost, detectedMs }: IncidentRecord): void {
    if (chunksLost > 0) this.#outSinceMs.set(id, detectedMs)
  }

  /** It is closed. */
  forget(id: number): void {
    this.#whole.delete(id)
    this.#again.delete(id)
    this.#outSinceMs.delete(id)
  }

  /** More wrong bytes were found on the disk of an incident that was verified: it is not done. */
  foundMore(id: number): void {
    this.#again.add(id)
  }

  /** A client got its answer after it had waited for so long before it asked this node. */
  waited(waitedMs: number): void {
    if (waitedMs >= gapWaitMs) this.#waitedMs = this.#term.nowMs()
  }

  /** What is to be noted of the incident now; undefined: nothing new. */
  async next(id: number, record: IncidentRecord): Promise<Note | undefined> {
    const isDone = record.verifiedMs > 0 && !this.#again.has(id)
    return isDone ? this.#afterwards(record) : await this.#repaired(id, record)
  }

  async #repaired(id: number, record: IncidentRecord): Promise<Note | undefined> {
    const wallMs = this.#term.env.clock.wallMs()
    if (record.kind === 'meta-leader') {
      const atMs = Math.max(this.#inOfficeMs, record.detectedMs)
      return { decidedMs: atMs, wholeMs: atMs, verifiedMs: atMs, outageMs: Math.max(1, atMs - record.lastGoodMs) }
    }
    if (record.kind === 'cluster' && record.outageMs === 0) {
      return { outageMs: Math.max(1, this.#inOfficeMs - record.lastGoodMs) }
    }
    const lost = this.#parts.lost()
    const lostNow = lost === record.chunksLost ? {} : { chunksLost: [lost] }
    const isOut = lost > 0 || this.#parts.refuses()
    if (isOut && !this.#outSinceMs.has(id)) this.#outSinceMs.set(id, wallMs)
    // For whoever wanted to read or write then it was an outage.
    const sinceMs = isOut ? undefined : this.#outSinceMs.get(id)
    const outage = sinceMs === undefined ? {} : { outageMs: record.outageMs + Math.max(1, wallMs - sinceMs) }
    if (sinceMs !== undefined) this.#outSinceMs.delete(id)
    if (!(await this.#isWhole(record))) {
      this.#whole.delete(id)
      return lost === record.chunksLost && sinceMs === undefined ? undefined : { ...lostNow, ...outage }
    }
    if (!this.#whole.has(id)) {
      this.#whole.add(id)
      const decisions = ['every chunk has its copies again: those that were repaired are read once more']
      return { ...lostNow, ...outage, wholeMs: wallMs, ...(record.unverified > 0 ? { decisions } : {}) }
    }
    if (record.unverified > 0) return undefined
    this.#again.delete(id)
    return { ...lostNow, ...outage, verifiedMs: wallMs }
  }

  async #isWhole({ kind, disks }: IncidentRecord): Promise<boolean> {
    if (!this.#parts.scanned() || this.#parts.missed() > 0) return false
    if (kind === 'corruption') {
      const findings = await this.#term.queries.findings()
      const own = findings.filter(({ disk }) => disks.includes(disk))
      return (await openOf(this.#term.queries, own)).size === 0
    }
    // Its nodes are taken for up until they have been silent for a while.
    if (kind === 'cluster' && !disks.every((disk) => this.#parts.attached(disk) || !this.#isUp(disk))) return false
    // The view of a disk may be a moment behind that of its node, and the walk over its chunks not begun.
    const { topology } = this.#parts
    return disks.every((disk) => {
      const record = topology.disks.get(disk)?.record
      return record === undefined || (record.live ? record.reconciled && this.#isUp(disk) : true)
    })
  }

  #isUp(disk: DiskNumber): boolean {
    return this.#parts.topology.nodeOf(disk)?.health === 'up'
  }

  /** Everything is whole and verified; are clients served as before? */
  #afterwards(record: IncidentRecord): Note | undefined {
    const { meter } = this.#parts.traffic
    const nowMs = this.#term.nowMs()
    const verifiedMs = this.#term.fromWallMs(record.verifiedMs)
    if (nowMs < verifiedMs + afterMs) return undefined
    const isGap = record.kind === 'meta-leader' || record.kind === 'cluster'
    // Those who waited for a leader waited elsewhere than at storage nodes, and say for how long.
    const waitedMs = isGap ? this.#waitedMs : undefined
    const [before] = record.before
    // Without clients there is nothing to know.
    if (before === undefined && waitedMs === undefined) return { close: true }
    const fromMs = this.#term.fromWallMs(record.lastGoodMs)
    const slowMs = before === undefined ? undefined : lastSlowMs(meter, fromMs, nowMs, before, tolerancesDefault)
    const lateMs = Math.max(slowMs ?? 0, waitedMs ?? 0)
    if (nowMs < lateMs + steadyMs) return nowMs < verifiedMs + serviceMaxMs ? undefined : stillSlow
    const after = serviceLevel(meter, Math.max(verifiedMs, nowMs - beforeMs, lateMs), nowMs)
    if (after === undefined && waitedMs === undefined) return { close: true }
    const neverMs = isGap ? record.lastGoodMs + record.outageMs : record.detectedMs
    const atMs = lateMs === 0 ? neverMs : this.#term.toWallMs(lateMs)
    return { close: true, after: after === undefined ? [] : [after], steadyMs: atMs }
  }
}
