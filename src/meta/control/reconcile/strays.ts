/**
 * Strays: copies that a disk holds and that the metadata does not list there.
 *
 * One is deleted only when, after a barrier, it belongs to no open lease, has no entry for this disk, and no copy to the disk is under
 * way (docs/RULES.md, rules 1 and 3); if something holds its chunk, only when enough of the listed copies were read and are intact
 * (rule 4), for they may have gone bad unnoticed. One whose chunk lacks copies is taken in. Ids above every lease ever granted are left
 * alone: they are newer than this metadata. A copy that was given up without an answer may have arrived all the same: the disk is asked
 * later, and what is there is taken in or deleted.
 */

import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber, NodeId } from '../../../model/ids.ts'
import type { Changes } from '../runtime/replica-changes.ts'
import type { Deletes } from '../gc/deletes.ts'
import { change, type Evidence, type Kept, proveKept, provenOf } from '../verify/replica-verifier.ts'
import { Alarm, Pump, type Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

export interface StrayParts {
  readonly topology: Topology
  readonly changes: Changes
  readonly evidence: Evidence
  readonly deletes: Deletes
  /** True when the chunk's id is in a lease that is open now. */
  inOpenLease(chunk: ChunkId): boolean
  /** True while a repair copy of the chunk to the disk is ordered. */
  copying(disk: DiskNumber, chunk: ChunkId): boolean
}

const doubtsMax = 65_536
/** Beyond it the count is a lower bound. */
const heldBackMax = 65_536
const doubtMs = 5000
/** Copies that are not listed whose others are read at once: a few seconds, so that other deletes of the disk get their turn. */
const sparesMax = 32

/** Replicas on one disk that nobody knows, which stay because deletes are held. */
export interface HeldBack {
  readonly node: NodeId
  readonly disk: DiskNumber
  readonly replicas: number
  readonly lowest: ChunkId
  readonly highest: ChunkId
}

/** A copy that is not listed, of a chunk that has enough others: those are to be read before it goes. */
interface Spare extends Kept {
  readonly copies: number
}

/** What becomes of copies that are not listed. */
interface Sorted {
  /** Nothing holds their chunks. */
  readonly orphans: ChunkId[]
  readonly spares: Spare[]
  /** Their chunks lack copies. */
  readonly wanted: ChunkId[]
  readonly newer: number
}

export class Strays {
  readonly #term: Term
  readonly #parts: StrayParts
  /** Replicas that are read right now and count when they are intact. */
  readonly #welcoming = new Set<string>()
  /** Where copies were given up that may have arrived. */
  readonly #doubts = new Map<DiskNumber, Set<ChunkId>>()
  readonly #doubtPump: Pump
  readonly #doubtAlarm: Alarm
  #doubtsCount = 0
  /** Replicas nobody knows, by disk, that were seen while deletes are held; at most `heldBackMax` of a disk. */
  readonly #heldBack = new Map<DiskNumber, Set<ChunkId>>()

  constructor(term: Term, parts: StrayParts) {
    this.#term = term
    this.#parts = parts
    this.#doubtPump = new Pump(term, 'look for copies that were given up', () => this.#lookAtDoubts())
    this.#doubtAlarm = new Alarm(term, () => this.#doubtPump.kick())
  }

  /** A copy to the disk was given up without an answer. Dropped when too many are waiting: the next report finds it. */
  doubt(disk: DiskNumber, chunk: ChunkId): void {
    if (this.#doubtsCount >= doubtsMax) return
    const chunks = this.#doubts.get(disk) ?? new Set<ChunkId>()
    if (!chunks.has(chunk)) this.#doubtsCount++
    this.#doubts.set(disk, chunks.add(chunk))
    this.#doubtAlarm.setEarlier(this.#term.nowMs() + doubtMs)
  }

  /** Replicas nobody knows that stay because deletes are held, by disk, as far as disks have reported. */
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

  /** The disk is compared from the start: what is held back there is counted anew. */
  recount(disk: DiskNumber): void {
    this.#heldBack.delete(disk)
  }

  /** Deletes are no longer held. */
  resume(): void {
    this.#heldBack.clear()
  }

  /** No copy of the chunk counts any more: one that was too many while others did, and stays because deletes are held, is wanted. */
  lost(chunk: ChunkId): void {
    for (const [disk, held] of this.#heldBack) if (held.has(chunk)) this.doubt(disk, chunk)
  }

  /**
   * Looks at ids that the disk holds and has no entry for; resolves with the number of orphans, which are ordered deleted
   * unless deletes are held.
   */
  async unknown(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<number> {
    if (chunks.length === 0) return 0
    const { orphans: unheld, spares, wanted, newer } = await this.#sort(disk, chunks)
    const orphans = [...unheld, ...spares.map(({ chunk }) => chunk)]
    if (newer > 0) this.#term.log.warn('chunks newer than the metadata are kept', { disk, chunks: newer })
    if (this.#term.deletesHeld) this.#holdBack(disk, orphans)
    else this.#parts.deletes.addOrphans(disk, orphans)
    for (const chunk of wanted) this.#heldBack.get(disk)?.delete(chunk)
    await this.welcome(disk, wanted)
    return orphans.length
  }

  /** Counted, not queued: nothing may be copied to where a deletion waits, and this one may wait for days. */
  #holdBack(disk: DiskNumber, orphans: readonly ChunkId[]): void {
    const held = this.#heldBack.get(disk) ?? new Set<ChunkId>()
    for (const chunk of orphans) if (held.size < heldBackMax) held.add(chunk)
    this.#heldBack.set(disk, held)
  }

  /**
   * Those of `chunks` that may be deleted on the disk now; the others are seen to later. Nothing starts to copy them there while the
   * caller says so.
   */
  async orphans(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<ChunkId[]> {
    const { orphans, spares, wanted } = await this.#sort(disk, chunks)
    // Copies were lost since they were found: these may be the last ones, and nobody else knows of them.
    for (const chunk of wanted) this.doubt(disk, chunk)
    const read = spares.splice(0, sparesMax)
    this.#parts.deletes.addOrphans(
      disk,
      spares.map(({ chunk }) => chunk),
    )
    return read.length === 0 ? orphans : [...orphans, ...(await this.#spared(disk, read))]
  }

  /** Those whose other copies were read just now, and are intact and as many as wanted. */
  async #spared(disk: DiskNumber, spares: readonly Spare[]): Promise<ChunkId[]> {
    const proofs = await proveKept(this.#term, this.#parts.evidence, spares)
    // What was found bad is committed: it counts no more.
    const now = await this.#sort(
      disk,
      spares.map(({ chunk }) => chunk),
    )
    const { disks } = this.#parts.topology
    const isProven = (spare: Spare): boolean => {
      const proof = provenOf(spare, proofs)
      return proof.filter((one) => disks.get(one.disk)?.record.generation === one.generation).length >= spare.copies
    }
    const proven = now.spares.filter(isProven).map(({ chunk }) => chunk)
    const gone = new Set([...now.orphans, ...proven])
    for (const { chunk } of spares) if (!gone.has(chunk)) this.doubt(disk, chunk)
    return [...gone]
  }

  /** What the state says, after a barrier, of chunks that the disk holds; those it lists there are in no list. */
  async #sort(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<Sorted> {
    await this.#term.barrier()
    const { topology, inOpenLease, copying } = this.#parts
    const cluster = await this.#term.queries.cluster()
    const orphans: ChunkId[] = []
    const spares: Spare[] = []
    const wanted: ChunkId[] = []
    let newer = 0
    for (const chunk of chunks) {
      if (cluster === undefined || chunk >= cluster.nextChunk) {
        newer++
        continue
      }
      // Before the record is read: what ended meanwhile is in it.
      if (copying(disk, chunk) || this.#welcoming.has(`${disk}/${chunk}`)) continue
      const isOpen = inOpenLease(chunk)
      const record = await this.#term.queries.chunk(chunk)
      if (record?.replicas.some((replica) => replica.disk === disk) === true) continue
      if (record === undefined || !isHeld(record)) {
        if (!isOpen) orphans.push(chunk)
        continue
      }
      const { copies } = record
      const keepers = topology.counted(record.replicas).map((copy) => copy.disk)
      // A chunk that was committed and is short does not wait for the end of its writer's lease.
      if (keepers.length < copies) wanted.push(chunk)
      else if (!isOpen) spares.push({ chunk, copies, keepers })
    }
    return { orphans, spares, wanted, newer }
  }

  async #lookAtDoubts(): Promise<void> {
    for (const disk of [...this.#doubts.keys()].sort((a, b) => a - b)) {
      const chunks = [...(this.#doubts.get(disk) ?? [])].sort((a, b) => a - b)
      this.#doubts.delete(disk)
      this.#doubtsCount -= chunks.length
      const record = this.#parts.topology.disks.get(disk)?.record
      // Otherwise its full report is to come.
      if (record?.live !== true || !record.reconciled) continue
      try {
        const { missing } = await this.#parts.evidence.missing(disk, chunks)
        const gone = new Set(missing)
        await this.unknown(
          disk,
          chunks.filter((chunk) => !gone.has(chunk)),
        )
      } catch (error) {
        this.#term.check()
        if (!isStoreError(error) || error.code !== 'UNAVAILABLE') {
          this.#term.report('look for copies that were given up', error)
        }
        for (const chunk of chunks) this.doubt(disk, chunk)
      }
    }
  }

  /** Replicas that did not count and are there: they count once they are read and found intact. */
  async welcome(disk: DiskNumber, returned: readonly ChunkId[]): Promise<void> {
    const { deletes, evidence, changes } = this.#parts
    const chunks = returned.filter((chunk) => !deletes.pending(disk, chunk))
    if (chunks.length === 0) return
    for (const chunk of chunks) this.#welcoming.add(`${disk}/${chunk}`)
    try {
      const { generation, intact } = await evidence.prove(disk, chunks)
      await changes.add(intact.map((chunk) => change(chunk, disk, generation, 'copied', '')))
    } finally {
      for (const chunk of chunks) this.#welcoming.delete(`${disk}/${chunk}`)
    }
  }
}
