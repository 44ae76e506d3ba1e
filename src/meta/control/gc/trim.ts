/**
 * Trims surplus replicas, and corrupt ones once enough good ones exist. It picks a victim, verifies every other
 * replica, then proposes a `trim` with the intact ones as proof, which `apply` rechecks (docs/RULES.md, rule 4 a).
 *
 * Deleting is never urgent, so a chunk is skipped while one of its nodes is suspected or detached.
 */

import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { type CountedCopy, surplusCopy } from '../../../core/repair/class.ts'
import { type ChunkId, type DiskNumber, formatChunkId } from '../../../model/ids.ts'
import { repairClasses } from '../../../model/states.ts'
import { restMs } from '../placement/balance.ts'
import { type Evidence, type Kept, type Proof, proveKept, provenOf } from '../verify/replica-verifier.ts'
import type { Session, Sessions } from '../nodes/sessions.ts'
import { Alarm, Pump, type Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

interface Decision extends Kept {
  readonly bytes: number
  readonly wanted: number
  readonly victim: DiskNumber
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
  readonly #term: Term
  readonly #topology: Topology
  readonly #sessions: Sessions
  readonly #evidence: Evidence
  /** The disk that the balancer is moving the chunk off. */
  readonly #moving: (chunk: ChunkId) => DiskNumber | undefined
  readonly #chunks = new Set<ChunkId>()
  readonly #later = new Set<ChunkId>()
  /** The lowest chunk id dropped for lack of space, if any. */
  #leftFrom: ChunkId | undefined
  /** Bytes trimmed per disk in this round. Reported usage drops only after compaction. */
  readonly #going = new Map<DiskNumber, number>()
  #roundEndMs = 0
  /** Recently verified chunks, oldest first, with the session of the victim's node. */
  readonly #proven = new Map<ChunkId, { readonly atMs: number; readonly session: Session | undefined }>()
  readonly #pump: Pump
  readonly #alarm: Alarm

  constructor(
    term: Term,
    topology: Topology,
    sessions: Sessions,
    evidence: Evidence,
    moving: (chunk: ChunkId) => DiskNumber | undefined,
  ) {
    this.#moving = moving
    this.#term = term
    this.#topology = topology
    this.#sessions = sessions
    this.#evidence = evidence
    this.#pump = new Pump(term, 'trim surplus replicas', () => this.#pass())
    this.#alarm = new Alarm(term, () => {
      for (const chunk of this.#later) this.#chunks.add(chunk)
      this.#later.clear()
      this.#pump.kick()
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
    this.#pump.kick()
  }

  /** Consumes the proof of a recent trim of this replica. Returns false if there is none. */
  takeProof(disk: DiskNumber, chunk: ChunkId): boolean {
    const proven = this.#proven.get(chunk)
    this.#proven.delete(chunk)
    if (proven?.session === undefined || proven.session !== this.#sessions.ofDisk(disk)) return false
    return proven.atMs + provenMs > this.#term.nowMs()
  }

  #proved(chunk: ChunkId, victim: DiskNumber): void {
    const nowMs = this.#term.nowMs()
    for (const [old, { atMs }] of this.#proven) {
      if (atMs + provenMs > nowMs) break
      this.#proven.delete(old)
    }
    this.#proven.delete(chunk)
    this.#proven.set(chunk, { atMs: nowMs, session: this.#sessions.ofDisk(victim) })
  }

  /** Deletes are no longer held. */
  resume(): void {
    this.#pump.kick()
  }

  async #pass(): Promise<void> {
    while (!this.#term.deletesHeld && (this.#chunks.size > 0 || (await this.#takeLeft()))) {
      const decisions: Decision[] = []
      for (const chunk of this.#chunks) {
        if (decisions.length >= batchMax) break
        this.#chunks.delete(chunk)
        const decision = this.#decide(chunk, await this.#term.queries.chunk(chunk))
        if (decision === 'later') this.#later.add(chunk)
        else if (decision !== 'none') decisions.push(decision)
      }
      if (decisions.length > 0) await this.#carryOut(decisions)
    }
    const { size } = this.#later
    if (size > 0) this.#alarm.setEarlier(this.#term.nowMs() + retryMs + size * retryEachMs)
  }

  /** Requeues a page of dropped chunks. Returns false if there are none, or no space yet. */
  async #takeLeft(): Promise<boolean> {
    const from = this.#leftFrom
    if (from === undefined || this.size > chunksMax - pageChunks) return false
    this.#leftFrom = undefined
    const page = await this.#term.queries.short(surplusIndex, from, pageChunks)
    for (const { chunk } of page) this.add(chunk)
    const last = page.at(-1)
    if (last !== undefined) this.#leftFrom = Math.min(last.chunk + 1, this.#leftFrom ?? Number.POSITIVE_INFINITY)
    return last !== undefined
  }

  #decide(chunk: ChunkId, record: ChunkRecord | undefined): Decision | 'later' | 'none' {
    if (record === undefined || !isHeld(record)) return 'none'
    const counted = this.#topology.counted(record.replicas, this.#moving(chunk))
    const corrupt = record.replicas.find((replica) => replica.state === 'corrupt')?.disk
    if (counted.length < record.copies || (counted.length === record.copies && corrupt === undefined)) return 'none'
    const ready = (copy: CountedCopy): boolean =>
      (copy.firm || copy.leaving) && this.#sessions.ofDisk(copy.disk) !== undefined
    if (!counted.every(ready)) return 'later'
    const victim = corrupt ?? surplusCopy(counted, (disk) => this.#burden(disk))
    if (victim === undefined) return 'none'
    this.#goes(victim, record.length)
    const keepers = counted.map((copy) => copy.disk).filter((disk) => disk !== victim)
    return { chunk, bytes: record.length, wanted: record.copies, victim, keepers }
  }

  #goes(disk: DiskNumber, bytes: number): void {
    const nowMs = this.#term.nowMs()
    if (nowMs >= this.#roundEndMs) {
      this.#going.clear()
      this.#roundEndMs = nowMs + restMs
    }
    this.#going.set(disk, (this.#going.get(disk) ?? 0) + bytes)
  }

  /** Victim rank: the disk's fullness. A flapping node ranks highest, since each outage re-replicates its data. */
  #burden(disk: DiskNumber): number {
    const node = this.#topology.nodeOf(disk)
    return node === undefined || this.#topology.isSteady(node)
      ? this.#topology.fullness(disk, this.#going.get(disk))
      : 2
  }

  async #carryOut(decisions: readonly Decision[]): Promise<void> {
    const proofs = await proveKept(this.#term, this.#evidence, decisions)
    await Promise.all(decisions.map((decision) => this.#trim(decision, proofs)))
  }

  async #trim(decision: Decision, proofs: ReadonlyMap<DiskNumber, Proof>): Promise<void> {
    const { chunk, bytes, victim, wanted } = decision
    const proof = provenOf(decision, proofs)
    if (proof.length < wanted || this.#term.deletesHeld) {
      this.#goes(victim, -bytes)
      this.#later.add(chunk)
      return
    }
    this.#proved(chunk, victim)
    const reply = await this.#term.propose({ kind: 'trim', chunk, disk: victim, proof })
    if (!reply.ok) this.#goes(victim, -bytes)
    const fields = { chunk: formatChunkId(chunk), disk: victim, proof: proof.map((ack) => ack.disk).join(',') }
    if (reply.ok) this.#term.log.debug('surplus copy given up', fields)
    else this.#term.log.warn('trim was refused', { ...fields, code: reply.code, reason: reply.message })
  }
}
