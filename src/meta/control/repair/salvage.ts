/**
 * Salvages chunks that have only quarantined replicas or replicas pending deletion left. The target node assembles one
 * intact replica from the good blocks of all of them, and normal repair then copies it. A member of a stripe is
 * also decoded from the good blocks of the other members.
 *
 * Retries back off exponentially: a block may be bad everywhere, or a node may be down or too old to serve quarantined
 * data. The backoff resets when the chunk or one of its disks changes, or when a missing target or a pause may have
 * been resolved. Chunks beyond the size limit are found by the next disk scan.
 */

import { IndexedHeap } from '../../../base/heap.ts'
import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { type ChunkFacts, factsOf } from './chunk-facts.ts'
import type { RepairCopies } from './copies.ts'
import type { Plan, PlannerParts } from './plan.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import { redundancyOf } from './redundancy.ts'
import type { MemberPlanner } from './stripes/member-planner.ts'
import { sourcesOf } from './stripes/rebuild.ts'

interface Waiting {
  readonly dueMs: number
  /** Failed attempts. */
  readonly attempts: number
}

const chunksMax = 65_536
const atOnce = 8
/** Enough time for the replicas of an attaching disk to become valid again. */
const firstMs = 1000
/** Backoff multiplier. */
const factor = 8
const longestMs = 6 * 3_600_000
/** Salvage has its own limit, `atOnce`. */
const noSlots = { sourceFree: (): boolean => true, targetFree: (): boolean => true }

export class Salvage {
  readonly #context: LeaderContext
  readonly #parts: Pick<PlannerParts, 'topology' | 'sessions' | 'beingDeleted'>
  readonly #copies: RepairCopies
  readonly #members: MemberPlanner
  readonly #isPaused: () => boolean
  readonly #waiting = new IndexedHeap<ChunkId, Waiting>((a, b) => a.dueMs - b.dueMs)
  /** Chunks that had no target, or were held by a pause. */
  readonly #noTarget = new Set<ChunkId>()
  readonly #worker: Worker
  readonly #alarm: Alarm

  /** `isPaused`: true while even last replicas are not repaired. */
  constructor(
    context: LeaderContext,
    parts: Pick<PlannerParts, 'topology' | 'sessions' | 'beingDeleted'>,
    copies: RepairCopies,
    members: MemberPlanner,
    isPaused: () => boolean,
  ) {
    this.#context = context
    this.#parts = parts
    this.#copies = copies
    this.#members = members
    this.#isPaused = isPaused
    this.#worker = new Worker(context, 'salvage chunks', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  /** Adds a chunk that has no valid replica. */
  add(chunk: ChunkId, { replicas, stripe }: ChunkFacts): void {
    const readable = stripe?.members.filter((own) => sourcesOf(this.#parts, own).disks.length > 0) ?? []
    if (this.#sources(replicas).length > 0 || (stripe !== undefined && readable.length >= stripe.k))
      this.#wait(chunk, 0)
  }

  /** Retries the chunks that had no target, after a change in the cluster. */
  wake(): void {
    for (const chunk of this.#noTarget) this.#wait(chunk, 0)
    this.#noTarget.clear()
  }

  #wait(chunk: ChunkId, attempts: number): void {
    if (this.#waiting.size >= chunksMax && !this.#waiting.has(chunk)) return
    const dueMs = this.#context.nowMs() + Math.min(longestMs, firstMs * factor ** attempts)
    this.#waiting.set(chunk, { dueMs, attempts })
    this.#alarm.setEarlier(dueMs)
  }

  async #pass(): Promise<void> {
    for (;;) {
      const due: Promise<void>[] = []
      while (due.length < atOnce) {
        const first = this.#waiting.peek()
        if (first === undefined || first.value.dueMs > this.#context.nowMs()) break
        this.#waiting.pop()
        due.push(this.#try(first.key, first.value.attempts))
      }
      if (due.length === 0) break
      this.#worker.progressed()
      await Promise.all(due)
    }
    this.#alarm.set(this.#waiting.peek()?.value.dueMs)
  }

  async #try(chunk: ChunkId, attempts: number): Promise<void> {
    const { topology } = this.#parts
    const record = await this.#context.queries.chunk(chunk)
    if (record === undefined || !isReferenced(record)) return
    const facts = factsOf(this.#context.points, chunk, record)
    if (redundancyOf(topology, facts).need !== 'lost') return
    if (facts.stripe !== undefined) return this.#tryMember(chunk, attempts)
    const sourceDisks = this.#sources(record.replicas)
    const targetDisk = this.#isPaused() ? undefined : this.#target(chunk, record.replicas)
    const source = topology.nodeOf(sourceDisks[0] ?? 0)?.id
    const target = topology.nodeOf(targetDisk ?? 0)?.id
    if (source !== undefined && targetDisk !== undefined && target !== undefined) {
      const plan = { source, target, targetDisk, sourceDisks, urgent: true }
      const { kind } = await this.#copies.make({ chunk, class: 'last-copy', attempts }, plan, 0)
      if (kind !== 'failed') return
    }
    if (targetDisk === undefined && this.#noTarget.size < chunksMax) this.#noTarget.add(chunk)
    // If the chunk was added again meanwhile, keep that earlier retry.
    if (!this.#waiting.has(chunk)) this.#wait(chunk, attempts + 1)
  }

  async #tryMember(chunk: ChunkId, attempts: number): Promise<void> {
    const plan = this.#isPaused() ? undefined : this.#planMember(chunk, attempts)
    if (plan !== undefined) {
      const { kind } = await this.#copies.make({ chunk, class: 'last-copy', attempts }, plan, 0)
      if (kind !== 'failed') return
    } else if (this.#noTarget.size < chunksMax) this.#noTarget.add(chunk)
    if (!this.#waiting.has(chunk)) this.#wait(chunk, attempts + 1)
  }

  #planMember(chunk: ChunkId, attempts: number): Plan | undefined {
    const member = this.#members.read(chunk)
    const answer = member && this.#members.plan(member, { slots: noSlots, urgent: true, attempts })
    return answer?.kind === 'start' ? answer.plan : undefined
  }

  /** Attached source disks. Replicas pending deletion come first, because they are usually intact. */
  #sources(replicas: readonly ReplicaRecord[]): DiskNumber[] {
    return [...this.#disksWith('deleting', replicas), ...this.#disksWith('corrupt', replicas)]
  }

  #disksWith(wanted: ReplicaRecord['state'], replicas: readonly ReplicaRecord[]): DiskNumber[] {
    const isThere = (disk: DiskNumber): boolean => this.#parts.sessions.ofDisk(disk) !== undefined
    return replicas.filter(({ disk, state }) => state === wanted && isThere(disk)).map(({ disk }) => disk)
  }

  /** Prefers the disk of a corrupt replica, and otherwise uses placement. */
  #target(chunk: ChunkId, replicas: readonly ReplicaRecord[]): DiskNumber | undefined {
    const { topology, sessions, beingDeleted } = this.#parts
    const takes = (disk: DiskNumber): boolean =>
      topology.eligible(disk) && sessions.ofDisk(disk) !== undefined && !beingDeleted(disk, chunk)
    const own = this.#disksWith('corrupt', replicas).find(takes)
    if (own !== undefined || !topology.hasRoom(replicas)) return own
    const exclude = replicas.map(({ disk }) => disk)
    const unit = (): number => this.#context.env.entropy.unit()
    return topology.placement.choose({ copies: 1, exclude, have: [] }, unit).find(takes)
  }
}
