/**
 * Drives node modes: ends an expired maintenance, grants a short one on graceful shutdown, and tracks removed disks
 * until no replica is listed on them.
 *
 * Modes are replicated state, so a new leader resumes this work. core/repair/class.ts has their effect on repair.
 */

import { guardingStripe, outlastsRemoval } from '../../../core/meta/replicas/members.ts'
import type { DiskChunkRecord, NodeRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import { majority } from '../../../model/limits.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { NodeView } from './views.ts'
import { maintenanceMaxMs } from '../placement/node-actions.ts'

/** Entries per page of a removed disk, and chunks per `forgetReplicas` command. */
const pageEntries = 512
const forgetMax = 256
/** Chunks tracked individually. Beyond this, the disk is scanned again. */
const goneMax = 65_536
/** How often to check whether a removed disk is empty. Reading one key is cheaper than tracking each repair. */
const pollMs = 2_000
/** Commands and fields of this file need this cluster version. */
const modesVersion = 2

export class Modes {
  readonly #context: LeaderContext
  readonly #topology: Topology
  /** True when no node can take another replica of the chunk. */
  readonly #hasNoTarget: (chunk: ChunkId) => boolean
  readonly #maintenance: Alarm
  readonly #removed = new Set<DiskNumber>()
  /** Removed disks to scan: initially, and whenever replicas elsewhere become valid. */
  readonly #toScan = new Set<DiskNumber>()
  /** Replicas pending deletion on removed disks. No node will delete them, so they are only forgotten. */
  readonly #gone = new Map<DiskNumber, Set<ChunkId>>()
  readonly #removal: Worker
  readonly #pollAlarm: Alarm

  constructor(context: LeaderContext, topology: Topology, hasNoTarget: (chunk: ChunkId) => boolean) {
    this.#context = context
    this.#topology = topology
    this.#hasNoTarget = hasNoTarget
    this.#maintenance = new Alarm(context, () => this.#endMaintenance())
    this.#removal = new Worker(context, 'forget removed disks', () => this.#forget())
    this.#pollAlarm = new Alarm(context, () => this.#removal.kick())
  }

  start(): void {
    for (const node of this.#topology.nodes.values()) this.#watch(node)
    for (const disk of this.#topology.disks.values()) if (disk.record.removed) this.removed(disk.number)
  }

  changed(node: NodeView, before: NodeRecord | undefined): void {
    this.#watch(node)
    if (before !== undefined && before.mode !== node.record.mode) {
      this.#context.log.info('node mode changed', { node: node.id, from: before.mode, to: node.record.mode })
    }
  }

  removed(disk: DiskNumber): void {
    if (this.#removed.has(disk)) return
    this.#removed.add(disk)
    this.#toScan.add(disk)
    this.#removal.kick()
  }

  /** The disk is not removed. If its node was reactivated, deletions on it are carried out normally again. */
  kept(disk: DiskNumber): void {
    if (!this.#removed.delete(disk)) return
    this.#toScan.delete(disk)
    this.#gone.delete(disk)
  }

  /** Another disk became valid, so more replicas on removed disks may be dispensable. */
  counts(): void {
    if (this.#removed.size === 0) return
    for (const disk of this.#removed) this.#toScan.add(disk)
    this.#removal.kick()
  }

  /** A replica was marked for deletion. Returns false if its disk is not removed, so its node must delete it. */
  deleting(disk: DiskNumber, chunk: ChunkId): boolean {
    if (!this.#removed.has(disk)) return false
    const gone = this.#gone.get(disk) ?? new Set()
    this.#gone.set(disk, gone)
    if (gone.size < goneMax) gone.add(chunk)
    else this.#toScan.add(disk)
    this.#pollAlarm.setEarlier(this.#context.nowMs() + pollMs)
    return true
  }

  /** Gives a node that shut down gracefully time to restart before repair begins. */
  stopped(node: NodeId): void {
    const { stopGraceMs } = this.#context.config.repair
    if (stopGraceMs === 0 || this.#context.version < modesVersion) return
    if (this.#topology.nodes.get(node)?.record.mode !== 'active') return
    const untilMs = this.#context.env.clock.wallMs() + stopGraceMs
    this.#context.run('record a graceful shutdown', async () => {
      await this.#context.propose({ kind: 'maintain', node, untilMs, stopped: true })
    })
  }

  #watch(node: NodeView): void {
    if (node.record.mode !== 'maintenance') return
    this.#maintenance.setEarlier(this.#context.fromWallMs(this.#endMs(node.record)))
  }

  /** A maintenance from before cluster time was set back must not delay repair until that time returns. */
  #endMs({ stopped, maintenanceUntilMs }: NodeRecord): number {
    const longestMs = stopped ? this.#context.config.repair.stopGraceMs : maintenanceMaxMs
    return this.#context.startOf(maintenanceUntilMs - longestMs) + longestMs
  }

  #endMaintenance(): void {
    const nowMs = this.#context.env.clock.wallMs()
    for (const { id, record } of this.#topology.nodes.values()) {
      if (record.mode !== 'maintenance') continue
      const untilMs = record.maintenanceUntilMs
      const endMs = this.#endMs(record)
      if (endMs > nowMs) this.#maintenance.setEarlier(this.#context.fromWallMs(endMs))
      else {
        this.#context.run('end a maintenance', async () => {
          await this.#context.propose({ kind: 'endMaintenance', node: id, untilMs })
        })
      }
    }
  }

  async #forget(): Promise<void> {
    for (const disk of this.#removed) {
      if (this.#toScan.delete(disk)) await this.#scan(disk)
      const gone = [...(this.#gone.get(disk) ?? [])].sort((a, b) => a - b)
      this.#gone.delete(disk)
      await this.#forgetReplicas(disk, gone)
      const [first] = await this.#context.queries.diskChunks(disk, 0, 1)
      if (first !== undefined) {
        // Repair may have found no target for this chunk. Then similar chunks can be forgotten too.
        if (this.#isDispensable(disk, first)) this.#toScan.add(disk)
        continue
      }
      this.#removed.delete(disk)
      // If the disk was reactivated meanwhile, `apply` ignores this.
      await this.#context.propose({ kind: 'forgetDisk', disk })
      this.#context.log.info('removed disk forgotten: nothing is listed on it', { disk })
    }
    if (this.#removed.size > 0) this.#pollAlarm.setEarlier(this.#context.nowMs() + pollMs)
  }

  /** Forgets the replicas that are dispensable now. The rest go as repair replaces them. */
  async #scan(disk: DiskNumber): Promise<void> {
    let from: ChunkId = 0
    for (;;) {
      this.#removal.progressed()
      const page = await this.#context.queries.diskChunks(disk, from, pageEntries)
      const missed = page.filter((entry) => this.#isDispensable(disk, entry))
      await this.#forgetReplicas(
        disk,
        missed.map(({ chunk }) => chunk),
      )
      const last = page.at(-1)
      if (last === undefined || page.length < pageEntries) return
      from = last.chunk + 1
    }
  }

  /**
   * True when the removed disk's replica can be forgotten: the chunk is fully replicated, or has a majority and no
   * target for more, which may never change. If the disk returns, reconciliation finds its replicas again.
   * A member of a stripe is forgotten once the stripe is whole. A kept chunk only has to be readable.
   */
  #isDispensable(
    disk: DiskNumber,
    { chunk, record }: { readonly chunk: ChunkId; readonly record: DiskChunkRecord },
  ): boolean {
    const own = record.replicas.find((replica) => replica.disk === disk)
    if (own?.state !== 'current') return true
    const { records } = this.#context.points
    const stripe = guardingStripe(records, record)
    if (stripe !== undefined) return outlastsRemoval(records, stripe, record)
    const counted = this.#topology.counted(record.replicas).length
    if (record.keptMs !== undefined) return counted > 0
    return counted >= record.copies || (counted >= majority(record.copies) && this.#hasNoTarget(chunk))
  }

  async #forgetReplicas(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<void> {
    for (let at = 0; at < chunks.length; at += forgetMax) {
      this.#removal.progressed()
      await this.#context.propose({ kind: 'forgetReplicas', disk, chunks: chunks.slice(at, at + forgetMax) })
    }
  }
}
