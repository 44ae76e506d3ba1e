/**
 * Chunks of which only bad copies are left, in quarantine on their disks, or one that was to be deleted: has one good copy made of the blocks
 * that are good in any of them. The others are made from that one, like all copies.
 *
 * Such an order names these copies as sources, and first those that were given up, which are good as a rule. It is given again later and
 * later, for a block may be bad everywhere, a node away, or too old to give what is in quarantine; and soon when there is news of the
 * chunk, or of one of its disks, or when no disk took a copy, or a pause held it, and that may be over.
 * Bounded: what finds no room is looked at when its disks are walked again.
 */

import { IndexedHeap } from '../../../base/heap.ts'
import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { RepairCopies } from './copies.ts'
import type { PlannerParts } from './planner.ts'
import { Alarm, Pump, type Term } from '../runtime/leader-context.ts'
import { worthOf } from './redundancy.ts'

interface Waiting {
  readonly dueMs: number
  /** Orders that came to nothing. */
  readonly attempts: number
}

const chunksMax = 65_536
const atOnce = 8
/** A disk that attaches has its copies back by then. */
const firstMs = 1000
/** So many times longer it waits after each try, up to `longestMs`. */
const factor = 8
const longestMs = 6 * 3_600_000

export class RuinedChunks {
  readonly #term: Term
  readonly #parts: Pick<PlannerParts, 'topology' | 'sessions' | 'beingDeleted'>
  readonly #copies: RepairCopies
  readonly #isPaused: () => boolean
  readonly #waiting = new IndexedHeap<ChunkId, Waiting>((a, b) => a.dueMs - b.dueMs)
  /** No disk took a copy of these, or none was asked to because of a pause. */
  readonly #placeless = new Set<ChunkId>()
  readonly #pump: Pump
  readonly #alarm: Alarm

  /** `isPaused`: not even last copies are made now. */
  constructor(
    term: Term,
    parts: Pick<PlannerParts, 'topology' | 'sessions' | 'beingDeleted'>,
    copies: RepairCopies,
    isPaused: () => boolean,
  ) {
    this.#term = term
    this.#parts = parts
    this.#copies = copies
    this.#isPaused = isPaused
    this.#pump = new Pump(term, 'make a copy of bad ones', () => this.#pass())
    this.#alarm = new Alarm(term, () => this.#pump.kick())
  }

  /** No copy of a chunk with these replicas counts. */
  add(chunk: ChunkId, replicas: readonly ReplicaRecord[]): void {
    if (this.#sources(replicas).length > 0) this.#wait(chunk, 0)
  }

  /** Something in the cluster changed: there may be a place. */
  wake(): void {
    for (const chunk of this.#placeless) this.#wait(chunk, 0)
    this.#placeless.clear()
  }

  #wait(chunk: ChunkId, attempts: number): void {
    if (this.#waiting.size >= chunksMax && !this.#waiting.has(chunk)) return
    const dueMs = this.#term.nowMs() + Math.min(longestMs, firstMs * factor ** attempts)
    this.#waiting.set(chunk, { dueMs, attempts })
    this.#alarm.setEarlier(dueMs)
  }

  async #pass(): Promise<void> {
    for (;;) {
      const due: Promise<void>[] = []
      while (due.length < atOnce) {
        const first = this.#waiting.peek()
        if (first === undefined || first.value.dueMs > this.#term.nowMs()) break
        this.#waiting.pop()
        due.push(this.#try(first.key, first.value.attempts))
      }
      if (due.length === 0) break
      await Promise.all(due)
    }
    this.#alarm.set(this.#waiting.peek()?.value.dueMs)
  }

  async #try(chunk: ChunkId, attempts: number): Promise<void> {
    const { topology } = this.#parts
    const record = await this.#term.queries.chunk(chunk)
    if (record === undefined || !isHeld(record)) return
    if (worthOf(topology, { wanted: record.copies, replicas: record.replicas }).need !== 'lost') return
    const sourceDisks = this.#sources(record.replicas)
    const targetDisk = this.#isPaused() ? undefined : this.#target(chunk, record.replicas)
    const source = topology.nodeOf(sourceDisks[0] ?? 0)?.id
    const target = topology.nodeOf(targetDisk ?? 0)?.id
    if (source !== undefined && targetDisk !== undefined && target !== undefined) {
      const plan = { source, target, targetDisk, sourceDisks, urgent: true }
      const { kind } = await this.#copies.make({ chunk, class: 'last-copy', attempts }, plan, 0)
      if (kind !== 'failed') return
    }
    if (targetDisk === undefined && this.#placeless.size < chunksMax) this.#placeless.add(chunk)
    // There was news of it meanwhile.
    if (!this.#waiting.has(chunk)) this.#wait(chunk, attempts + 1)
  }

  /** Disks with copies that do not count and can be asked for them. */
  #sources(replicas: readonly ReplicaRecord[]): DiskNumber[] {
    return [...this.#disksWith('deleting', replicas), ...this.#disksWith('corrupt', replicas)]
  }

  #disksWith(wanted: ReplicaRecord['state'], replicas: readonly ReplicaRecord[]): DiskNumber[] {
    const isThere = (disk: DiskNumber): boolean => this.#parts.sessions.ofDisk(disk) !== undefined
    return replicas.filter(({ disk, state }) => state === wanted && isThere(disk)).map(({ disk }) => disk)
  }

  /** The disk of a bad copy if one takes it, else one by placement. */
  #target(chunk: ChunkId, replicas: readonly ReplicaRecord[]): DiskNumber | undefined {
    const { topology, sessions, beingDeleted } = this.#parts
    const takes = (disk: DiskNumber): boolean =>
      topology.eligible(disk) && sessions.ofDisk(disk) !== undefined && !beingDeleted(disk, chunk)
    const own = this.#disksWith('corrupt', replicas).find(takes)
    if (own !== undefined || !topology.hasRoom(replicas)) return own
    const exclude = replicas.map(({ disk }) => disk)
    const unit = (): number => this.#term.env.entropy.unit()
    return topology.placement.choose({ copies: 1, exclude, have: [] }, unit).find(takes)
  }
}
