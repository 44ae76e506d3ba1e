/** Writes new objects in every way that stores chunks, and remembers the acknowledged ones. */

import { equalBytes } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import { majority } from '../../model/limits.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Seeded } from '../world/seed.ts'

export const growthBucket = 'growth'
export const growthChunkBytes: number = 64 * 1024

interface LoadOptions {
  readonly random: Seeded
  readonly sleep: (forMs: number) => Promise<void>
  /** The highest replica limit that a meta node has applied. */
  readonly limit: () => number
  /** False if no request may fail. */
  readonly hasFaults: boolean
}

export class GrowthLoad {
  isStopped = false
  readonly #options: LoadOptions
  readonly #objects = new Map<string, Uint8Array>()
  #next = 0

  constructor(options: LoadOptions) {
    this.#options = options
  }

  get acknowledged(): number {
    return this.#objects.size
  }

  async run(store: Store): Promise<void> {
    const { random, sleep, hasFaults } = this.#options
    while (!this.isStopped) {
      try {
        await this.write(store)
      } catch (error) {
        if (!hasFaults || !isStoreError(error) || error.code === 'INTERNAL') throw error
      }
      await sleep(random.between(0, 300))
    }
  }

  async write(store: Store): Promise<void> {
    const { random, limit } = this.#options
    const key = `k${this.#next++}`
    const way = random.pick(['small', 'small', 'all', 'stream', 'part', 'chunk'] as const)
    const body = random.bytes(way === 'stream' ? 2 * growthChunkBytes : 500)
    if (way === 'chunk') return void (await store.chunks.put(body))
    if (way === 'part') await putAsPart(store, key, body)
    else {
      const needed = way === 'all' ? limit() : majority(limit())
      const options = way === 'all' ? ({ write: 'all' } as const) : {}
      const { durable = 0 } = await store.put(growthBucket, key, way === 'stream' ? this.#slowly(body) : body, options)
      if (durable < needed) throw new Error(`${key} was acknowledged with ${durable} of ${needed} replicas`)
    }
    this.#objects.set(key, body)
    await this.#read(store, key, body)
  }

  /** A body that cannot be read again, and that is often half written when the limit rises. */
  async *#slowly(body: Uint8Array): AsyncGenerator<Uint8Array> {
    const half = growthChunkBytes + 1
    yield body.slice(0, half)
    await this.#options.sleep(this.#options.random.between(100, 1500))
    yield body.slice(half)
  }

  async readAll(store: Store): Promise<void> {
    for (const [key, body] of this.#objects) await this.#read(store, key, body)
  }

  async #read(store: Store, key: string, body: Uint8Array): Promise<void> {
    const bytes = await (await store.get(growthBucket, key)).bytes()
    if (!equalBytes(bytes, body)) throw new Error(`${key} has other bytes than were put`)
  }
}

async function putAsPart({ uploads }: Store, key: string, body: Uint8Array): Promise<void> {
  const upload = await uploads.create(growthBucket, key)
  const part = await uploads.putPart(upload, 1, body)
  await uploads.complete(upload, [part])
}
