/**
 * Surplus copies, and corrupt ones beside enough good ones, given up with proof: first the victim is decided, then every other
 * copy is read and verified on its disk, then a `trim` entry names the ones that were intact (docs/RULES.md, rule 4 a). `apply`
 * checks it again.
 *
 * A chunk is left alone while a holder is suspected or not attached in this term: there is no hurry to delete.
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
/** The more wait, the later: a disk may be suspect for days, and its chunks are not to be looked up all the time. */
const retryEachMs = 1
/** So long the proof of a trim stands for the first order to delete, too. */
const provenMs = 10_000
/** Chunks that the state lists as surplus, read at once. */
const pageChunks = 512
const surplusIndex = repairClasses.indexOf('surplus')

export class Trim {
  readonly #term: Term
  readonly #topology: Topology
  readonly #sessions: Sessions
  readonly #evidence: Evidence
  /** Disk that a copy of the chunk is to leave, for balance. */
  readonly #moving: (chunk: ChunkId) => DiskNumber | undefined
  readonly #chunks = new Set<ChunkId>()
  readonly #later = new Set<ChunkId>()
  /** From here on chunks are left that there was no room for; undefined: none. */
  #leftFrom: ChunkId | undefined
  /** Bytes that go from each disk by what was decided in this round: their space comes back only with compaction. */
  readonly #going = new Map<DiskNumber, number>()
  #roundEndMs = 0
  /** Chunks whose copies were read for a trim of late, oldest first, and the session of the node that is to delete its own. */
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
    this.#pump = new Pump(term, 'trim surplus copies', () => this.#pass())
    this.#alarm = new Alarm(term, () => {
      for (const chunk of this.#later) this.#chunks.add(chunk)
      this.#later.clear()
      this.#pump.kick()
    })
  }

  get size(): number {
    return this.#chunks.size + this.#later.size
  }

  /** The chunk has more copies than wanted. When too many wait, it is taken up again from what the state lists as surplus. */
  add(chunk: ChunkId): void {
    if (this.#later.has(chunk)) return
    if (this.size < chunksMax) this.#chunks.add(chunk)
    else this.#leftFrom = Math.min(chunk, this.#leftFrom ?? chunk)
    this.#pump.kick()
  }

  /** True when the copies that stay were read just now for giving up the one on the disk, and no order was given for that yet. */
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

  /** Takes up a page of what was left; false when there is none, or no room for it as yet. */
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

  /** Before the fullest disk comes one whose node comes and goes: what stays there is copied again each time it is away. */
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
