/**
 * Batches replica changes into Raft entries (group commit). Changes accumulate while a proposal is in flight, and
 * non-urgent ones also wait briefly, because even a small entry costs every member a sync and an apply.
 *
 * Changes are applied in the order added. A slow verification can be stale on arrival, if a copy has replaced the
 * replica meanwhile. A verifier therefore registers a watch before it reads.
 */

import type { ReplicaChange } from '../../../core/meta/schema/commands.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { Alarm, Worker, type LeaderContext } from './leader-context.ts'

interface Waiting {
  readonly change: ReplicaChange
  done(): void
  failed(error: unknown): void
}

/** Detects whether replicas on one disk are replaced during a verification. */
export interface ReplicaWatch {
  /** True if the chunk's replica has not been replaced since the watch began. */
  isUnchanged(chunk: ChunkId): boolean
  end(): void
}

const batchMax = 256
const waitingMax = 65_536
const gatherMs = 200
/** Batch size that triggers a flush. An entry is applied synchronously, so it grows only while the log lags. */
const gatheredMax = 32

export class ReplicaChanges {
  readonly #context: LeaderContext
  readonly #worker: Worker
  readonly #alarm: Alarm
  /** A flush has been requested. */
  #due = false
  #waiting: Waiting[] = []
  /** For each watch, the replicas that have not been replaced. */
  readonly #watches = new Set<{ readonly disk: DiskNumber; readonly chunks: Set<ChunkId> }>()

  constructor(context: LeaderContext) {
    this.#context = context
    this.#worker = new Worker(context, 'propose replica changes', () => this.#pass(), { isEssential: true })
    this.#alarm = new Alarm(context, () => this.flush())
  }

  /** Starts watching these replicas. The caller must call `end`. */
  watch(disk: DiskNumber, chunks: readonly ChunkId[]): ReplicaWatch {
    const watch = { disk, chunks: new Set(chunks) }
    this.#watches.add(watch)
    return { isUnchanged: (chunk) => watch.chunks.has(chunk), end: () => void this.#watches.delete(watch) }
  }

  /** Resolves when the changes are applied. `apply` drops any with an outdated generation. */
  add(changes: readonly ReplicaChange[]): Promise<void> {
    const applied = this.gather(changes)
    this.flush()
    return applied
  }

  /** Like `add`, but waits up to 200 ms, or until `flush`, to batch with other changes. */
  async gather(changes: readonly ReplicaChange[]): Promise<void> {
    this.#context.check()
    if (changes.length === 0) return
    if (this.#waiting.length + changes.length > waitingMax) {
      throw new StoreError('OVERLOADED', 'too many replica changes are waiting to be committed')
    }
    const applied = changes.map((change) => this.#one(change))
    if (this.#waiting.length >= gatheredMax) this.flush()
    else this.#alarm.setEarlier(this.#context.nowMs() + gatherMs)
    await Promise.all(applied)
  }

  flush(): void {
    if (this.#waiting.length === 0) return
    this.#due = true
    this.#worker.kick()
  }

  #one(change: ReplicaChange): Promise<void> {
    if (change.change === 'copied' || change.change === 'repaired') {
      for (const { disk, chunks } of this.#watches) if (disk === change.disk) chunks.delete(change.chunk)
    }
    return new Promise((done, failed) => void this.#waiting.push({ change, done, failed }))
  }

  async #pass(): Promise<void> {
    while (this.#due) {
      this.#worker.progressed()
      const batch = this.#waiting.slice(0, batchMax)
      this.#waiting = this.#waiting.slice(batchMax)
      this.#due = this.#waiting.length > 0
      this.#alarm.set(undefined)
      try {
        const reply = await this.#context.propose({ kind: 'replicas', changes: batch.map((waiting) => waiting.change) })
        if (!reply.ok) throw new StoreError(reply.code, reply.message)
        for (const waiting of batch) waiting.done()
      } catch (error) {
        this.#context.report('propose replica changes', error)
        for (const waiting of batch) waiting.failed(error)
      }
    }
  }
}
