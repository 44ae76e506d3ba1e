/**
 * The balancer: when enabled, moves chunks from fuller disks to emptier ones.
 *
 * A move is a repair. The replica is marked as leaving, a new one is committed, and the surplus one is trimmed after
 * verification. Rate limits, slots, pauses and the storm brake all apply.
 * Each round fixes the bytes to move, and the next starts only after the freed space could be reclaimed. Targets are
 * recomputed on every pass, so that a stuck round can use a new node.
 *
 * Invariants: at most `marksMax` chunks move at once; none while any is under-replicated; no move worsens the spread.
 * Only one member of a stripe moves at a time, and never to the node or disk that another one needs.
 */

import { hostLevelOf } from '../../../core/erasure/layout.ts'
import { stripeHealth } from '../../../core/erasure/stripe-health.ts'
import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import { type BalancePlan, type DiskFill, planBalance } from '../../../core/placement/balance.ts'
import { type DiskLocation, overlapOf } from '../../../core/placement/spread.ts'
import type { ChunkId, DiskNumber, ZoneId } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Repair } from '../repair/repair.ts'
import { validCopiesOf } from '../repair/stripes/spread.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import { canMoveTo } from './stripe-room.ts'

const marksMax = 64
const pageEntries = 256
/** Pages per disk and pass, so that a disk with few movable chunks does not delay the others. */
const pagesMax = 16
/** Polling interval. Moves are not urgent. */
const pollMs = 2_000
/** On a mostly idle disk, compaction reclaims the space of moved chunks within this time. */
export const restMs: number = 30 * 60_000

export class Balance {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #repair: () => Repair
  /** Replicas marked as leaving, by chunk. */
  readonly #marks = new Map<ChunkId, { readonly disk: DiskNumber; readonly bytes: number }>()
  /** Bytes that are still to be moved off each disk in this round. */
  readonly #left = new Map<DiskNumber, number>()
  readonly #cursors = new Map<DiskNumber, ChunkId>()
  readonly #worker: Worker
  readonly #alarm: Alarm
  #takers: ReadonlySet<DiskNumber> = new Set()
  #targets: readonly DiskLocation[] = []
  /** Percent; 0: off. */
  #tolerance = 0
  #restUntilMs = 0
  #movedBytes = 0

  constructor(context: LeaderContext, topology: Topology, repair: () => Repair) {
    this.#context = context
    this.#topology = topology
    this.#repair = repair
    this.#worker = new Worker(context, 'balance disks', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  settingsChanged(): void {
    this.#restUntilMs = 0
    this.#worker.kick()
  }

  /** The disk that the chunk is being moved off. */
  leaving(chunk: ChunkId): DiskNumber | undefined {
    return this.#marks.get(chunk)?.disk
  }

  /** True if the disk is a target for moves. */
  takes(disk: DiskNumber): boolean {
    return this.#takers.has(disk)
  }

  /** `planned`: the tolerance to preview. 0: the configured one. */
  async status(planned: number): Promise<holdfast.v1.BalanceReply.$Properties> {
    // Read the committed setting, which may be newer than the last pass.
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
      .filter(({ number, record }) => record.live && !this.#topology.isDraining(number))
      .map(({ number, record, machine, capacityBytes, usedBytes, liveBytes }) => ({
        disk: number,
        node: record.node,
        zone: this.#zoneOf(number),
        machine,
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
    const leastWanted = (await this.#repair().minReplication.find()) ?? 1
    // Each disk of a shared filesystem reports all of it. The plan sums disks, so it gets an equal part for each.
    const parts = this.#disks().map((fill) => {
      const view = this.#topology.disks.get(fill.disk)
      const sharers = view === undefined ? 1 : this.#topology.filesystems.groupOf(view).length
      return { ...fill, capacityBytes: fill.capacityBytes / sharers, usedBytes: fill.usedBytes / sharers }
    })
    return planBalance(parts, tolerance / 100, leastWanted)
  }

  async #toleranceSet(): Promise<number> {
    return (await this.#context.queries.repair())?.balanceTolerance ?? 0
  }

  async #pass(): Promise<void> {
    this.#tolerance = await this.#toleranceSet()
    await this.#settle()
    if (this.#tolerance === 0) {
      for (const chunk of this.#marks.keys()) this.#unmark(chunk)
      this.#left.clear()
      return
    }
    const isChecking = [...this.#topology.disks.values()].some(({ check }) => check?.holdsRepair)
    if (this.#repair().queue.short === 0 && !isChecking) await this.#mark()
    this.#alarm.setEarlier(this.#context.nowMs() + pollMs)
  }

  /** Unmarks chunks that have moved or cannot move. */
  async #settle(): Promise<void> {
    const chunks = [...this.#marks.keys()]
    const records = await this.#context.queries.chunks(chunks)
    for (const [i, chunk] of chunks.entries()) {
      const mark = this.#marks.get(chunk)
      const record = records[i]
      const own = record?.replicas.find((replica) => replica.disk === mark?.disk)
      // Deleted meanwhile, which does not count as a move.
      if (record === undefined || !isReferenced(record)) this.#marks.delete(chunk)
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
    const nowMs = this.#context.nowMs()
    if (this.#left.size === 0) {
      if (nowMs < this.#restUntilMs) return
      const plan = await this.#plan(this.#tolerance)
      // No pause is needed, since nothing moved. Check again on the next pass.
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

  /** Updates the round from current usage: refreshes the targets, and caps each disk at its excess. */
  async #adapt(): Promise<void> {
    const { moves, takers } = await this.#plan(0)
    const over = new Map(moves.map(({ disk, bytes }) => [disk, bytes]))
    for (const [disk, left] of this.#left) this.#left.set(disk, Math.min(left, over.get(disk) ?? 0))
    this.#setTakers({ takers })
  }

  #setTakers({ takers }: Pick<BalancePlan, 'takers'>): void {
    this.#takers = new Set(takers)
    this.#targets = takers.flatMap((disk) => this.#topology.locationOf(disk) ?? [])
  }

  /** True when some target can take the replica without worsening the chunk's spread. */
  #mayLeave(disk: DiskNumber, replicas: readonly ReplicaRecord[]): boolean {
    const now = this.#topology.counted(replicas)
    const others = now.filter((one) => one.disk !== disk)
    return this.#targets.some(
      (target) => !now.some((one) => one.disk === target.disk) && overlapOf([...others, target]) <= overlapOf(now),
    )
  }

  /** True when the stripe is whole and at rest, and some target can take this member. */
  #mayMove(chunk: ChunkId, stripe: Stripe): boolean {
    if (stripe.record.isUnsealing || stripe.members.some(({ id }) => this.#marks.has(id))) return false
    const copies = validCopiesOf(this.#topology, stripe)
    if (!stripeHealth(stripe.k, copies, stripe.unit).isWhole) return false
    const position = stripe.members.findIndex(({ id }) => id === chunk)
    const level = hostLevelOf(this.#topology.members.nodes, stripe.unit)
    return this.#targets.some((target) => canMoveTo(level, stripe, copies, position, target))
  }

  /** Marks up to `bytes` of healthy chunks, from the disk's cursor on. Returns false when no more can move. */
  async #markOn(disk: DiskNumber, bytes: number): Promise<boolean> {
    let left = bytes
    for (let pages = 0; pages < pagesMax && left > 0 && this.#marks.size < marksMax; pages++) {
      const from = this.#cursors.get(disk) ?? 0
      const page = await this.#context.queries.diskChunks(disk, from, pageEntries)
      const last = page.at(-1)
      const records = await this.#context.queries.chunks(page.map(({ chunk }) => chunk))
      for (const [i, { chunk, record }] of page.entries()) {
        const stored = records[i]
        const length = stored !== undefined && isReferenced(stored) ? stored.length : 0
        const whole = this.#topology.counted(record.replicas).length === record.copies
        if (this.#marks.size >= marksMax || left <= 0) {
          this.#cursors.set(disk, chunk)
          return true
        }
        if (!whole || record.replicas.length !== record.copies || length === 0 || this.#marks.has(chunk)) continue
        const stripe = readStripe(this.#context.points.records, record.stripe)
        if (!(stripe ? this.#mayMove(chunk, stripe) : this.#mayLeave(disk, record.replicas))) continue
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
/** Park reasons for which the balancer picks another chunk. */
const stuck: ReadonlySet<string> = new Set(['no-target', 'no-better-zone', 'no-space', 'being-deleted', 'list-full'])
