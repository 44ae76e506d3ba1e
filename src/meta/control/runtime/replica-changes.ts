/**
 * What was learned of replicas, on its way into the log: changes gather while one proposal is in flight and go out
 * together with the next (group commit), so that a thousand finished copies are a few entries. What is in no hurry also
 * waits a moment for company: an entry costs every member a sync and an apply, however little is in it.
 *
 * They are applied in the order in which they were added. What takes long to learn may be out of date by then: a verification reads
 * a replica, and a copy has taken its place before the answer is there. So whoever looks says so first.
 */

import type { ReplicaChange } from '../../../core/meta/schema/commands.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { Alarm, Pump, type Term } from './leader-context.ts'

interface Waiting {
  readonly change: ReplicaChange
  done(): void
  failed(error: unknown): void
}

/** A look at replicas of one disk. */
export interface Look {
  /** True while the replica of the chunk is the one that was there when the look began. */
  isOf(chunk: ChunkId): boolean
  end(): void
}

const batchMax = 256
const waitingMax = 65_536
const gatherMs = 200
/** An entry is applied in one turn of the event loop: it is larger only while the log is behind. */
const gatheredMax = 32

export class Changes {
  readonly #term: Term
  readonly #pump: Pump
  readonly #alarm: Alarm
  /** What waits is to be proposed, and not only gathered. */
  #due = false
  #waiting: Waiting[] = []
  /** For each look, the replicas that no copy has replaced since. */
  readonly #looks = new Set<{ readonly disk: DiskNumber; readonly chunks: Set<ChunkId> }>()

  constructor(term: Term) {
    this.#term = term
    this.#pump = new Pump(term, 'propose replica changes', () => this.#pass())
    this.#alarm = new Alarm(term, () => this.flush())
  }

  /** Begins a look at these replicas; end it. */
  look(disk: DiskNumber, chunks: readonly ChunkId[]): Look {
    const look = { disk, chunks: new Set(chunks) }
    this.#looks.add(look)
    return { isOf: (chunk) => look.chunks.has(chunk), end: () => void this.#looks.delete(look) }
  }

  /** Resolves when the changes are applied (which may mean dropped: apply checks the generation of each). */
  add(changes: readonly ReplicaChange[]): Promise<void> {
    const applied = this.gather(changes)
    this.flush()
    return applied
  }

  /** The same for changes that may wait for others: for a fifth of a second, or until `flush`. */
  async gather(changes: readonly ReplicaChange[]): Promise<void> {
    this.#term.check()
    if (changes.length === 0) return
    if (this.#waiting.length + changes.length > waitingMax) {
      throw new StoreError('OVERLOADED', 'too many replica changes wait for the log')
    }
    const applied = changes.map((change) => this.#one(change))
    if (this.#waiting.length >= gatheredMax) this.flush()
    else this.#alarm.setEarlier(this.#term.nowMs() + gatherMs)
    await Promise.all(applied)
  }

  /** Proposes what has gathered. */
  flush(): void {
    if (this.#waiting.length === 0) return
    this.#due = true
    this.#pump.kick()
  }

  #one(change: ReplicaChange): Promise<void> {
    if (change.change === 'copied' || change.change === 'repaired') {
      for (const { disk, chunks } of this.#looks) if (disk === change.disk) chunks.delete(change.chunk)
    }
    return new Promise((done, failed) => void this.#waiting.push({ change, done, failed }))
  }

  async #pass(): Promise<void> {
    while (this.#due) {
      const batch = this.#waiting.slice(0, batchMax)
      this.#waiting = this.#waiting.slice(batchMax)
      this.#due = this.#waiting.length > 0
      this.#alarm.set(undefined)
      try {
        const reply = await this.#term.propose({ kind: 'replicas', changes: batch.map((waiting) => waiting.change) })
        if (!reply.ok) throw new StoreError(reply.code, reply.message)
        for (const waiting of batch) waiting.done()
      } catch (error) {
        for (const waiting of batch) waiting.failed(error)
      }
    }
  }
}
