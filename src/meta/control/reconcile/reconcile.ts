/**
 * Reconciling: what a disk holds against what the metadata says it holds, page by page of what it lists where they differ.
 *
 * Until it is done the disk's replicas do not count and readers are not sent there. A replica that is gone is asked for
 * by a definite lookup before it is called missing. What becomes of a copy that is not listed: strays.ts.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { RepairClass } from '../../../model/states.ts'
import { differences } from './differences.ts'
import type { ReportPage } from '../nodes/orders.ts'
import type { Session, SessionDisk } from '../nodes/sessions.ts'
import { ReportLeases } from './report-leases.ts'
import { type StrayParts, Strays } from './strays.ts'
import type { Term } from '../runtime/leader-context.ts'

export interface ReconcileParts extends StrayParts {
  /** The chunk is to be looked at. */
  changed(chunk: ChunkId): void
}

/** What an order of a comparison may take at first, and at most. */
const deadlineFirstMs = 15_000
const deadlineMaxMs = 300_000
const retryMs = 2000
/** Comparisons that failed in a row before repair no longer waits for the disk, and nothing new is placed on it. */
const triesMax = 3
const settleMs = 10_000
/** After its attachment: so long last copies wait at most for a disk that is saying that it holds them. */
const lastCopyMs = 30_000
const entriesPage = 1024

/** A disk that the metadata knows and that did not say in full what it holds since deletes are held. */
export interface AwaitedDisk {
  readonly disk: DiskNumber
  readonly node: NodeId
  /** Its node is there: it is being compared, or will be soon. */
  readonly attached: boolean
}

/** What a page of a report showed. */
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
  readonly #term: Term
  readonly #parts: ReconcileParts
  /** Disks that attached and whose report is awaited or under way: when they did, and when a page of it last came. */
  readonly #reporting = new Map<DiskNumber, Reporting>()
  readonly #leases: ReportLeases
  /** Disks that are compared though they count; true: once more after that. */
  readonly #again = new Map<SessionDisk, boolean>()
  /** Disks that were compared in full since deletes are held. */
  #compared = new Set<DiskNumber>()
  /** Disks that may hold what was held back: not compared since deletes go on. */
  readonly #toClear = new Set<DiskNumber>()

  constructor(term: Term, parts: ReconcileParts) {
    this.#term = term
    this.#parts = parts
    this.#leases = new ReportLeases(term)
    this.strays = new Strays(term, parts)
  }

  /** A node registered: compares the disks that are not reconciled, one after the other. */
  attached(session: Session): void {
    const awaited = new Map<DiskNumber, Reporting>()
    for (const disk of session.disks) {
      const record = this.#parts.topology.disks.get(disk.number)?.record
      // While deletes are held it is compared again only to know what they hold back.
      if (record?.reconciled === true && record.generation === disk.generation) {
        if (this.#toClear.has(disk.number)) this.again(session, disk.number)
        continue
      }
      const report = { attachedMs: this.#term.nowMs(), pageMs: undefined }
      awaited.set(disk.number, report)
      this.#reporting.set(disk.number, report)
    }
    this.#term.run('reconcile the disks of a node', () => this.#untilDone(session, awaited))
  }

  /** A disk that counts may lack something: it is compared once more, and counts on meanwhile. */
  again(session: Session, number: DiskNumber): void {
    const disk = session.disks.find((one) => one.number === number)
    if (disk === undefined) return
    const underWay = this.#again.has(disk)
    this.#again.set(disk, underWay)
    if (!underWay) this.#term.run('compare a disk again', () => this.#untilEqual(session, disk))
  }

  async #untilEqual(session: Session, disk: SessionDisk): Promise<void> {
    try {
      do {
        this.#again.set(disk, false)
        for (let tries = 1; !(await this.#reconcile(session, disk, tries, true)); tries++) {
          await this.#term.sleep(retryMs)
        }
      } while (this.#again.get(disk) === true)
    } finally {
      this.#again.delete(disk)
    }
  }

  /** Deletes are held from now on: what they hold back on the disks that were compared before is not known. */
  hold(sessions: readonly Session[]): void {
    this.#compared = new Set()
    for (const session of sessions) for (const { number } of session.disks) this.again(session, number)
  }

  /** True when all that the disk holds was looked at since deletes are held. */
  isCompared(disk: DiskNumber): boolean {
    return this.#compared.has(disk)
  }

  /** Deletes are no longer held: what was only counted is looked for again, where a node is away when it is back. */
  resume(sessions: readonly Session[]): void {
    this.strays.resume()
    for (const disk of this.#parts.topology.disks.keys()) this.#toClear.add(disk)
    for (const session of sessions) for (const { number } of session.disks) this.again(session, number)
  }

  /**
   * Repair waits until then for the disk's copies to count again; 0 when it does not wait. It does as long as the report waits for its
   * turn or goes on; a last copy only while the report goes on, and not beyond `lastCopyMs`. One that fails again and again is not
   * waited for.
   */
  settledMs(disk: DiskNumber, need: RepairClass): number {
    const report = this.#reporting.get(disk)
    if (report === undefined) return 0
    const { attachedMs, pageMs } = report
    if (need !== 'last-copy') return attachedMs + quietFor((pageMs ?? this.#term.nowMs()) - attachedMs, settleMs)
    // A report takes seconds for what takes minutes to copy, and copies beyond the clients' budget would hold up both.
    const untilMs = pageMs === undefined ? 0 : quietFor(pageMs - attachedMs, settleMs / 2)
    return attachedMs + Math.min(lastCopyMs, Math.max(settleMs, untilMs))
  }

  /** One disk after the other, in turns: a disk that cannot be compared does not keep the others from counting. */
  async #untilDone(session: Session, awaited: ReadonlyMap<DiskNumber, Reporting>): Promise<void> {
    let left = session.disks
    for (let tries = 1; left.length > 0; tries++) {
      const again: SessionDisk[] = []
      for (const disk of left) {
        const done = await this.#reconcile(session, disk, tries)
        if (!done) again.push(disk)
        if (!done && tries >= triesMax) this.#parts.topology.setUnlisted(disk.number)
        // No report comes of a disk that failed, whose node is gone, or whose index cannot be read: repair does not wait for it.
        const over = done || tries >= triesMax
        // A later one is another's.
        if (over && this.#reporting.get(disk.number) === awaited.get(disk.number)) this.#reporting.delete(disk.number)
      }
      left = again
      if (left.length > 0) await this.#term.sleep(retryMs)
    }
  }

  /** False when it is to be tried again. */
  async #reconcile(session: Session, disk: SessionDisk, tries: number, again = false): Promise<boolean> {
    this.#term.check()
    const record = await this.#term.queries.disk(disk.number)
    if (record === undefined || record.generation !== disk.generation || !record.live) return true
    try {
      if (again || !record.reconciled || this.#term.deletesHeld) await this.#compare(session, disk, deadlineOf(tries))
    } catch (error) {
      // Without a session the node has to attach again anyway; with one, it gets another order.
      if (isStoreError(error) && error.code === 'UNAVAILABLE') return true
      this.#term.report('reconcile a disk', error)
      return false
    }
    return true
  }

  async #compare(session: Session, disk: SessionDisk, deadlineMs: number): Promise<void> {
    const lease = await this.#leases.take()
    const startedMs = this.#term.nowMs()
    const compared = this.#compared
    const mayClear = !this.#term.deletesHeld
    this.strays.recount(disk.number)
    const findings: Findings = { absent: [], returned: [], unknown: [], missing: 0, orphans: 0 }
    const report = this.#reporting.get(disk.number)
    const progress = (): void => {
      lease.progress()
      if (report !== undefined) report.pageMs = this.#term.nowMs()
    }
    if (report !== undefined) report.pageMs = startedMs
    try {
      for await (const { from, to } of differences(this.#term, session.orders, disk.number, deadlineMs, progress)) {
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
    const reply = await this.#term.propose({ kind: 'reconciled', disk: disk.number, generation: disk.generation })
    const fields = {
      disk: disk.number,
      node: session.node,
      missing: findings.missing,
      orphans: findings.orphans,
      tookMs: Math.round(this.#term.nowMs() - startedMs),
    }
    if (reply.ok) this.#term.log.info('disk reconciled', fields)
    else this.#term.log.warn('disk not reconciled', { ...fields, code: reply.code, reason: reply.message })
  }

  /** Merges the sorted ids of the page with the sorted entries of the same range. */
  async #comparePage(disk: DiskNumber, page: ReportPage, findings: Findings): Promise<void> {
    let at = 0
    let from = page.from
    for (;;) {
      const entries = await this.#term.queries.diskChunks(disk, from, entriesPage, page.until)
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

  /** Acts on what was found and empties the lists. */
  async #settle(disk: SessionDisk, findings: Findings): Promise<void> {
    const absent = findings.absent.splice(0)
    if (absent.length > 0) findings.missing += await this.#parts.evidence.miss(disk.number, absent)
    await this.strays.welcome(disk.number, findings.returned.splice(0))
    findings.orphans += await this.strays.unknown(disk.number, findings.unknown.splice(0))
  }
}

/** A node that left an order unanswered is asked again soon; a disk that is only slow gets the time that it needs. */
function deadlineOf(tries: number): number {
  return Math.min(deadlineMaxMs, deadlineFirstMs * 2 ** (tries - 1))
}

/** When a report is quiet for a step that last went on at `pageMs`. In whole steps, so that chunks that wait for the same one are alike. */
function quietFor(pageMs: number, stepMs: number): number {
  return Math.ceil((pageMs + stepMs) / stepMs) * stepMs
}
