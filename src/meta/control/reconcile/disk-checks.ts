/**
 * Decides which disks are being checked after a restart, and sets `DiskView.check` (docs/RULES.md, rule 29).
 *
 * Invariants: a check makes no replica valid. A report that stops advancing ends its check, however often it is retried.
 * When a check ends, the disk is scanned, because repair keeps no list of the chunks that waited for it.
 */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { ClusterRestart } from '../nodes/cluster-restart.ts'
import type { SessionDisk, Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack, type DiskCheck, type DiskView, isUnavailable, type NodeView } from '../nodes/views.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'

/** A report without progress for this long no longer holds repair. */
const stalledMs = 30_000
/** A node that crashes during each report must not hold repair for ever. */
const startsMax = 3
/** A disk that takes longer to open is rebuilding its index, which may take longer than repair. */
const openingHoldMs = 15 * 60_000

/** The steps of a report. Each goes through the ids in ascending order. */
export type ReportStep = 'digested' | 'read' | 'listed' | 'returned' | 'unknown'

interface Report extends Partial<Record<ReportStep, ChunkId>> {
  readonly generation: number
  /** Generations in a row whose report has not finished. */
  readonly starts: number
  untilMs: number
  /** Attempts that wait for their turn. */
  queued: number
}

export interface CheckParts {
  readonly topology: Topology
  readonly sessions: Pick<Sessions, 'ofDisk'>
  readonly restart: ClusterRestart
  /** Chunks that are queued or lost may now only have to wait. */
  began(): void
  rescan(disk: DiskNumber): void
  /** Returns a test for whether the scans requested so far have been done. */
  watchScans(): () => boolean
}

type Phase = Omit<DiskCheck, 'sinceMs'> & { readonly untilMs: number }

export class DiskChecks {
  readonly #context: LeaderContext
  readonly #parts: CheckParts
  readonly #reports = new Map<DiskNumber, Report>()
  readonly #openingSinceMs = new Map<NodeId, number>()
  readonly #heard = new Set<NodeId>()
  /** Disks whose check holds no repair, but keeps a chunk from counting as lost. */
  readonly #needed = new Set<DiskNumber>()
  readonly #alarm: Alarm
  #hasScanned: (() => boolean) | undefined = () => false
  #isStarted = false

  constructor(context: LeaderContext, parts: CheckParts) {
    this.#context = context
    this.#parts = parts
    this.#alarm = new Alarm(context, () => this.update())
  }

  /** Call once the term's first scans are requested. */
  start(): void {
    this.#isStarted = true
    this.#hasScanned = this.#parts.watchScans()
  }

  /** The disks that chunks may be waiting for. */
  get disks(): DiskView[] {
    return [...this.#parts.topology.disks.values()].filter(
      ({ number, check }) => check?.holdsRepair === true || this.#needed.has(number),
    )
  }

  /** The nodes that count as up on the word of an earlier leader. */
  get unheard(): NodeView[] {
    const { topology, restart } = this.#parts
    return [...topology.nodes.values()].filter(({ id, health }) => health === 'up' && restart.isUnheard(id))
  }

  /** True until the scans that follow an election or a check have counted the chunks. */
  get isCounting(): boolean {
    if (this.#hasScanned?.() === true) this.#hasScanned = undefined
    return this.#hasScanned !== undefined
  }

  /** A chunk waits for these replicas. */
  awaited(replicas: readonly ReplicaRecord[]): void {
    for (const { disk } of replicas) if (this.#parts.topology.disks.get(disk)?.check) this.#needed.add(disk)
  }

  heartbeat(node: NodeId, isOpening: boolean): void {
    this.#heard.add(node)
    if (!isOpening) this.#openingSinceMs.delete(node)
    else if (!this.#openingSinceMs.has(node)) this.#openingSinceMs.set(node, this.#context.nowMs())
    this.updateNode(node)
  }

  /** Work that an earlier attempt has done already is no progress. */
  progressed({ number, generation }: SessionDisk, step: ReportStep, until: ChunkId): void {
    const report = this.#reports.get(number)
    if (report?.generation !== generation || until <= (report[step] ?? 0)) return
    report[step] = until
    report.untilMs = this.#context.nowMs() + stalledMs
    this.update([number])
  }

  /** The report fails again and again. */
  failed({ number, generation }: SessionDisk): void {
    const report = this.#reports.get(number)
    if (report?.generation !== generation) return
    report.untilMs = 0
    this.update([number])
  }

  /** The time that a report waits for others does not count against it. */
  async whileQueued<T>({ number }: SessionDisk, turn: Promise<T>): Promise<T> {
    const report = this.#reports.get(number)
    const leftMs = (report?.untilMs ?? 0) - this.#context.nowMs()
    if (report === undefined || (leftMs <= 0 && report.queued === 0)) return turn
    report.queued++
    try {
      return await turn
    } finally {
      report.queued--
      report.untilMs = Math.max(report.untilMs, this.#context.nowMs() + leftMs)
      this.update([number])
    }
  }

  updateNode(node: NodeId): void {
    this.update(this.#parts.topology.nodes.get(node)?.record.disks ?? [])
  }

  /** Call after every change of a disk or its node, before repair looks at it. */
  update(numbers: Iterable<DiskNumber> = this.#parts.topology.disks.keys()): void {
    const { topology } = this.#parts
    const nowMs = this.#context.nowMs()
    let hasBegun = false
    for (const number of numbers) {
      const [disk, node] = [topology.disks.get(number), topology.nodeOf(number)]
      if (disk === undefined || node === undefined) continue
      const before = disk.check
      const now = this.#phasesOf(disk, node).find(({ untilMs }) => untilMs > nowMs)
      if (now !== undefined) this.#alarm.setEarlier(now.untilMs)
      if (now?.phase === before?.phase && now?.holdsRepair === before?.holdsRepair) continue
      disk.check = now && { phase: now.phase, holdsRepair: now.holdsRepair, sinceMs: nowMs }
      if (now?.holdsRepair === true) hasBegun ||= before?.holdsRepair !== true
      else if (before === undefined) hasBegun = true
      else if (before.holdsRepair || (now === undefined && this.#needed.has(number))) this.#ended(number)
    }
    if (hasBegun) this.#parts.began()
  }

  #ended(disk: DiskNumber): void {
    this.#needed.delete(disk)
    this.#parts.rescan(disk)
    if (this.#isStarted) this.#hasScanned = this.#parts.watchScans()
  }

  /** The reasons to wait for the disk. The first that has not expired applies. */
  #phasesOf(disk: DiskView, node: NodeView): Phase[] {
    const { number, record } = disk
    // The view of a record follows its registration a moment later.
    const granted = this.#parts.sessions.ofDisk(number)?.disks.find((one) => one.number === number)?.generation ?? 0
    if (granted > record.generation || (record.live && !record.reconciled)) {
      const { starts, queued, untilMs } = this.#reportOf(number, Math.max(granted, record.generation))
      const endMs = queued > 0 ? Number.POSITIVE_INFINITY : untilMs
      return [{ phase: 'reporting', holdsRepair: starts <= startsMax, untilMs: endMs }]
    }
    if (record.reconciled || record.removed) this.#reports.delete(number)
    const hasFault = node.faults.some(({ path }) => path === disk.path)
    return isUnavailable(record, node) && comesBack(disk) && !hasFault ? this.#phasesWhileAway(node) : []
  }

  #phasesWhileAway(node: NodeView): Phase[] {
    const { restart } = this.#parts
    const { id, record } = node
    const openingMs = record.health === 'down' ? undefined : this.#openingSinceMs.get(id)
    if (openingMs !== undefined) {
      return [
        { phase: 'opening', holdsRepair: true, untilMs: openingMs + openingHoldMs },
        { phase: 'opening', holdsRepair: false, untilMs: Number.POSITIVE_INFINITY },
      ]
    }
    // Its first heartbeat says whether it is opening the disk. Without one, it is soon declared down.
    const mayBeOpening = record.health !== 'down' && !this.#heard.has(id)
    return [
      { phase: 'starting', holdsRepair: true, untilMs: restart.awaitedMs(id) },
      { phase: 'starting', holdsRepair: mayBeOpening, untilMs: mayBeOpening ? restart.endMs : restart.expectedMs(id) },
      { phase: 'stopped', holdsRepair: false, untilMs: this.#stopGraceEndMs(node) },
    ]
  }

  #stopGraceEndMs({ stoppedMs, record }: NodeView): number {
    if (stoppedMs !== undefined) return stoppedMs + this.#context.config.repair.stopGraceMs
    return record.stopped ? this.#context.fromWallMs(record.maintenanceUntilMs) : 0
  }

  #reportOf(disk: DiskNumber, generation: number): Report {
    const known = this.#reports.get(disk)
    if (known?.generation === generation) return known
    const untilMs = this.#context.nowMs() + stalledMs
    const report = { generation, starts: (known?.starts ?? 0) + 1, untilMs, queued: 0 }
    this.#reports.set(disk, report)
    return report
  }
}
