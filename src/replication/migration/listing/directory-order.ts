/**
 * Completes the version listing of a store that walks its directories, such as SeaweedFS.
 *
 * It visits `dir/file` before `dir.txt`, although S3 sorts them the other way. If a page ends inside `dir/`, the next page
 * leaves `dir.txt` out, because that is below the marker. Its listing of objects has no gap, and shows where that can happen.
 */

import { compareKeys } from '../../../core/s3/client/listing.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Entries } from './streams.ts'

type Pages<Entry> = AsyncIterable<readonly Entry[]>

const prefixesMax = 100_000

/** `key` up to the first character that `other` does not share. */
function differingStart(key: string, other: string): string {
  const [own, others] = [Array.from(key), Array.from(other)]
  const at = own.findIndex((character, index) => character !== others[index])
  return at < 0 ? key : own.slice(0, at + 1).join('')
}

/** The sorted prefixes, such as `dir.`, of the objects that are listed after a higher key. */
export async function latePrefixes(objects: Pages<{ readonly key: string }>): Promise<string[]> {
  const prefixes = new Set<string>()
  // The late prefixes that the listing is inside of, each with its highest key so far.
  const inside = [{ prefix: '', highest: '' }]
  for await (const page of objects) {
    for (const { key } of page) {
      inside.length = inside.findLastIndex(({ prefix }) => key.startsWith(prefix)) + 1
      const level = inside.at(-1) as (typeof inside)[number]
      if (compareKeys(key, level.highest) >= 0) level.highest = key
      else {
        const prefix = differingStart(key, level.highest)
        prefixes.add(prefix)
        inside.push({ prefix, highest: key })
      }
    }
    if (prefixes.size > prefixesMax) {
      throw new StoreError('CORRUPT', `the listing is not sorted in more than ${prefixesMax} places`)
    }
  }
  return [...prefixes].sort(compareKeys)
}

/** Lists `prefix`, and takes the keys under each of the sorted prefixes in `late` from a listing of their own. */
export async function* completed(list: (prefix: string) => Entries, prefix: string, late: readonly string[]): Entries {
  let next = 0
  let done: string | undefined
  const listNext = (): Entries => {
    const own = late[next++] as string
    const first = next
    while (late[next]?.startsWith(own) === true) next++
    done = own
    return completed(list, own, late.slice(first, next))
  }
  for await (const entry of list(prefix)) {
    while (next < late.length && compareKeys(late[next] as string, entry.key) <= 0) yield* listNext()
    if (done === undefined || !entry.key.startsWith(done)) yield entry
  }
  while (next < late.length) yield* listNext()
}
