/** Writes generated records to a key-value store in batches. */

import { encode, type Schema } from '../../src/base/schema.ts'
import type { Kv, KvOperation } from '../../src/ports/kv.ts'

/** Writes of one batch: about what a group of commits writes. */
export const batchOperations = 4096

export class Writer {
  readonly #kv: Kv
  #operations: KvOperation[] = []
  written = 0

  constructor(kv: Kv) {
    this.#kv = kv
  }

  put<T>(key: Uint8Array, schema: Schema<T>, value: T): void {
    this.putValue(key, encode(schema, value))
  }

  putValue(key: Uint8Array, value: Uint8Array): void {
    this.#operations.push({ type: 'put', key, value })
  }

  async flushIfFull(): Promise<void> {
    if (this.#operations.length >= batchOperations) await this.flush()
  }

  async flush(): Promise<void> {
    const operations = this.#operations
    this.#operations = []
    this.written += operations.length
    await this.#kv.batch(operations, { sync: false })
  }
}

/** Tables that are written in key order are never merged. This gives them about the size that a compaction would. */
export const orderedWrites = { writeBufferBytes: 4 << 20 }
