/** Reads the indexes that replace a scan of whole disks. Their size follows the pending work, not the stored chunks. */

import type { PendingState } from '../../../core/meta/summaries/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { underReplicatedClasses } from '../../../model/states.ts'
import type { Repair } from '../repair/repair.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'
import { irregularStripes, pendingReplicas } from './read.ts'

const pageChunks = 128

export interface IndexParts {
  readonly repair: Repair
  deleting(disk: DiskNumber, chunk: ChunkId): void
}

export class IndexReads {
  readonly #context: LeaderContext
  readonly #parts: IndexParts
  readonly #worker: Worker
  /** By name, so that a read that is requested again before it starts runs once. */
  readonly #due = new Map<string, () => Promise<void>>()
  #isReading = false

  constructor(context: LeaderContext, what: string, parts: IndexParts) {
    this.#context = context
    this.#parts = parts
    this.#worker = new Worker(context, what, () => this.#pass())
  }

  get isIdle(): boolean {
    return this.#due.size === 0 && !this.#isReading
  }

  pending(state: PendingState, disk: DiskNumber): void {
    this.#add(`${state} ${disk}`, async () => {
      for await (const page of pendingReplicas(this.#context.queries, state, disk)) {
        if (state === 'copying') await this.#check(page)
        else for (const chunk of page) this.#parts.deleting(disk, chunk)
        await this.#step()
      }
    })
  }

  underReplicated(): void {
    this.#add('short', () => this.#parts.repair.scanShort(underReplicatedClasses))
  }

  /** A corrupt replica of a fully replicated chunk is listed as surplus. */
  corrupt(): void {
    this.#add('surplus', () => this.#parts.repair.scanShort(['surplus']))
  }

  irregularStripes(): void {
    this.#add('stripes', async () => {
      for await (const page of irregularStripes(this.#context.queries)) {
        for (const [i, stripe] of page.entries()) {
          this.#parts.repair.members.check(stripe)
          if (i % 32 === 31) await this.#step()
        }
      }
    })
  }

  /** Checks the lost chunks and the queued members again. What is known of them depends on other disks. */
  known(): void {
    const { lost, queue } = this.#parts.repair
    this.#add('known', async () => {
      await this.#check(lost.all())
      await this.#check(queue.groups.flatMap((group) => (group.facts.stripe === undefined ? [] : [...group.chunks()])))
    })
  }

  async #check(chunks: readonly ChunkId[]): Promise<void> {
    for (let at = 0; at < chunks.length; at += pageChunks) {
      await this.#parts.repair.checkChunks(chunks.slice(at, at + pageChunks))
      await this.#step()
    }
  }

  #step(): Promise<void> {
    this.#worker.progressed()
    this.#parts.repair.schedule()
    return this.#context.turn()
  }

  #add(name: string, read: () => Promise<void>): void {
    this.#due.set(name, read)
    this.#worker.kick()
  }

  async #pass(): Promise<void> {
    for (const [name, read] of this.#due) {
      this.#due.delete(name)
      this.#isReading = true
      try {
        await read()
        this.#parts.repair.schedule()
      } catch (error) {
        this.#due.set(name, read)
        throw error
      } finally {
        this.#isReading = false
      }
    }
  }
}
