/**
 * Lets the spills of different regions share commits. Random writes to a large volume make thousands of tiny layers, and the
 * commits of a volume go one at a time.
 */

import { LinkedQueue } from '../../../base/linked-queue.ts'
import type { Fence, NewObject } from '../fence.ts'

const commitsAtOnce = 8
const batchLayers = 32
const batchBytes = 4 * 1024 * 1024

interface Waiting {
  readonly put: NewObject
  readonly applied: () => void
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** The queue has at most one entry for each region. */
export class SpillBatches {
  readonly #fence: Fence
  readonly #freesSpace: boolean
  readonly #queue = new LinkedQueue<Waiting>()
  #running = 0

  constructor(fence: Fence, { freesSpace }: { readonly freesSpace: boolean }) {
    this.#fence = fence
    this.#freesSpace = freesSpace
  }

  commit(put: NewObject, applied: () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ put, applied, resolve, reject })
      this.#start()
    })
  }

  #start(): void {
    if (this.#running === commitsAtOnce || this.#queue.length === 0) return
    const batch: Waiting[] = []
    for (let bytes = 0; this.#queue.length > 0 && batch.length < batchLayers && bytes < batchBytes;) {
      const next = this.#queue.shift() as Waiting
      batch.push(next)
      bytes += next.put.size
    }
    this.#running++
    const end = (settle: (one: Waiting) => void): void => {
      this.#running--
      for (const one of batch) settle(one)
      this.#start()
    }
    const applied = (): void => {
      for (const one of batch) one.applied()
    }
    this.#fence.commit({ puts: batch.map(({ put }) => put), freesSpace: this.#freesSpace, applied }).then(
      () => end(({ resolve }) => resolve()),
      (error: unknown) => end(({ reject }) => reject(error)),
    )
  }
}
