/** Collects a key range of the metadata state into a list. */

import type { KvEntry, KvRange } from '../../ports/kv.ts'
import { keyAfterPrefix } from '../../core/meta/schema/keys.ts'

type Scan = <T>(range: KvRange, take: (entry: KvEntry) => T) => Promise<T[]>

export function scanOf(current: () => { iterate(range: KvRange): AsyncIterable<KvEntry> }): Scan {
  return async (range, take) => {
    const found = []
    for await (const entry of current().iterate(range)) found.push(take(entry))
    return found
  }
}

export function objectRange(head: Uint8Array, prefix: Uint8Array, fromKey: Uint8Array, limit: number): KvRange {
  const join = (tail: Uint8Array): Uint8Array => {
    const out = new Uint8Array(head.length + tail.length)
    out.set(head)
    out.set(tail, head.length)
    return out
  }
  const end = keyAfterPrefix(join(prefix))
  return { gte: join(fromKey), ...(end === undefined ? {} : { lt: end }), limit }
}
