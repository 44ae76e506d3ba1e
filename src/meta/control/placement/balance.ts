/**
 * Moves chunks from disks that are fuller than the others to emptier ones, when an operator has switched that on.
 *
 * A move is a repair: the copy on the full disk is marked as leaving, so another one is made, verified and committed, and only
 * then the surplus one is given up with proof. Budget, slots, pauses and the storm brake hold for it as for any other.
 *
 * It goes in rounds: what is to move is decided once, from what the disks report, and the next round begins only after the
 * space of what moved had time to come back. A round in which nothing can move has no end, so where to is asked anew each time: a
 * node that comes meanwhile is what it waits for. Invariants: at most `marksMax` chunks are on the move; nothing moves while anything
 * is short of copies; no chunk is to move that would stand in fewer zones.
 */

import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { type BalancePlan, type DiskFill, planBalance } from '../../../core/placement/balance.ts'
import type { ChunkId, DiskNumber, ZoneId } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Repair } from '../repair/repair.ts'
import { Alarm, Pump, type Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

const marksMax = 64
const pageEntries = 256
/** Looked through on a disk at a time: where few chunks may go, the others wait for no more than that. */
const pagesMax = 16
/** Moves are looked at this often: they end one by one, and nobody waits for them. */
const lookMs = 2_000
/** Compaction gives the space of moved chunks back within this time, on a disk with little else to do. */
export const restMs: number = 30 * 60_000

export class Balance {
  readonly #term: Term
  readonly #topology: Topology
  readonly #repair: () => Repair
  /** Copies that leave, by chunk. */
  readonly #marks = new Map<ChunkId, { readonly disk: DiskNumber; readonly bytes: number }>()
  /** Bytes that are still to be moved off each disk in this round. */
  readonly #left = new Map<DiskNumber, number>()
  readonly #cursors = new Map<DiskNumber, ChunkId>()
  readonly #pump: Pump
  readonly #alarm: Alarm
  #takers: ReadonlySet<DiskNumber> = new Set()
  #takerZones: ReadonlySet<ZoneId> = new Set()
  /** Percent; 0: off. */
  #tolerance = 0
  #restUntilMs = 0
  #movedBytes = 0

  constructor(term: Term, topology: Topology, repair: () => Repair) {
    this.#term = term
    this.#topology = topology
    this.#repair = repair
    this.#pump = new Pump(term, 'balance disks', () => this.#pass())
    this.#alarm = new Alarm(term, () => this.#pump.kick())
  }

  /** The settings were read or have changed. */
  settingsChanged(): void {
    this.#restUntilMs = 0
    this.#pump.kick()
  }

  /** Disk that a copy of the chunk is to leave. */
  leaving(chunk: ChunkId): DiskNumber | undefined {
    return this.#marks.get(chunk)?.disk
  }

  /** True for a disk that may take what is moved. */
  takes(disk: DiskNumber): boolean {
    return this.#takers.has(disk)
  }

  /** `planned`: the tolerance to plan by; 0: the one that is set. */
  async status(planned: number): Promise<holdfast.v1.BalanceReply.$Properties> {
    // Not what the last pass went by: whoever has just switched it on or off is told so.
    const tolerance = await this.#toleranceSet()
    const plan = await this.#plan(planned || tolerance || toleranceDefault)
    const moves = new Map(plan.moves.map(({ disk, bytes }) => [disk, bytes]))
    return {
      tolerance,
      share: Math.round(plan.share * 1000),
      moving: this.#marks.size,
      movedBytes: this.#movedBytes,
      leftBytes: [...this.#left.values()].reduce((sum, bytes) => sum + bytes, 0),
      disks: this.#disks()
        .filter(({ active }) => active)
        .map(({ disk, node, capacityBytes, usedBytes }) => {
          return { disk, node, capacityBytes, usedBytes, toMoveBytes: moves.get(disk) ?? 0 }
        }),
    }
  }

  #disks(): DiskFill[] {
    return [...this.#topology.disks.values()]
      .filter(({ number, record }) => record.live && this.#topology.nodeOf(number)?.record.mode !== 'draining')
      .map(({ number, record, capacityBytes, usedBytes, liveBytes }) => ({
        disk: number,
        node: record.node,
        zone: this.#zoneOf(number),
        active: record.state === 'ok' && this.#isActive(number),
        capacityBytes,
        usedBytes,
        movableBytes: liveBytes,
      }))
      .sort((a, b) => a.disk - b.disk)
  }

  #zoneOf(disk: DiskNumber): ZoneId {
    return this.#topology.nodeOf(disk)?.record.zone ?? ''
  }

  #isActive(disk: DiskNumber): boolean {
    const node = this.#topology.nodeOf(disk)
    if (node?.health !== 'up' || node.record.mode !== 'active') return false
    return node.check?.suspect !== true && this.#topology.isSteady(node)
  }

  async #plan(tolerance: number): Promise<BalancePlan> {
    const leastWanted = (await this.#repair().leastWanted.find()) ?? 1
    // Each disk of a shared filesystem reports all of it. The plan sums disks, so it gets an equal part for each.
    const parts = this.#disks().map((fill) => {
      const view = this.#topology.disks.get(fill.disk)
      const sharers = view === undefined ? 1 : this.#topology.filesystems.groupOf(view).length
      return { ...fill, capacityBytes: fill.capacityBytes / sharers, usedBytes: fill.usedBytes / sharers }
    })
    return planBalance(parts, tolerance / 100, leastWanted)
  }

  async #toleranceSet(): Promise<number> {
    return (await this.#term.queries.repair())?.balanceTolerance ?? 0
  }

  async #pass(): Promise<void> {
    this.#tolerance = await this.#toleranceSet()
    await this.#settle()
    if (this.#tolerance === 0) {
      for (const chunk of this.#marks.keys()) this.#unmark(chunk)
      this.#left.clear()
      return
    }
    if (this.#repair().queue.short === 0) await this.#mark()
    this.#alarm.setEarlier(this.#term.nowMs() + lookMs)
  }

  /** Lets go of chunks whose copy has left, or cannot. */
  async #settle(): Promise<void> {
    const chunks = [...this.#marks.keys()]
    const records = await this.#term.queries.chunks(chunks)
    for (const [i, chunk] of chunks.entries()) {
      const mark = this.#marks.get(chunk)
      const record = records[i]
      const own = record?.replicas.find((replica) => replica.disk === mark?.disk)
      // Deleted meanwhile: it goes by itself, and was not moved.
      if (record === undefined || !isHeld(record)) this.#marks.delete(chunk)
      else if (mark !== undefined && (own === undefined || own.state !== 'current')) {
        this.#movedBytes += mark.bytes
        this.#left.set(mark.disk, Math.max(0, (this.#left.get(mark.disk) ?? 0) - mark.bytes))
        this.#marks.delete(chunk)
      } else if (stuck.has(this.#repair().queue.get(chunk)?.at ?? '')) this.#unmark(chunk)
    }
  }

  #unmark(chunk: ChunkId): void {
    this.#marks.delete(chunk)
    this.#repair().changed(chunk)
  }

  async #mark(): Promise<void> {
    const nowMs = this.#term.nowMs()
    if (this.#left.size === 0) {
      if (nowMs < this.#restUntilMs) return
      const plan = await this.#plan(this.#tolerance)
      // Nothing has moved, so no space is to come back: disks may be uneven by the next look.
      if (plan.moves.length === 0) return
      for (const { disk, bytes } of plan.moves) this.#left.set(disk, bytes)
      this.#setTakers(plan)
    } else await this.#adapt()
    for (const [disk, left] of this.#left) {
      const underWay = [...this.#marks.values()].filter((mark) => mark.disk === disk)
      const wanted = left - underWay.reduce((sum, { bytes }) => sum + bytes, 0)
      const more = wanted > 0 && (await this.#markOn(disk, wanted))
      if (!more && underWay.length === 0) this.#left.delete(disk)
    }
    if (this.#left.size === 0) this.#restUntilMs = nowMs + restMs
  }

  /** The round under way, by what the disks report now: who takes chunks, and that no disk gives more than it has too much. */
  async #adapt(): Promise<void> {
    const { moves, takers } = await this.#plan(0)
    const over = new Map(moves.map(({ disk, bytes }) => [disk, bytes]))
    for (const [disk, left] of this.#left) this.#left.set(disk, Math.min(left, over.get(disk) ?? 0))
    this.#setTakers({ takers })
  }

  #setTakers({ takers }: Pick<BalancePlan, 'takers'>): void {
    this.#takers = new Set(takers)
    this.#takerZones = new Set(takers.map((disk) => this.#zoneOf(disk)))
  }

  /** True when the chunk stands in as many zones once some taker has the copy instead. */
  #mayLeave(disk: DiskNumber, replicas: readonly ReplicaRecord[]): boolean {
    const own = this.#zoneOf(disk)
    const others = new Set(replicas.filter((one) => one.disk !== disk).map((one) => this.#zoneOf(one.disk)))
    return others.has(own) || this.#takerZones.has(own) || [...this.#takerZones].some((zone) => !others.has(zone))
  }

  /** Marks whole chunks of the disk up to so many bytes, in the next pages of what it has; false when none of the rest may go. */
  async #markOn(disk: DiskNumber, bytes: number): Promise<boolean> {
    let left = bytes
    for (let pages = 0; pages < pagesMax && left > 0 && this.#marks.size < marksMax; pages++) {
      const from = this.#cursors.get(disk) ?? 0
      const page = await this.#term.queries.diskChunks(disk, from, pageEntries)
      const last = page.at(-1)
      const records = await this.#term.queries.chunks(page.map(({ chunk }) => chunk))
      for (const [i, { chunk, record }] of page.entries()) {
        const stored = records[i]
        const length = stored !== undefined && isHeld(stored) ? stored.length : 0
        const whole = this.#topology.counted(record.replicas).length === record.copies
        if (this.#marks.size >= marksMax || left <= 0) {
          this.#cursors.set(disk, chunk)
          return true
        }
        if (!whole || record.replicas.length !== record.copies || length === 0 || this.#marks.has(chunk)) continue
        if (!this.#mayLeave(disk, record.replicas)) continue
        this.#marks.set(chunk, { disk, bytes: length })
        left -= length
        this.#repair().changed(chunk)
      }
      this.#cursors.set(disk, (last?.chunk ?? -1) + 1)
      if (last === undefined || page.length < pageEntries) {
        this.#cursors.delete(disk)
        return left < bytes
      }
    }
    return true
  }
}

/** Percent, for a preview while it is off. */
const toleranceDefault = 5
/** Where a chunk waits that cannot move: another one is taken. */
const stuck: ReadonlySet<string> = new Set(['no-target', 'no-better-zone', 'no-space', 'being-deleted', 'list-full'])
