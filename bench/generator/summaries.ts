/** Holds the summaries in memory while the generator updates them, because each record changes many times. */

import { decode, type Schema } from '../../src/base/schema.ts'
import type { SummaryStore } from '../../src/core/meta/summaries/schema.ts'
import { keyName } from '../../src/core/meta/view.ts'
import type { Kv } from '../../src/ports/kv.ts'
import type { Writer } from './writer.ts'

export class HeldSummaries implements SummaryStore {
  readonly #kv: Kv
  readonly #records = new Map<string, { schema: Schema<unknown>; value: unknown }>()

  constructor(kv: Kv) {
    this.#kv = kv
  }

  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined {
    const held = this.#records.get(keyName(key))
    if (held !== undefined) return held.value as T
    const stored = this.#kv.getSync(key)
    return stored && decode(schema, stored)
  }

  put<T>(key: Uint8Array, schema: Schema<T>, value: T): void {
    this.#records.set(keyName(key), { schema, value })
  }

  del(): never {
    throw new Error('a new chunk removes no summary')
  }

  writeTo(writer: Writer): void {
    for (const [name, { schema, value }] of this.#records) writer.put(Buffer.from(name, 'latin1'), schema, value)
  }
}
