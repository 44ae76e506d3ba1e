/**
 * Reads repaired copies again where they lie: an incident is over when what it made necessary is proven, not when it was written.
 *
 * Which copies are left is in the state, so a new leader goes on where the last one was. Copies that are still to be made come
 * first: they need the same disks, and what is short of copies is in danger, what was copied is not. One batch at a time for each
 * disk, which leaves the disk to clients; a copy that is not intact is condemned like any other, and repaired anew.
 */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Evidence } from './replica-verifier.ts'
import { Alarm, Pump, type Term } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

interface Copy {
  readonly chunk: ChunkId
  readonly disk: DiskNumber
}

export interface RereadParts {
  readonly topology: Pick<Topology, 'disks'>
  readonly evidence: Pick<Evidence, 'examine'>
  /** True while the node of the disk takes orders. */
  attached(disk: DiskNumber): boolean
  /** Copies are being made of chunks that have too few. */
  repairing(): boolean
}

const pageCopies = 256
/** A repair that takes longer has what it made so far read meanwhile. */
const heldMaxMs = 600_000
/** A node that did not answer is asked again after it. */
const retryMs = 5000

export class Rereads {
  readonly #term: Term
  readonly #parts: RereadParts
  readonly #pump: Pump
  readonly #alarm: Alarm
  /** Since when repair comes first; undefined while nothing waits for it. */
  #heldSinceMs: number | undefined

  constructor(term: Term, parts: RereadParts) {
    this.#term = term
    this.#parts = parts
    this.#pump = new Pump(term, 'read repaired copies again', () => this.#pass())
    this.#alarm = new Alarm(term, () => this.#pump.kick())
  }

  /** Copies were repaired, or a node is back. */
  wake(): void {
    this.#pump.kick()
  }

  /** A repair copy was made, or could not be. */
  copyEnded(): void {
    if (this.#heldSinceMs !== undefined && !this.#parts.repairing()) this.#pump.kick()
  }

  async #pass(): Promise<void> {
    const overdue = this.#heldSinceMs !== undefined && this.#term.nowMs() >= this.#heldSinceMs + heldMaxMs
    let from: Copy = { chunk: 0, disk: 0 }
    for (;;) {
      if (!overdue && this.#parts.repairing()) {
        this.#heldSinceMs ??= this.#term.nowMs()
        this.#alarm.setEarlier(this.#heldSinceMs + heldMaxMs)
        return
      }
      this.#heldSinceMs = undefined
      const page = await this.#term.queries.unverified(from.chunk, from.disk, pageCopies)
      const byDisk = new Map<DiskNumber, ChunkId[]>()
      for (const { chunk, disk } of page) byDisk.set(disk, [...(byDisk.get(disk) ?? []), chunk])
      const disks = [...byDisk].sort(([a], [b]) => a - b)
      await Promise.all(disks.map(([disk, chunks]) => this.#read(disk, chunks)))
      const last = page.at(-1)
      if (last === undefined || page.length < pageCopies) return
      from = { chunk: last.chunk, disk: last.disk + 1 }
    }
  }

  async #read(disk: DiskNumber, chunks: readonly ChunkId[]): Promise<void> {
    // What lay on a disk that is gone is repaired elsewhere, and read there.
    if (this.#parts.topology.disks.get(disk)?.record.live !== true) return this.#tell(disk, [], chunks)
    if (!this.#parts.attached(disk)) return
    try {
      const { intact, missing, corrupt, replaced } = await this.#parts.evidence.examine(disk, chunks)
      // Those are listed anew, and read in another pass.
      const stays = (chunk: ChunkId): boolean => !replaced.includes(chunk)
      await this.#tell(disk, intact.filter(stays), [...missing, ...corrupt].filter(stays))
    } catch (error) {
      if (this.#term.over) return
      this.#term.report('read repaired copies again', error)
      this.#alarm.setEarlier(this.#term.nowMs() + retryMs)
    }
  }

  async #tell(disk: DiskNumber, intact: readonly ChunkId[], gone: readonly ChunkId[]): Promise<void> {
    const copies = [
      ...intact.map((chunk) => ({ chunk, disk, intact: true })),
      ...gone.map((chunk) => ({ chunk, disk, intact: false })),
    ]
    if (copies.length > 0) await this.#term.propose({ kind: 'copiesRead', copies })
  }
}
