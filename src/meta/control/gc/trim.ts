/**
 * Trims surplus replicas, and corrupt ones once enough good ones exist. It picks a victim, verifies every other
 * replica, then proposes a `trim` with the intact ones as proof, which `apply` rechecks (docs/RULES.md, rule 4 a).
 * For a member of a stripe it verifies all members (trim-members.ts).
 *
 * Deleting is never urgent, so a chunk is skipped while one of its nodes is suspected or detached.
 */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import { guardingStripe } from '../../../core/meta/replicas/members.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import type { StripeId } from '../../../core/meta/stripes/schema.ts'
import { type CountedCopy, dispensable, surplusCopy } from '../../../core/repair/class.ts'
import { type ChunkId, type DiskNumber, formatChunkId } from '../../../model/ids.ts'
import { repairClasses } from '../../../model/states.ts'
import { restMs } from '../placement/balance.ts'
import { confinesToMachine } from '../repair/spread/exposure.ts'
import { type ReplicaVerifier, type Kept, type Proof, proveKept, provenOf } from '../verify/replica-verifier.ts'
import type { Session, Sessions } from '../nodes/sessions.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'
import { MemberTrims } from './trim-members.ts'

interface Decision extends Kept {
  readonly bytes: number
  readonly wanted: number
  readonly victim: DiskNumber
  /** Set if the proof must cover this stripe. */
  readonly stripe: StripeId | undefined
}

/** A replica that was given up right after the others were verified. */
interface Victim {
  readonly disk: DiskNumber
  readonly atMs: number
  readonly session: Session | undefined
}

const batchMax = 32
const chunksMax = 65_536
const retryMs = 5000
/** Extra retry delay per waiting chunk. A disk may stay suspect for days, and retries must remain cheap. */
const retryEachMs = 1
/** For this long, a trim's proof also covers the first delete command. */
const provenMs = 10_000
/** Page size for the stored index of surplus chunks. */
const pageChunks = 512
const surplusIndex = repairClasses.indexOf('surplus')

export class Trim {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #sessions: Sessions
  readonly #verifier: ReplicaVerifier
  /** The disk that the balancer is moving the chunk off. */
  readonly #moving: (chunk: ChunkId) => DiskNumber | undefined
  readonly #chunks = new Set<ChunkId>()
  readonly #later = new Set<ChunkId>()
  /** The lowest chunk id dropped for lack of space, if any. */
  #leftFrom: ChunkId | undefined
  /** Bytes trimmed per disk in this round. Reported usage drops only after compaction. */
  readonly #going = new Map<DiskNumber, number>()
  #roundEndMs = 0
  /** Recently verified chunks, oldest first. */
  readonly #proven = new Map<ChunkId, readonly Victim[]>()
  readonly #worker: Worker
  readonly #alarm: Alarm

  constructor(
    context: LeaderContext,
    topology: Topology,
    sessions: Sessions,
    verifier: ReplicaVerifier,
    moving: (chunk: ChunkId) => DiskNumber | undefined,
  ) {
    this.#moving = moving
    this.#context = context
    this.#topology = topology
    this.#sessions = sessions
    this.#verifier = verifier
    this.#worker = new Worker(context, 'trim surplus replicas', () => this.#pass())
    this.#alarm = new Alarm(context, () => {
      for (const chunk of this.#later) this.#chunks.add(chunk)
      this.#later.clear()
      this.#worker.kick()
    })
  }

  get size(): number {
    return this.#chunks.size + this.#later.size
  }

  /** Queues an over-replicated chunk. After an overflow, it is found again in the stored index. */
  add(chunk: ChunkId): void {
    if (this.#later.has(chunk)) return
    if (this.size < chunksMax) this.#chunks.add(chunk)
    else this.#leftFrom = Math.min(chunk, this.#leftFrom ?? chunk)
    this.#worker.kick()
  }

  /**
   * Consumes the proof of a recent trim or seal that gave up this replica. Returns false if there is none. A seal gives
   * up several replicas of a member, so its proof stays valid for the others.
   */
  takeProof(disk: DiskNumber, chunk: ChunkId, isMember = false): boolean {
    const victims = this.#proven.get(chunk) ?? []
    const proven = victims.find((victim) => victim.disk === disk)
    const rest = isMember ? victims.filter((victim) => victim !== proven) : []
    if (rest.length > 0) this.#proven.set(chunk, rest)
    else this.#proven.delete(chunk)
    if (proven?.session === undefined || proven.session !== this.#sessions.ofDisk(disk)) return false
    return proven.atMs + provenMs > this.#context.nowMs()
  }

  /** Notes that the replicas which stay were just verified, so the first delete command needs no second read. */
  proved(chunk: ChunkId, victim: DiskNumber): void {
    const nowMs = this.#context.nowMs()
    const isFresh = ({ atMs }: Victim): boolean => atMs + provenMs > nowMs
    for (const [old, victims] of this.#proven) {
      if (victims.some(isFresh) && this.#proven.size < chunksMax) break
      this.#proven.delete(old)
    }
    const others = this.#proven.get(chunk)?.filter((other) => other.disk !== victim && isFresh(other)) ?? []
    this.#proven.delete(chunk)
    this.#proven.set(chunk, [...others, { disk: victim, atMs: nowMs, session: this.#sessions.ofDisk(victim) }])
  }

  /** Deletes are no longer held. */
  resume(): void {
    this.#worker.kick()
  }

  async #pass(): Promise<void> {
    await this.#context.marksPending
    while (!this.#context.deletesHeld && (this.#chunks.size > 0 || (await this.#takeLeft()))) {
      this.#worker.progressed()
      const decisions: Decision[] = []
      const members = new MemberTrims(this.#topology, this.#sessions)
      for (const chunk of this.#chunks) {
        if (decisions.length >= batchMax) break
        this.#chunks.delete(chunk)
        const decision = this.#decide(chunk, await this.#context.queries.chunk(chunk), members)
        if (decision === 'later') this.#later.add(chunk)
        else if (decision !== 'none') decisions.push(decision)
      }
      if (decisions.length > 0) await this.#verifyAndTrim(decisions, members)
    }
    const { size } = this.#later
    if (size > 0) this.#alarm.setEarlier(this.#context.nowMs() + retryMs + size * retryEachMs)
  }

  /** Requeues a page of dropped chunks. Returns false if there are none, or no space yet. */
  async #takeLeft(): Promise<boolean> {
    const from = this.#leftFrom
    if (from === undefined || this.size > chunksMax - pageChunks) return false
    this.#leftFrom = undefined
    const page = await this.#context.queries.short(surplusIndex, from, pageChunks)
    for (const { chunk } of page) this.add(chunk)
    const last = page.at(-1)
    if (last !== undefined) this.#leftFrom = Math.min(last.chunk + 1, this.#leftFrom ?? Number.POSITIVE_INFINITY)
    return last !== undefined
  }

  #decide(chunk: ChunkId, record: ChunkRecord | undefined, members: MemberTrims): Decision | 'later' | 'none' {
    if (record === undefined || !isReferenced(record)) return 'none'
    const counted = this.#topology.counted(record.replicas, this.#moving(chunk))
    const corrupt = record.replicas.find((replica) => replica.state === 'corrupt')?.disk
    if (counted.length < record.copies || (counted.length === record.copies && corrupt === undefined)) return 'none'
    const ready = (copy: CountedCopy): boolean =>
      (copy.healthy || copy.leaving) && this.#sessions.ofDisk(copy.disk) !== undefined
    if (!counted.every(ready)) return 'later'
    const stripe = guardingStripe(this.#context.points.records, record)
    const candidates =
      stripe === undefined
        ? dispensable(counted, record.copies, this.#topology.members.perNodeMax(record.copies))
        : members.candidates(stripe, chunk, counted)
    const victim = corrupt ?? surplusCopy(candidates, (disk) => this.#victimRank(disk))
    if (stripe !== undefined) {
      if (victim === undefined || !members.allows(stripe, chunk, victim)) return 'later'
      members.choose(stripe, chunk, victim)
    }
    if (victim === undefined) return 'none'
    const kept = counted.filter(({ disk }) => disk !== victim)
    if (stripe === undefined && record.copies > 1 && confinesToMachine(this.#topology, counted, kept)) return 'later'
    this.#goes(victim, record.length)
    const keepers = kept.map(({ disk }) => disk)
    return { chunk, bytes: record.length, wanted: record.copies, victim, keepers, stripe: stripe?.id }
  }

  #goes(disk: DiskNumber, bytes: number): void {
    const nowMs = this.#context.nowMs()
    if (nowMs >= this.#roundEndMs) {
      this.#going.clear()
      this.#roundEndMs = nowMs + restMs
    }
    this.#going.set(disk, (this.#going.get(disk) ?? 0) + bytes)
  }

  /** Victim rank: the disk's fullness. A flapping node ranks highest, since each outage re-replicates its data. */
  #victimRank(disk: DiskNumber): number {
    const node = this.#topology.nodeOf(disk)
    return node === undefined || this.#topology.isSteady(node)
      ? this.#topology.fullness(disk, this.#going.get(disk))
      : 2
  }

  async #verifyAndTrim(decisions: readonly Decision[], members: MemberTrims): Promise<void> {
    const replicated = decisions.filter(({ stripe }) => stripe === undefined)
    const proofs = await proveKept(this.#context, this.#verifier, [...replicated, ...members.reads])
    await Promise.all(decisions.map((decision) => this.#trim(decision, proofs, members)))
  }

  async #trim(decision: Decision, proofs: ReadonlyMap<DiskNumber, Proof>, members: MemberTrims): Promise<void> {
    const { chunk, bytes, victim, wanted, stripe } = decision
    const proof = stripe === undefined ? provenOf(decision, proofs) : (members.proofOf(stripe, proofs) ?? [])
    if (proof.length < wanted || this.#context.deletesHeld) {
      this.#goes(victim, -bytes)
      this.#later.add(chunk)
      return
    }
    this.proved(chunk, victim)
    const reply = await this.#context.propose({ kind: 'trim', chunk, disk: victim, proof })
    if (!reply.ok) this.#goes(victim, -bytes)
    // The cause may be another member, whose recovery does not change this chunk's record.
    if (!reply.ok && stripe !== undefined) this.#later.add(chunk)
    const fields = { chunk: formatChunkId(chunk), disk: victim, proof: proof.map((ack) => ack.disk).join(',') }
    if (reply.ok) this.#context.log.debug('surplus copy given up', fields)
    else this.#context.log.warn('trim was refused', { ...fields, code: reply.code, reason: reply.message })
  }
}
