/**
 * Reconciliation: compares a disk's chunks with the metadata. Until it ends, the disk's replicas are not valid.
 * It resumes after a timeout. The node remembers the cursor, so it also resumes on a new stream or under a new leader.
 *
 * An absent replica is confirmed by a lookup before it is marked missing. strays.ts handles unlisted replicas.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import { type Comparison, differences } from './differences.ts'
import type { DiskChecks } from './disk-checks.ts'
import type { ReportPage } from '../nodes/orders.ts'
import type { Session, SessionDisk } from '../nodes/sessions.ts'
import { QuarantinedStrays } from './quarantined-strays.ts'
import { type ReportLease, ReportLeases } from './report-leases.ts'
import { type StrayParts, Strays } from './strays.ts'
import { treeDifferences } from './tree-comparison.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export interface ReconcileParts extends StrayParts {
  readonly checks: DiskChecks
  /** Asks repair to recheck the chunk. */
  changed(chunk: ChunkId): void
}

/** Initial and maximum timeout of each command. */
const deadlineFirstMs = 15_000
const deadlineMaxMs = 300_000
const retryMs = 2000
/** After this many failures without progress, repair stops waiting for the disk and placement avoids it. */
const triesMax = 3
/** Adoption reads each replica, so a whole page of them could pass for a stalled report. */
const adoptedMax = 128
const entriesPage = 1024

/** A known disk that has not sent a full report since deletes were held. */
export interface AwaitedDisk {
  readonly disk: DiskNumber
  readonly node: NodeId
  /** Its node is attached, so the report is under way or imminent. */
  readonly attached: boolean
}

interface Findings {
  readonly absent: ChunkId[]
  readonly returned: ChunkId[]
  readonly unknown: ChunkId[]
}

interface Run extends Comparison {
  /** The disks compared since deletes were held, as of the start. A later hold needs a comparison of its own. */
  readonly compared: Set<DiskNumber>
  readonly mayClear: boolean
  /** Both sides read their records, and trust no kept digest. */
  readonly isFull: boolean
  readonly startedMs: number
  lease?: ReportLease
  /** Ids that the disk has listed. */
  listed: number
  missing: number
  orphans: number
}

export class Reconcile {
  readonly strays: Strays
  readonly #context: LeaderContext
  readonly #parts: ReconcileParts
  readonly #leases: ReportLeases
  readonly #quarantined: QuarantinedStrays
  /** Reconciled disks that are being compared again. True: another run is queued. */
  readonly #again = new Map<SessionDisk, boolean>()
  /** Disks fully compared since deletes were held. */
  #compared = new Set<DiskNumber>()
  /** Disks not compared since deletes resumed, which may still hold orphans. */
  readonly #toClear = new Set<DiskNumber>()
  /** Disks whose next repeated comparison is a full one. */
  readonly #toAudit = new Set<DiskNumber>()

  constructor(context: LeaderContext, parts: ReconcileParts) {
    this.#context = context
    this.#parts = parts
    this.#leases = new ReportLeases(context)
    this.strays = new Strays(context, parts)
    this.#quarantined = new QuarantinedStrays(context, this.strays)
  }

  /** Reconciles the disks of a newly attached node. A failing one does not delay the others. */
  attached(session: Session): void {
    for (const disk of session.disks) {
      const record = this.#parts.topology.disks.get(disk.number)?.record
      // A reconciled disk is compared again only if a hold of deletes may have left orphans on it.
      const isReconciled = record?.reconciled === true && record.generation === disk.generation
      if (isReconciled && this.#toClear.has(disk.number)) this.again(session, disk.number)
      this.#context.run('reconcile a disk', () => this.#untilDone(session, disk, false), { isEssential: true })
    }
  }

  /** Compares a reconciled disk again. Its replicas stay valid meanwhile. */
  again(session: Session, number: DiskNumber, isFull: boolean = false): void {
    const disk = session.disks.find((one) => one.number === number)
    if (disk === undefined) return
    if (isFull) this.#toAudit.add(number)
    const underWay = this.#again.has(disk)
    this.#again.set(disk, underWay)
    if (!underWay) this.#context.run('reconcile a disk', () => this.#untilEqual(session, disk))
  }

  /** True until the comparisons that `again` has asked for have ended. */
  isComparing(session: Session, number: DiskNumber): boolean {
    return session.disks.some((disk) => disk.number === number && this.#again.has(disk))
  }

  async #untilEqual(session: Session, disk: SessionDisk): Promise<void> {
    try {
      do {
        this.#again.set(disk, false)
        await this.#untilDone(session, disk, true)
      } while (this.#again.get(disk) === true)
    } finally {
      this.#again.delete(disk)
    }
  }

  /** Deletes are now held. Compares all disks again to count the orphans that this preserves. */
  hold(sessions: readonly Session[]): void {
    this.#compared = new Set()
    for (const session of sessions) for (const { number } of session.disks) this.again(session, number)
  }

  /** True when the disk has been fully compared since deletes were held. */
  isCompared(disk: DiskNumber): boolean {
    return this.#compared.has(disk)
  }

  /** Deletes resumed. Compares all disks again to delete their orphans; detached ones when they return. */
  resume(sessions: readonly Session[]): void {
    this.strays.resume()
    for (const disk of this.#parts.topology.disks.keys()) this.#toClear.add(disk)
    for (const session of sessions) for (const { number } of session.disks) this.again(session, number)
  }

  async #untilDone(session: Session, disk: SessionDisk, again: boolean): Promise<void> {
    let run: Run | undefined
    for (let tries = 1; ; tries++) {
      this.#context.check()
      const record = await this.#context.queries.disk(disk.number)
      if (record === undefined || record.generation !== disk.generation || !record.live) return
      if (!again && record.reconciled && !this.#context.deletesHeld) return
      run ??= this.#begin(disk, again)
      const { cursor } = run
      try {
        return await this.#compare(session, disk, run, deadlineOf(tries))
      } catch (error) {
        // A detached node reconciles when it attaches again. Other errors are retried.
        if (isStoreError(error) && error.code === 'UNAVAILABLE') return
        this.#context.report('reconcile a disk', error)
      }
      if (run.cursor > cursor) tries = 0
      else if (tries >= triesMax && !again) {
        this.#parts.topology.setUnlisted(disk.number)
        this.#parts.checks.failed(disk)
      }
      await this.#context.sleep(retryMs)
    }
  }

  #begin(disk: SessionDisk, again: boolean): Run {
    const { number, generation, checkedUntil = 0 } = disk
    const mayClear = !this.#context.deletesHeld
    // Only this leader's memory has the orphans that a hold keeps, so it must see them all.
    const resumes = !again && mayClear && !this.#toClear.has(number)
    this.strays.recount(number)
    const run: Run = {
      disk: number,
      checkedGeneration: resumes ? generation : 0,
      cursor: resumes ? checkedUntil : 0,
      compared: this.#compared,
      mayClear,
      isFull: (again && this.#toAudit.delete(number)) || !mayClear,
      startedMs: this.#context.nowMs(),
      listed: 0,
      missing: 0,
      orphans: 0,
      progressed: (step, until) => {
        this.#context.task('reconcile a disk').progressed()
        run.lease?.progress()
        this.#parts.checks.progressed(disk, step, until)
      },
    }
    return run
  }

  async #compare(session: Session, disk: SessionDisk, run: Run, deadlineMs: number): Promise<void> {
    run.lease = await this.#parts.checks.whileQueued(disk, this.#leases.take())
    try {
      const compare = run.isFull ? differences : treeDifferences
      for await (const { from, to } of compare(this.#context, session.orders, run, deadlineMs)) {
        await session.orders.report(disk.number, from, to, deadlineMs, async (page) => {
          await this.#settle(run, await this.#comparePage(disk.number, page))
          run.listed += page.ids.length
          run.cursor = Math.max(run.cursor, page.until)
          run.progressed('listed', page.until)
        })
      }
    } finally {
      run.lease.end()
    }
    run.compared.add(disk.number)
    if (run.mayClear) this.#toClear.delete(disk.number)
    const reply = await this.#context.propose({ kind: 'reconciled', disk: disk.number, generation: disk.generation })
    const fields = {
      disk: disk.number,
      node: session.node,
      full: run.hasScanned === true,
      listed: run.listed,
      missing: run.missing,
      orphans: run.orphans,
      tookMs: Math.round(this.#context.nowMs() - run.startedMs),
    }
    if (reply.ok) this.#context.log.info('disk reconciled', fields)
    else this.#context.log.warn('disk not reconciled', { ...fields, code: reply.code, reason: reply.message })
    if (reply.ok) this.#context.task('reconcile a disk').succeeded()
    this.#quarantined.compared(session, disk.number)
  }

  /** Merges the sorted ids of the page with the sorted entries of the same range. */
  async #comparePage(disk: DiskNumber, page: ReportPage): Promise<Findings> {
    const findings: Findings = { absent: [], returned: [], unknown: [] }
    let at = 0
    let from = page.from
    for (;;) {
      const entries = await this.#context.queries.diskChunks(disk, from, entriesPage, page.until)
      for (const { chunk, record } of entries) {
        for (let id = page.ids[at]; id !== undefined && id < chunk; id = page.ids[at]) {
          findings.unknown.push(id)
          at++
        }
        const held = page.ids[at] === chunk
        if (held) at++
        const own = record.replicas.find((replica) => replica.disk === disk)
        this.#compareEntry(disk, chunk, own, held, findings)
      }
      const last = entries.at(-1)
      if (last === undefined || entries.length < entriesPage) break
      from = last.chunk + 1
    }
    findings.unknown.push(...page.ids.slice(at))
    return findings
  }

  #compareEntry(
    disk: DiskNumber,
    chunk: ChunkId,
    own: ReplicaRecord | undefined,
    held: boolean,
    findings: Findings,
  ): void {
    if (own === undefined) return
    if (own.state === 'deleting') this.#parts.deletes.add(disk, chunk)
    else if (own.state === 'current') {
      if (!held) findings.absent.push(chunk)
    } else if (held) findings.returned.push(chunk)
    else if (own.state === 'copying') this.#parts.changed(chunk)
  }

  async #settle(run: Run, { absent, returned, unknown }: Findings): Promise<void> {
    const { disk } = run
    if (absent.length > 0) run.missing += await this.#parts.verifier.confirmMissing(disk, absent)
    for (let at = 0; at < Math.max(returned.length, unknown.length); at += adoptedMax) {
      const [listed, unlisted] = [returned.slice(at, at + adoptedMax), unknown.slice(at, at + adoptedMax)]
      await this.strays.adopt(disk, listed)
      run.progressed('returned', listed.at(-1) ?? 0)
      run.orphans += await this.strays.unknown(disk, unlisted)
      run.progressed('unknown', unlisted.at(-1) ?? 0)
    }
  }
}

/** Starts short, to retry a lost command soon, and doubles, so that a slow disk gets enough time. */
function deadlineOf(tries: number): number {
  return Math.min(deadlineMaxMs, deadlineFirstMs * 2 ** (tries - 1))
}
