/**
 * Handles strays: replicas that a disk holds but the metadata does not list there.
 *
 * A stray is deleted only if, after a barrier, it is in no open lease, has no entry and is not being copied
 * (docs/RULES.md, rules 1 and 3). If its chunk is referenced, enough listed replicas must first pass verification (rule
 * 4). A stray of an under-replicated chunk is adopted. Ids above every granted lease are newer than this metadata, and
 * are kept. The target of an abandoned copy is checked later, since the copy may have arrived.
 *
 * A stray of a stripe member is deleted only once its whole stripe is verified. If the stripe is not whole, the stray
 * is adopted, and a later trim removes it.
 */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import { guardingStripe } from '../../../core/meta/replicas/members.ts'
import type { Stripe } from '../../../core/meta/stripes/read.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { ReplicaChanges } from '../runtime/replica-changes.ts'
import type { Deletes } from '../gc/deletes.ts'
import { canDropExtra, provenCopies, readsOf } from '../gc/member-copies.ts'
import { validCopiesOf } from '../repair/stripes/spread.ts'
import { change, type ReplicaVerifier, type Kept, proveKept, provenOf } from '../verify/replica-verifier.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

export interface StrayParts {
  readonly topology: Topology
  readonly changes: ReplicaChanges
  readonly verifier: ReplicaVerifier
  readonly deletes: Deletes
  /** True when the chunk's id is in a lease that is open now, and is not spent. */
  inOpenLease(chunk: ChunkId): boolean
  /** True while a repair copy of the chunk to the disk is in flight. */
  copying(disk: DiskNumber, chunk: ChunkId): boolean
}

const doubtsMax = 65_536
/** Beyond this, the count is a lower bound. */
const heldBackMax = 65_536
const doubtMs = 5000
/** Surplus strays verified per batch. That takes a few seconds, so the disk's other deletes are not starved. */
const sparesMax = 32

/** Orphans on one disk that are kept because deletes are held. */
export interface HeldBack {
  readonly node: NodeId
  readonly disk: DiskNumber
  readonly replicas: number
  readonly lowest: ChunkId
  readonly highest: ChunkId
}

/** A stray whose chunk has enough other replicas. Those must be verified before it is deleted. */
interface Spare extends Kept {
  readonly copies: number
  /** Set for a member, whose whole stripe must be verified. */
  readonly stripe: Stripe | undefined
}

/** Strays, classified. */
interface Classified {
  /** Unreferenced chunks. */
  readonly orphans: ChunkId[]
  readonly spares: Spare[]
  /** Under-replicated chunks. */
  readonly wanted: ChunkId[]
  readonly newer: number
}

export class Strays {
  readonly #context: LeaderContext
  readonly #parts: StrayParts
  /** Replicas being verified for adoption. */
  readonly #adopting = new Set<string>()
  /** Abandoned copies that may have arrived, by disk. */
  readonly #doubts = new Map<DiskNumber, Set<ChunkId>>()
  readonly #doubtWorker: Worker
  readonly #doubtAlarm: Alarm
  #doubtsCount = 0
  /** Orphans seen while deletes are held, by disk. */
  readonly #heldBack = new Map<DiskNumber, Set<ChunkId>>()

  constructor(context: LeaderContext, parts: StrayParts) {
    this.#context = context
    this.#parts = parts
    this.#doubtWorker = new Worker(context, 'check abandoned copies', () => this.#checkDoubts())
    this.#doubtAlarm = new Alarm(context, () => this.#doubtWorker.kick())
  }

  /** Records an abandoned copy. Dropped if too many wait, since the next report finds it. */
  doubt(disk: DiskNumber, chunk: ChunkId): void {
    if (this.#doubtsCount >= doubtsMax) return
    const chunks = this.#doubts.get(disk) ?? new Set<ChunkId>()
    if (!chunks.has(chunk)) this.#doubtsCount++
    this.#doubts.set(disk, chunks.add(chunk))
    this.#doubtAlarm.setEarlier(this.#context.nowMs() + doubtMs)
  }

  /** The orphans kept because deletes are held, for the disks that have reported. */
  get heldBack(): HeldBack[] {
    const held: HeldBack[] = []
    for (const [disk, chunks] of this.#heldBack) {
      let lowest = Number.MAX_SAFE_INTEGER
      let highest = 0
      for (const chunk of chunks) {
        lowest = Math.min(lowest, chunk)
        highest = Math.max(highest, chunk)
      }
      const node = this.#parts.topology.disks.get(disk)?.record.node ?? ''
      if (chunks.size > 0) held.push({ node, disk, replicas: chunks.size, lowest, highest })
    }
    return held.sort((a, b) => a.disk - b.disk)
  }

  /** Resets the disk's count at the start of a comparison. */
  recount(disk: DiskNumber): void {
    this.#heldBack.delete(disk)
  }

  /** Deletes are no longer held. */
  resume(): void {
    this.#heldBack.clear()
  }

  /** The chunk has no valid replica left, so a held-back stray of it should be adopted. */
  lost(chunk: ChunkId): void {
    for (const [disk, held] of this.#heldBack) if (held.has(chunk)) this.doubt(disk, chunk)
  }

  /**
   * Handles ids that the disk holds without an entry. Returns the number of orphans, queued unless deletes are held.
   */
  async unknown(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<number> {
    if (chunks.length === 0) return 0
    const { orphans: unheld, spares, wanted, newer } = await this.#classify(disk, chunks)
    const orphans = [...unheld, ...spares.map(({ chunk }) => chunk)]
    if (newer > 0) this.#context.log.warn('chunks newer than the metadata are kept', { disk, chunks: newer })
    if (this.#context.deletesHeld) this.#holdBack(disk, orphans)
    else this.#parts.deletes.addOrphans(disk, orphans)
    for (const chunk of wanted) this.#heldBack.get(disk)?.delete(chunk)
    await this.adopt(disk, wanted)
    return orphans.length
  }

  /** Counts without queueing: a queued delete blocks copies to the disk, and a hold may last days. */
  #holdBack(disk: DiskNumber, orphans: readonly ChunkId[]): void {
    const held = this.#heldBack.get(disk) ?? new Set<ChunkId>()
    for (const chunk of orphans) if (held.size < heldBackMax) held.add(chunk)
    this.#heldBack.set(disk, held)
  }

  /**
   * The chunks that are safe to delete from the disk now. The others are handled later. The caller must block copies of
   * them to the disk meanwhile.
   */
  async orphans(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<ChunkId[]> {
    const { orphans, spares, wanted } = await this.#classify(disk, chunks)
    // Other replicas were lost since these were found. They may be the last, and nothing else tracks them.
    for (const chunk of wanted) this.doubt(disk, chunk)
    const read = spares.splice(0, sparesMax)
    this.#parts.deletes.addOrphans(
      disk,
      spares.map(({ chunk }) => chunk),
    )
    return read.length === 0 ? orphans : [...orphans, ...(await this.#spared(disk, read))]
  }

  /** Verifies the listed replicas, and returns the strays that are then safe to delete. */
  async #spared(disk: DiskNumber, spares: readonly Spare[]): Promise<ChunkId[]> {
    const { topology, verifier } = this.#parts
    const stripes = new Map(spares.flatMap(({ stripe }) => (stripe === undefined ? [] : [[stripe.id, stripe]])))
    const proofs = await proveKept(this.#context, verifier, [
      ...spares.filter(({ stripe }) => stripe === undefined),
      ...[...stripes.values()].flatMap((stripe) => readsOf(stripe, validCopiesOf(topology, stripe))),
    ])
    // Classify again, because the verification may have invalidated replicas.
    const now = await this.#classify(
      disk,
      spares.map(({ chunk }) => chunk),
    )
    const { disks } = topology
    const isProven = (spare: Spare): boolean => {
      const { chunk, stripe } = spare
      if (stripe !== undefined) {
        const intact = provenCopies(topology, stripe, validCopiesOf(topology, stripe), proofs)
        return canDropExtra(topology, stripe, intact, { chunk, disk })
      }
      const proof = provenOf(spare, proofs)
      return proof.filter((one) => disks.get(one.disk)?.record.generation === one.generation).length >= spare.copies
    }
    const proven = now.spares.filter(isProven).map(({ chunk }) => chunk)
    const gone = new Set([...now.orphans, ...proven])
    for (const { chunk } of spares) if (!gone.has(chunk)) this.doubt(disk, chunk)
    return [...gone]
  }

  /** Classifies the disk's chunks after a barrier. Chunks that are listed on the disk are omitted. */
  async #classify(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<Classified> {
    await this.#context.barrier()
    const { topology, inOpenLease, copying } = this.#parts
    const cluster = await this.#context.queries.cluster()
    const orphans: ChunkId[] = []
    const spares: Spare[] = []
    const wanted: ChunkId[] = []
    let newer = 0
    for (const chunk of chunks) {
      if (cluster === undefined || chunk >= cluster.nextChunk) {
        newer++
        continue
      }
      // Check this before reading the record, so that a copy that ends in between is in the record.
      if (copying(disk, chunk) || this.#adopting.has(`${disk}/${chunk}`)) continue
      const isOpen = inOpenLease(chunk)
      const record = await this.#context.queries.chunk(chunk)
      if (record?.replicas.some((replica) => replica.disk === disk) === true) continue
      if (record === undefined || !isReferenced(record)) {
        if (!isOpen) orphans.push(chunk)
        continue
      }
      const { copies } = record
      const keepers = topology.counted(record.replicas).map((copy) => copy.disk)
      const stripe = guardingStripe(this.#context.points.records, record)
      const helpsStripe = stripe && !canDropExtra(topology, stripe, validCopiesOf(topology, stripe), { chunk, disk })
      // A committed, under-replicated chunk is adopted even while its lease is open.
      if (keepers.length < copies || helpsStripe === true) wanted.push(chunk)
      else if (!isOpen) spares.push({ chunk, copies, keepers, stripe })
    }
    return { orphans, spares, wanted, newer }
  }

  async #checkDoubts(): Promise<void> {
    for (const disk of [...this.#doubts.keys()].sort((a, b) => a - b)) {
      this.#doubtWorker.progressed()
      const chunks = [...(this.#doubts.get(disk) ?? [])].sort((a, b) => a - b)
      this.#doubts.delete(disk)
      this.#doubtsCount -= chunks.length
      const record = this.#parts.topology.disks.get(disk)?.record
      // A fenced or unreconciled disk will send a full report anyway.
      if (record?.live !== true || !record.reconciled) continue
      try {
        const { missing } = await this.#parts.verifier.missing(disk, chunks)
        const gone = new Set(missing)
        await this.unknown(
          disk,
          chunks.filter((chunk) => !gone.has(chunk)),
        )
      } catch (error) {
        this.#context.check()
        if (!isStoreError(error) || error.code !== 'UNAVAILABLE') {
          this.#context.report('check abandoned copies', error)
        }
        for (const chunk of chunks) this.doubt(disk, chunk)
      }
    }
  }

  /** Verifies replicas that are present but not valid, and commits the intact ones. */
  async adopt(disk: DiskNumber, returned: readonly ChunkId[]): Promise<void> {
    const { deletes, verifier, changes } = this.#parts
    const chunks = returned.filter((chunk) => !deletes.pending(disk, chunk))
    if (chunks.length === 0) return
    for (const chunk of chunks) this.#adopting.add(`${disk}/${chunk}`)
    try {
      const { generation, intact } = await verifier.prove(disk, chunks)
      await changes.add(intact.map((chunk) => change(chunk, disk, generation, 'copied', '')))
    } finally {
      for (const chunk of chunks) this.#adopting.delete(`${disk}/${chunk}`)
    }
  }
}
