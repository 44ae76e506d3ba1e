/**
 * Frees the space of undo where it is needed: first spare replicas, and then versions (docs/RULES.md, undo rule 3). The
 * manifests of forgotten versions enter the trash, and ../space/pressure.ts treats them like any other.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { keptOf } from '../../../core/meta/undo/read.ts'
import { undoBatchMax } from '../../../core/meta/undo/schema.ts'
import { type YieldingClaim, yieldsWith } from '../../../core/space/claims.ts'
import { debtAfter, isFilled, type UndoDebt } from '../../../core/space/undo-debt.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import { copiesDefault, limits } from '../../../model/limits.ts'
import type { Trash } from '../gc/trash.ts'
import type { Topology } from '../nodes/topology.ts'
import { type DiskView, isWritable } from '../nodes/views.ts'
import { quorumOf, replicasAmong } from '../placement/write-capacity.ts'
import { Alarm, type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { type Footprint, footprintOf, recordBytes } from '../space/footprint.ts'
import { SnapshotSpace } from '../volumes/snapshot-space.ts'
import type { KeptBytes } from './kept-bytes.ts'
import { isTooLarge, type Needs } from './needs.ts'
import type { Queued, UndoQueues } from './queues.ts'
import type { SpareReplicas } from './spare-replicas.ts'
import { YieldOrder } from './yield-order.ts'

interface Demand {
  /** Only data whose other claims yield with this one helps, at most `aheadMs` from now. */
  readonly last: YieldingClaim
  readonly aheadMs: number
  /** Recent versions may be forgotten. */
  readonly takesRecent: boolean
  /** Recent versions keep their spare replicas too. */
  readonly isRoutine?: boolean
}

interface Parts {
  readonly topology: Topology
  readonly trash: Trash
  readonly queues: UndoQueues
  readonly bytes: KeptBytes
  readonly spares: SpareReplicas
  /** Spare replicas were given up. */
  trimmed(): void
}

/** The chunk records that one batch reads. */
const chunksMax = 2048
/** Passes take at most one part in this many of the leader's time to estimate. */
const restFactor = 20
const restMs = 250
/** The expiring snapshots that go with each group of `YieldOrder`. */
const stages = ['old', 'scheduled', 'all'] as const

export class UndoSpace {
  readonly snapshots: SnapshotSpace
  readonly #context: LeaderContext
  readonly #parts: Parts
  /** By the first disk of each filesystem. */
  readonly #debts = new Map<DiskNumber, UndoDebt>()
  readonly #order: YieldOrder
  readonly #turn = new Semaphore(1)
  readonly #worker: Worker
  readonly #alarm: Alarm
  #estimateMs = 0

  constructor(context: LeaderContext, parts: Parts) {
    this.#context = context
    this.#parts = parts
    this.#order = new YieldOrder(context)
    this.snapshots = new SnapshotSpace(context, parts.trash)
    this.#worker = new Worker(context, 'limit the space of undo', () => this.#pay())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  /** A chunk was committed. Parity counts with the copies of its stripe. */
  written({ replicas, length, stripe }: ChunkRecord): void {
    if (stripe !== undefined) return
    for (const { disk } of replicas) {
      const view = this.#parts.topology.disks.get(disk)
      if (view !== undefined) view.writtenBytes += recordBytes(length)
    }
  }

  /** Call it after a heartbeat has updated the disk. */
  heard(disk: DiskView, lackingBytes: number): void {
    const group = this.#parts.topology.filesystems.groupOf(disk)
    const { capacityBytes, usedBytes, freeForNewBytes: freeBytes, isShort, writtenBytes } = disk
    const use = { capacityBytes, usedBytes, freeBytes, isShort, lackingBytes, storedBytes: 0, undoBytes: 0 }
    for (const { number, liveBytes, undoBytes } of group) {
      use.storedBytes += liveBytes
      use.undoBytes += undoBytes + this.snapshots.bytesOn(number)
    }
    const first = this.#firstOf(disk)
    this.#debts.set(first, debtAfter(this.#debts.get(first), use, writtenBytes))
    disk.writtenBytes = 0
    if (writtenBytes > 0 && isFilled(use)) this.#alarm.setEarlier(this.#context.nowMs() + restMs)
  }

  /** True if the filesystems that are not short of space could not take a put by themselves. */
  putsWouldFail(): boolean {
    const { topology } = this.#parts
    const open = [...topology.disks.values()].filter(
      (disk) => !disk.isShort && isWritable(disk, topology.nodeOf(disk.number)),
    )
    return replicasAmong(topology, open) < quorumOf(topology, topology.limited(copiesDefault))
  }

  /** Gives up spare replicas, which it adds to `trimmed`, and then versions until `needs` are met. True if it forgot any. */
  async release(needs: Needs, demand: Demand, trimmed: Footprint = new Map()): Promise<boolean> {
    const { queues, spares } = this.#parts
    const lacks = (): boolean => [...needs.values()].some(({ bytes }) => bytes > 0) && !this.#context.deletesHeld
    if (!lacks()) return false
    const release = await this.#turn.acquire()
    try {
      const beforeMs = demand.isRoutine === true ? this.#order.recentFromMs : Number.POSITIVE_INFINITY
      await spares.trim(needs, beforeMs, trimmed, () => this.#progressed())
      if (trimmed.size > 0) this.#parts.trimmed()
      let count = 0
      const groups = lacks() ? this.#order.groups(await queues.read(), demand.takesRecent) : []
      for (const [group, admits] of groups.entries()) {
        while (lacks()) {
          this.#progressed()
          const oldest = await queues.oldest(undoBatchMax, admits)
          const snapshots = await this.#releaseSnapshots(group, oldest, needs, demand)
          if (snapshots === 'freed') {
            count++
            continue
          }
          const chosen = snapshots === 'wait' ? snapshots : await this.#choose(oldest, needs, demand)
          if (chosen === 'wait') return count > 0
          if (chosen.length === 0 || !(await queues.forget(chosen, 'space'))) break
          count += chosen.length
        }
      }
      return count > 0
    } finally {
      release()
    }
  }

  /**
   * Takes the expiring snapshots that are older than the group's next version. Scheduled ones go before all recent versions,
   * and those wait for a snapshot whose backup is about to yield.
   */
  async #releaseSnapshots(
    group: number,
    [next]: Queued[],
    needs: Needs,
    demand: Demand,
  ): Promise<'freed' | 'wait' | 'none'> {
    const context = this.#context
    const stage = stages[group]
    if (stage === undefined) return 'none'
    const nextMs = stage === 'scheduled' ? undefined : next?.entry?.removedMs
    const outcome = await this.snapshots.release(needs, {
      ...demand,
      stage,
      // The grace period of a snapshot's data begins only now. A routine demand can wait for its end.
      aheadMs: demand.isRoutine === true ? Number.POSITIVE_INFINITY : demand.aheadMs,
      beforeMs: nextMs === undefined ? Number.POSITIVE_INFINITY : context.startOf(nextMs),
      isOld: (dateMs) => this.#order.isOld(dateMs),
      progressed: () => this.#progressed(),
    })
    if (outcome !== 'claimed') return outcome
    return stage === 'old' || context.replicator.refusesGrowth() ? 'none' : 'wait'
  }

  #progressed(): void {
    this.#worker.progressed()
    // That task also runs these loops, or waits for them.
    this.#context.task('reclaim space').progressed()
  }

  #firstOf(disk: DiskView): DiskNumber {
    return this.#parts.topology.filesystems.groupOf(disk)[0]?.number ?? disk.number
  }

  async #pay(): Promise<void> {
    const context = this.#context
    const { topology, bytes } = this.#parts
    const startMs = context.nowMs()
    this.snapshots.survey()
    if (startMs >= this.#estimateMs) {
      await bytes.refresh()
      this.#estimateMs = startMs + restFactor * (context.nowMs() - startMs)
    }
    const isShort = [...topology.disks.values()].some((disk) => disk.isShort)
    this.#order.watch(await this.#parts.queues.read(), isShort)
    // To forget what another claim holds would free nothing in time.
    await this.#payDebts('urgentBytes', { last: 'grace', aheadMs: 0, takesRecent: this.putsWouldFail() })
    await this.#payDebts('bytes', { last: 'download', aheadMs: 0, takesRecent: false, isRoutine: true })
  }

  async #payDebts(kind: 'bytes' | 'urgentBytes', demand: Demand): Promise<void> {
    const debts = new Map(
      [...this.#debts].map(([disk, debt]) => [disk, { bytes: debt[kind], owed: debt[kind], canWait: true }]),
    )
    const needs = [...this.#parts.topology.disks.values()].flatMap((disk) => {
      const debt = debts.get(this.#firstOf(disk))
      return debt === undefined ? [] : [[disk.number, debt] as const]
    })
    await this.release(new Map(needs), demand)
    for (const [disk, { bytes: left, owed }] of debts) {
      const debt = this.#debts.get(disk)
      if (debt !== undefined) this.#debts.set(disk, { ...debt, [kind]: debt[kind] - owed + left })
    }
  }

  /**
   * The entries up to the last one that helps. Subtracts their bytes from `needs`. `wait`: the next one helps once the
   * need has grown or another claim has yielded, so no later group may go in its place.
   */
  async #choose(oldest: Queued[], needs: Needs, { last, aheadMs }: Demand): Promise<Queued[] | 'wait'> {
    const { bytes: estimate, topology } = this.#parts
    const lacks = (disk: DiskNumber): boolean => (needs.get(disk)?.bytes ?? 0) > 0
    const batch = { references: new Map<string, number>(), chunks: 0 }
    let [read, helping] = [0, 0]
    for (const queued of oldest) {
      const freed = this.#freedBy(queued, batch, last, aheadMs)
      if (freed === undefined || isTooLarge(freed, needs)) return helping === 0 ? 'wait' : oldest.slice(0, helping)
      read++
      if ([...freed.keys()].some(lacks)) helping = read
      for (const [disk, bytes] of freed) {
        const need = needs.get(disk)
        if (need !== undefined && helping === read) need.bytes -= bytes
      }
      if (batch.chunks >= chunksMax || (helping === read && ![...needs.keys()].some(lacks))) break
    }
    if (helping > 0 || (read === oldest.length && read < undoBatchMax)) return oldest.slice(0, helping)
    // A full disk without kept data must not cost the others theirs.
    await estimate.refresh()
    const mayHelp = [...topology.disks.values()].some(({ number, undoBytes }) => lacks(number) && undoBytes > 0)
    return oldest.slice(0, mayHelp ? read : 0)
  }

  /** Undefined at a claim that also covers later removals. To go on would give up all of them for nothing. */
  #freedBy(
    { bucket, entry }: Queued,
    batch: { readonly references: Map<string, number>; chunks: number },
    last: YieldingClaim,
    aheadMs: number,
  ): Footprint | undefined {
    const { points } = this.#context
    const kept = keptOf(points.records, bucket, entry)
    const record = kept && points.manifest(kept.object.manifest)
    if (kept === undefined || record?.state !== 'kept') return new Map()
    const { manifest, chunks } = kept.object
    const references = (batch.references.get(manifest) ?? record.kept ?? 1) - 1
    batch.references.set(manifest, references)
    if (references > 0) return new Map()
    const trashed = { manifest, sinceMs: record.trashedMs, nextPage: 0 }
    const claim = this.#parts.trash.claimOn(trashed, aheadMs)
    if (!yieldsWith(claim, last))
      return claim === 'download' || record.trashedMs > kept.removedMs ? new Map() : undefined
    batch.chunks += Math.min(chunks, limits.pageChunksMax)
    return footprintOf(points, trashed)
  }
}
