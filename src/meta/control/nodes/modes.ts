/**
 * What people say of nodes, carried on by the leader: a maintenance ends by itself, a node that stops in order gets a
 * short one, and what is removed is followed until nothing is listed on it any more.
 *
 * The modes themselves are in the replicated state, so a new leader goes on where the last one was. What a mode means for
 * copies is decided where they are judged (core/repair/class.ts).
 */

import type { DiskChunkRecord, NodeRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import { majority } from '../../../model/limits.ts'
import { Alarm, Pump, type Term } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { NodeView } from './views.ts'

/** Entries of a removed disk looked at, and named in one command, at once. */
const pageEntries = 512
const forgetMax = 256
/** Chunks remembered one by one; beyond, the disk is walked again. */
const goneMax = 65_536
/**
 * How often a removed disk is asked for a first entry that is left: most go with the copies that replace them, which nobody
 * reports by disk, and one look at one key is cheaper than to follow each.
 */
const lookMs = 2_000
/** Commands and fields of this file need this cluster version. */
const modesVersion = 2

export class Modes {
  readonly #term: Term
  readonly #topology: Topology
  /** No node there is can take another copy of the chunk. */
  readonly #placeless: (chunk: ChunkId) => boolean
  readonly #maintenance: Alarm
  readonly #removed = new Set<DiskNumber>()
  /** Removed disks whose entries are to be walked: at first, and when other copies may count that did not. */
  readonly #toWalk = new Set<DiskNumber>()
  /** Chunks whose replica on the removed disk was ordered away: nobody will delete it there, so it is only forgotten. */
  readonly #gone = new Map<DiskNumber, Set<ChunkId>>()
  readonly #removal: Pump
  readonly #look: Alarm

  constructor(term: Term, topology: Topology, placeless: (chunk: ChunkId) => boolean) {
    this.#term = term
    this.#topology = topology
    this.#placeless = placeless
    this.#maintenance = new Alarm(term, () => this.#endMaintenance())
    this.#removal = new Pump(term, 'forget removed disks', () => this.#forget())
    this.#look = new Alarm(term, () => this.#removal.kick())
  }

  start(): void {
    for (const node of this.#topology.nodes.values()) this.#watch(node)
    for (const disk of this.#topology.disks.values()) if (disk.record.removed) this.removed(disk.number)
  }

  /** The record of a node changed. */
  changed(node: NodeView, before: NodeRecord | undefined): void {
    this.#watch(node)
    if (before !== undefined && before.mode !== node.record.mode) {
      this.#term.log.info('node mode changed', { node: node.id, from: before.mode, to: node.record.mode })
    }
  }

  /** A disk is known to be removed. */
  removed(disk: DiskNumber): void {
    if (this.#removed.has(disk)) return
    this.#removed.add(disk)
    this.#toWalk.add(disk)
    this.#removal.kick()
  }

  /** A disk is not removed: if it was, its node was taken back, and what is given up on it is deleted there again. */
  kept(disk: DiskNumber): void {
    if (!this.#removed.delete(disk)) return
    this.#toWalk.delete(disk)
    this.#gone.delete(disk)
  }

  /** A disk counts that did not: what was kept for want of it may go now. */
  counts(): void {
    if (this.#removed.size === 0) return
    for (const disk of this.#removed) this.#toWalk.add(disk)
    this.#removal.kick()
  }

  /** A replica was ordered away. False when its disk is not removed: then it is deleted there. */
  deleting(disk: DiskNumber, chunk: ChunkId): boolean {
    if (!this.#removed.has(disk)) return false
    const gone = this.#gone.get(disk) ?? new Set()
    this.#gone.set(disk, gone)
    if (gone.size < goneMax) gone.add(chunk)
    else this.#toWalk.add(disk)
    this.#look.setEarlier(this.#term.nowMs() + lookMs)
    return true
  }

  /** The node said that it stops: it gets the time of a restart before its copies are made elsewhere. */
  stopped(node: NodeId): void {
    const { stopGraceMs } = this.#term.config.repair
    if (stopGraceMs === 0 || this.#term.version < modesVersion) return
    if (this.#topology.nodes.get(node)?.record.mode !== 'active') return
    const untilMs = this.#term.env.clock.wallMs() + stopGraceMs
    this.#term.run('note a stop in order', async () => {
      await this.#term.propose({ kind: 'maintain', node, untilMs, stopped: true })
    })
  }

  #watch(node: NodeView): void {
    if (node.record.mode !== 'maintenance') return
    this.#maintenance.setEarlier(this.#term.fromWallMs(node.record.maintenanceUntilMs))
  }

  #endMaintenance(): void {
    const nowMs = this.#term.env.clock.wallMs()
    for (const { id, record } of this.#topology.nodes.values()) {
      if (record.mode !== 'maintenance') continue
      const untilMs = record.maintenanceUntilMs
      if (untilMs > nowMs) this.#maintenance.setEarlier(this.#term.fromWallMs(untilMs))
      else {
        this.#term.run('end a maintenance', async () => {
          await this.#term.propose({ kind: 'endMaintenance', node: id, untilMs })
        })
      }
    }
  }

  async #forget(): Promise<void> {
    for (const disk of this.#removed) {
      if (this.#toWalk.delete(disk)) await this.#walk(disk)
      const gone = [...(this.#gone.get(disk) ?? [])].sort((a, b) => a - b)
      this.#gone.delete(disk)
      await this.#forgetReplicas(disk, gone)
      const [first] = await this.#term.queries.diskChunks(disk, 0, 1)
      if (first !== undefined) {
        // What repair waited for may have turned out to have no place: then others like it can go, too.
        if (this.#isMissable(disk, first)) this.#toWalk.add(disk)
        continue
      }
      this.#removed.delete(disk)
      // Taken back meanwhile: it is no longer removed, and apply leaves it alone.
      await this.#term.propose({ kind: 'forgetDisk', disk })
      this.#term.log.info('removed disk forgotten: nothing is listed on it', { disk })
    }
    if (this.#removed.size > 0) this.#look.setEarlier(this.#term.nowMs() + lookMs)
  }

  /** What can be missed now; the rest goes with the copies that take its place. */
  async #walk(disk: DiskNumber): Promise<void> {
    let from: ChunkId = 0
    for (;;) {
      const page = await this.#term.queries.diskChunks(disk, from, pageEntries)
      const missed = page.filter((entry) => this.#isMissable(disk, entry))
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
   * True when nobody has to know any more that the removed disk had the chunk: it has its copies, or a majority of them and no
   * node for a further one, which may be so for ever. Should the disk come back, what it holds is found and counts again.
   */
  #isMissable(
    disk: DiskNumber,
    { chunk, record }: { readonly chunk: ChunkId; readonly record: DiskChunkRecord },
  ): boolean {
    const own = record.replicas.find((replica) => replica.disk === disk)
    if (own?.state !== 'current') return true
    const counted = this.#topology.counted(record.replicas).length
    return counted >= record.copies || (counted >= majority(record.copies) && this.#placeless(chunk))
  }

  async #forgetReplicas(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<void> {
    for (let at = 0; at < chunks.length; at += forgetMax) {
      await this.#term.propose({ kind: 'forgetReplicas', disk, chunks: chunks.slice(at, at + forgetMax) })
    }
  }
}
