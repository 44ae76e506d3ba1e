/**
 * Verifies repaired replicas. An incident ends only when its repairs have been read back.
 *
 * The unverified list is replicated state, so a new leader resumes it. Pending repairs go first, because they need the
 * same disks and are more urgent. Each disk runs one batch at a time. A bad replica is repaired again.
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
  /** True while the disk's node is attached. */
  attached(disk: DiskNumber): boolean
  /** True while under-replicated chunks are being copied. */
  repairing(): boolean
}

const pageCopies = 256
/** Verification waits at most this long for running repairs. */
const heldMaxMs = 600_000
const retryMs = 5000

export class Rereads {
  readonly #term: Term
  readonly #parts: RereadParts
  readonly #pump: Pump
  readonly #alarm: Alarm
  /** When verification began to wait for repair. Undefined if it is not waiting. */
  #heldSinceMs: number | undefined

  constructor(term: Term, parts: RereadParts) {
    this.#term = term
    this.#parts = parts
    this.#pump = new Pump(term, 'verify repaired replicas', () => this.#pass())
    this.#alarm = new Alarm(term, () => this.#pump.kick())
  }

  /** Called when replicas were repaired or a node attached. */
  wake(): void {
    this.#pump.kick()
  }

  /** Called when a repair copy succeeded or failed. */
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
    // Replicas on a fenced disk are repaired elsewhere, and verified there.
    if (this.#parts.topology.disks.get(disk)?.record.live !== true) return this.#tell(disk, [], chunks)
    if (!this.#parts.attached(disk)) return
    try {
      const { intact, missing, corrupt, replaced } = await this.#parts.evidence.examine(disk, chunks)
      // A replaced replica is listed again, and verified in a later pass.
      const stays = (chunk: ChunkId): boolean => !replaced.includes(chunk)
      await this.#tell(disk, intact.filter(stays), [...missing, ...corrupt].filter(stays))
    } catch (error) {
      if (this.#term.over) return
      this.#term.report('verify repaired replicas', error)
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
