/** Collects a key range of the metadata state into a list. */

import type { KvEntry, KvRange } from '../../ports/kv.ts'

type Scan = <T>(range: KvRange, take: (entry: KvEntry) => T) => Promise<T[]>

export function scanOf(current: () => { iterate(range: KvRange): AsyncIterable<KvEntry> }): Scan {
  return async (range, take) => {
    const found = []
    for await (const entry of current().iterate(range)) found.push(take(entry))
    return found
  }
}
