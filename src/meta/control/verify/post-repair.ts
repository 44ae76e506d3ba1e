/**
 * Verifies repaired replicas. An incident ends only when its repairs have been read back.
 *
 * The unverified list is replicated state, so a new leader resumes it. Pending repairs go first, because they need the
 * same disks and are more urgent. Each disk runs one batch at a time. A bad replica is repaired again.
 */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { ReplicaVerifier } from './replica-verifier.ts'
import { Alarm, Worker, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from '../nodes/topology.ts'

interface Copy {
  readonly chunk: ChunkId
  readonly disk: DiskNumber
}

export interface PostRepairParts {
  readonly topology: Pick<Topology, 'disks'>
  readonly verifier: Pick<ReplicaVerifier, 'examine'>
  /** True while the disk's node is attached. */
  attached(disk: DiskNumber): boolean
  /** True while under-replicated chunks are being copied. */
  repairing(): boolean
}

const pageCopies = 256
/** Verification waits at most this long for running repairs. */
const heldMaxMs = 600_000
const retryMs = 5000

export class PostRepairVerification {
  readonly #context: LeaderContext
  readonly #parts: PostRepairParts
  readonly #worker: Worker
  readonly #alarm: Alarm
  /** When verification began to wait for repair. Undefined if it is not waiting. */
  #heldSinceMs: number | undefined

  constructor(context: LeaderContext, parts: PostRepairParts) {
    this.#context = context
    this.#parts = parts
    this.#worker = new Worker(context, 'verify repaired replicas', () => this.#pass())
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  /** Called when replicas were repaired or a node attached. */
  wake(): void {
    this.#worker.kick()
  }

  /** Called when a repair copy succeeded or failed. */
  copyEnded(): void {
    if (this.#heldSinceMs !== undefined && !this.#parts.repairing()) this.#worker.kick()
  }

  async #pass(): Promise<void> {
    const overdue = this.#heldSinceMs !== undefined && this.#context.nowMs() >= this.#heldSinceMs + heldMaxMs
    let from: Copy = { chunk: 0, disk: 0 }
    for (;;) {
      if (!overdue && this.#parts.repairing()) {
        this.#heldSinceMs ??= this.#context.nowMs()
        this.#alarm.setEarlier(this.#heldSinceMs + heldMaxMs)
        return
      }
      this.#heldSinceMs = undefined
      this.#worker.progressed()
      const page = await this.#context.queries.unverified(from.chunk, from.disk, pageCopies)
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
    if (this.#parts.topology.disks.get(disk)?.record.live !== true) return this.#commit(disk, [], chunks)
    if (!this.#parts.attached(disk)) return
    try {
      const { intact, missing, corrupt, replaced } = await this.#parts.verifier.examine(disk, chunks)
      // A replaced replica is listed again, and verified in a later pass.
      const stays = (chunk: ChunkId): boolean => !replaced.includes(chunk)
      await this.#commit(disk, intact.filter(stays), [...missing, ...corrupt].filter(stays))
    } catch (error) {
      if (this.#context.ended) return
      this.#context.report('verify repaired replicas', error)
      this.#alarm.setEarlier(this.#context.nowMs() + retryMs)
    }
  }

  async #commit(disk: DiskNumber, intact: readonly ChunkId[], gone: readonly ChunkId[]): Promise<void> {
    const copies = [
      ...intact.map((chunk) => ({ chunk, disk, intact: true })),
      ...gone.map((chunk) => ({ chunk, disk, intact: false })),
    ]
    if (copies.length > 0) await this.#context.propose({ kind: 'copiesRead', copies })
  }
}
