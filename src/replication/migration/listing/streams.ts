/** Reads and merges sorted listings with bounded memory. */

import { isSameEntry, type SourceEntry } from '../../../core/migration/versions.ts'
import { compareKeys } from '../../../core/s3/client/listing.ts'

/** By key, and within a key from the newest version to the oldest. */
export type Entries = AsyncGenerator<SourceEntry, void, void>
export type Pages = AsyncGenerator<readonly SourceEntry[], void, void>

/** How far a search looks ahead among the versions of one key. */
const aheadMax = 1000
const rememberedMax = 10_000

/** The next page is requested while one is being used. */
export async function* flattened(pages: Pages): Entries {
  for (let page = await pages.next(); page.done !== true;) {
    const next = pages.next()
    // The reader may stop first.
    next.catch(() => undefined)
    yield* page.value
    page = await next
  }
}

export async function* paged(entries: Entries, size: number): Pages {
  const page: SourceEntry[] = []
  for await (const entry of entries) if (page.push(entry) === size) yield page.splice(0)
  yield page
}

export class Lookahead {
  readonly #entries: Entries
  readonly #ahead: SourceEntry[] = []

  constructor(entries: Entries) {
    this.#entries = entries
  }

  async peek(at = 0): Promise<SourceEntry | undefined> {
    while (this.#ahead.length <= at) {
      const next = await this.#entries.next()
      if (next.done === true) break
      this.#ahead.push(next.value)
    }
    return this.#ahead[at]
  }

  /** Passes the entry that `peek` has shown. */
  drop(): void {
    this.#ahead.shift()
  }

  /** Whether one of the next versions of `key` is wanted. */
  async has(key: string, isWanted: (entry: SourceEntry) => boolean): Promise<boolean> {
    for (let at = 0; at < aheadMax; at++) {
      const entry = this.#ahead[at] ?? (await this.peek(at))
      if (entry?.key !== key) break
      if (isWanted(entry)) return true
    }
    return false
  }

  async *takeWhile(isWanted: (entry: SourceEntry) => boolean): Entries {
    for (let entry = await this.peek(); entry !== undefined && isWanted(entry); entry = await this.peek()) {
      this.drop()
      yield entry
    }
  }
}

/** Negative if the next entry of `first` comes before that of `second`. Times decide only where neither listing does. */
async function orderOf(first: Lookahead, second: Lookahead, a: SourceEntry, b: SourceEntry): Promise<number> {
  if (a.key !== b.key) return compareKeys(a.key, b.key)
  if (isSameEntry(a, b)) return 0
  if (await first.has(b.key, (one) => isSameEntry(one, b))) return -1
  if (await second.has(a.key, (one) => isSameEntry(one, a))) return 1
  return b.modifiedMs > a.modifiedMs ? 1 : -1
}

/** Each version of either listing, once. Those that `main` lacks are marked as recovered. */
export async function* union(main: Entries, other: Entries): Entries {
  const [first, second] = [new Lookahead(main), new Lookahead(other)]
  const ids = new Set<string>()
  for (let key: string | undefined; ;) {
    const [a, b] = [await first.peek(), await second.peek()]
    const order = a && b ? await orderOf(first, second, a, b) : a ? -1 : 1
    const entry = order <= 0 ? a : b && { ...b, isRecovered: true }
    if (entry === undefined) return
    if (order <= 0) first.drop()
    if (order >= 0) second.drop()
    if (entry.key !== key) ids.clear()
    key = entry.key
    if (ids.has(entry.versionId)) continue
    if (ids.size >= rememberedMax) ids.delete(ids.values().next().value as string)
    ids.add(entry.versionId)
    yield entry
  }
}
