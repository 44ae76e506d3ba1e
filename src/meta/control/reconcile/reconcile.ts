/**
 * Reconciliation: compares a disk's chunks with the metadata. Until it ends, the disk's replicas are not valid or read.
 *
 * An absent replica is confirmed by a lookup before it is marked missing. strays.ts handles unlisted replicas.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { RepairClass } from '../../../model/states.ts'
import { differences } from './differences.ts'
import type { ReportPage } from '../nodes/orders.ts'
import type { Session, SessionDisk } from '../nodes/sessions.ts'
import { QuarantinedStrays } from './quarantined-strays.ts'
import { ReportLeases } from './report-leases.ts'
import { type StrayParts, Strays } from './strays.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export interface ReconcileParts extends StrayParts {
  /** Asks repair to recheck the chunk. */
  changed(chunk: ChunkId): void
}

/** Initial and maximum timeout of each command. */
const deadlineFirstMs = 15_000
const deadlineMaxMs = 300_000
const retryMs = 2000
/** After this many consecutive failures, repair stops waiting for the disk and placement avoids it. */
const triesMax = 3
const settleMs = 10_000
/** The longest that last-replica repair waits for a disk's report after it attached. */
const lastCopyMs = 30_000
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
  missing: number
  orphans: number
}

interface Reporting {
  readonly attachedMs: number
  pageMs: number | undefined
}

export class Reconcile {
  readonly strays: Strays
  readonly #context: LeaderContext
  readonly #parts: ReconcileParts
  /** Attached disks with a pending or running report: when they attached, and when the last page arrived. */
  readonly #reporting = new Map<DiskNumber, Reporting>()
  readonly #leases: ReportLeases
  readonly #quarantined: QuarantinedStrays
  /** Reconciled disks that are being compared again. True: another run is queued. */
  readonly #again = new Map<SessionDisk, boolean>()
  /** Disks fully compared since deletes were held. */
  #compared = new Set<DiskNumber>()
  /** Disks not compared since deletes resumed, which may still hold orphans. */
  readonly #toClear = new Set<DiskNumber>()

  constructor(context: LeaderContext, parts: ReconcileParts) {
    this.#context = context
    this.#parts = parts
    this.#leases = new ReportLeases(context)
    this.strays = new Strays(context, parts)
    this.#quarantined = new QuarantinedStrays(context, this.strays)
  }

  /** Reconciles the disks of a newly attached node, one at a time. */
  attached(session: Session): void {
    const awaited = new Map<DiskNumber, Reporting>()
    for (const disk of session.disks) {
      const record = this.#parts.topology.disks.get(disk.number)?.record
      // A reconciled disk is compared again only if a hold of deletes may have left orphans on it.
      if (record?.reconciled === true && record.generation === disk.generation) {
        if (this.#toClear.has(disk.number)) this.again(session, disk.number)
        continue
      }
      const report = { attachedMs: this.#context.nowMs(), pageMs: undefined }
      awaited.set(disk.number, report)
      this.#reporting.set(disk.number, report)
    }
    this.#context.run('reconcile a disk', () => this.#untilDone(session, awaited), { isEssential: true })
  }

  /** Compares a reconciled disk again. Its replicas stay valid meanwhile. */
  again(session: Session, number: DiskNumber): void {
    const disk = session.disks.find((one) => one.number === number)
    if (disk === undefined) return
    const underWay = this.#again.has(disk)
    this.#again.set(disk, underWay)
    if (!underWay) this.#context.run('reconcile a disk', () => this.#untilEqual(session, disk))
  }

  async #untilEqual(session: Session, disk: SessionDisk): Promise<void> {
    try {
      do {
        this.#again.set(disk, false)
        for (let tries = 1; !(await this.#reconcile(session, disk, tries, true)); tries++) {
          await this.#context.sleep(retryMs)
        }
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

  /**
   * Until when repair waits for the disk's report, or 0. It waits while the report is queued or progressing. A last
   * replica waits only for progress, and at most `lastCopyMs`. A repeatedly failing report is not awaited.
   */
  settledMs(disk: DiskNumber, need: RepairClass): number {
    const report = this.#reporting.get(disk)
    if (report === undefined) return 0
    const { attachedMs, pageMs } = report
    if (need !== 'last-copy') return attachedMs + quietFor((pageMs ?? this.#context.nowMs()) - attachedMs, settleMs)
    // Reporting takes seconds where copying takes minutes, and urgent copies would slow both it and the clients.
    const untilMs = pageMs === undefined ? 0 : quietFor(pageMs - attachedMs, settleMs / 2)
    return attachedMs + Math.min(lastCopyMs, Math.max(settleMs, untilMs))
  }

  /** Tries the disks round-robin, so that a failing one does not block the others. */
  async #untilDone(session: Session, awaited: ReadonlyMap<DiskNumber, Reporting>): Promise<void> {
    let left = session.disks
    for (let tries = 1; left.length > 0; tries++) {
      const again: SessionDisk[] = []
      for (const disk of left) {
        const done = await this.#reconcile(session, disk, tries)
        if (!done) again.push(disk)
        if (!done && tries >= triesMax) this.#parts.topology.setUnlisted(disk.number)
        // Repair must not keep waiting for a disk that cannot report.
        const over = done || tries >= triesMax
        // A newer entry belongs to a later session.
        if (over && this.#reporting.get(disk.number) === awaited.get(disk.number)) this.#reporting.delete(disk.number)
      }
      left = again
      if (left.length > 0) await this.#context.sleep(retryMs)
    }
  }

  /** Returns false if it must be retried. */
  async #reconcile(session: Session, disk: SessionDisk, tries: number, again = false): Promise<boolean> {
    this.#context.check()
    const record = await this.#context.queries.disk(disk.number)
    if (record === undefined || record.generation !== disk.generation || !record.live) return true
    try {
      if (again || !record.reconciled || this.#context.deletesHeld)
        await this.#compare(session, disk, deadlineOf(tries))
    } catch (error) {
      // A detached node reconciles when it attaches again. Other errors are retried.
      if (isStoreError(error) && error.code === 'UNAVAILABLE') return true
      this.#context.report('reconcile a disk', error)
      return false
    }
    return true
  }

  async #compare(session: Session, disk: SessionDisk, deadlineMs: number): Promise<void> {
    const lease = await this.#leases.take()
    const startedMs = this.#context.nowMs()
    const compared = this.#compared
    const mayClear = !this.#context.deletesHeld
    this.strays.recount(disk.number)
    const findings: Findings = { absent: [], returned: [], unknown: [], missing: 0, orphans: 0 }
    const report = this.#reporting.get(disk.number)
    const progress = (): void => {
      this.#context.task('reconcile a disk').progressed()
      lease.progress()
      if (report !== undefined) report.pageMs = this.#context.nowMs()
    }
    if (report !== undefined) report.pageMs = startedMs
    try {
      for await (const { from, to } of differences(this.#context, session.orders, disk.number, deadlineMs, progress)) {
        await session.orders.report(disk.number, from, to, deadlineMs, async (page) => {
          await this.#comparePage(disk.number, page, findings)
          await this.#settle(disk, findings)
          progress()
        })
      }
    } finally {
      lease.end()
    }
    compared.add(disk.number)
    if (mayClear) this.#toClear.delete(disk.number)
    const reply = await this.#context.propose({ kind: 'reconciled', disk: disk.number, generation: disk.generation })
    const fields = {
      disk: disk.number,
      node: session.node,
      missing: findings.missing,
      orphans: findings.orphans,
      tookMs: Math.round(this.#context.nowMs() - startedMs),
    }
    if (reply.ok) this.#context.log.info('disk reconciled', fields)
    else this.#context.log.warn('disk not reconciled', { ...fields, code: reply.code, reason: reply.message })
    if (reply.ok) this.#context.task('reconcile a disk').succeeded()
    this.#quarantined.compared(session, disk.number)
  }

  /** Merges the sorted ids of the page with the sorted entries of the same range. */
  async #comparePage(disk: DiskNumber, page: ReportPage, findings: Findings): Promise<void> {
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

  /** Acts on the findings and clears their lists. */
  async #settle(disk: SessionDisk, findings: Findings): Promise<void> {
    const absent = findings.absent.splice(0)
    if (absent.length > 0) findings.missing += await this.#parts.verifier.confirmMissing(disk.number, absent)
    await this.strays.adopt(disk.number, findings.returned.splice(0))
    findings.orphans += await this.strays.unknown(disk.number, findings.unknown.splice(0))
  }
}

/** Starts short, to retry a lost command soon, and doubles, so that a slow disk gets enough time. */
function deadlineOf(tries: number): number {
  return Math.min(deadlineMaxMs, deadlineFirstMs * 2 ** (tries - 1))
}

/** At least `stepMs` after `pageMs`, rounded up to a step so that the waiting chunks share a repair group. */
function quietFor(pageMs: number, stepMs: number): number {
  return Math.ceil((pageMs + stepMs) / stepMs) * stepMs
}
