/**
 * Finds the keys that MinIO hides below an object, such as `report/2025.pdf` below `report`.
 *
 * MinIO stores an object as a directory with the file `xl.meta`, and a listing reads nothing else in such a directory.
 * The exception needs the folder object `report/` in the same erasure set. A prefix or marker that excludes the name
 * `xl.meta` then shows the rest.
 */

import { isStoreError } from '../../../model/errors.ts'
import type { Lister } from './cross-check.ts'
import { type Entries, flattened, Lookahead, union } from './streams.ts'

const metadataFile = 'xl.meta'
const requestsAtOnce = 8

interface Search {
  readonly name: string
  readonly kind: 'key' | 'prefix' | 'after'
}

/** Covers the names that start with `stem` and do not sort above `xl.meta`, in their order. */
function* searchesOf(stem: string): Generator<Search> {
  for (let code = stem === '' ? 1 : 0x20; code < 0x7f; code++) {
    const name = stem + String.fromCharCode(code)
    if (name >= metadataFile) return
    if (metadataFile.startsWith(name)) yield { name, kind: 'key' }
    // MinIO refuses a prefix that ends in the segment "." or "..".
    if (metadataFile.startsWith(name) || name === '.' || name === '..') yield* searchesOf(name)
    else if (!/^\.{0,2}\/$/.test(name)) yield { name, kind: 'prefix' }
  }
}

async function* found(lister: Lister, folder: string, { name, kind }: Search): Entries {
  if (kind === 'key') {
    const current = await lister.current(folder + name)
    if (typeof current !== 'string') yield current
    return
  }
  try {
    yield* flattened(
      lister.versions(kind === 'prefix' ? { prefix: folder + name } : { prefix: folder, after: folder + name }),
    )
  } catch (error) {
    // MinIO also refuses some prefixes with dots and spaces.
    if (!isStoreError(error) || error.code !== 'INVALID_ARGUMENT') throw error
  }
}

/** It takes about 700 requests. */
async function* searched(lister: Lister, folder: string): Entries {
  const searches: Search[] = [...searchesOf(''), { name: `${metadataFile}!`, kind: 'after' }]
  while (searches.length > 0) {
    const results = searches.splice(0, requestsAtOnce).map((search) => new Lookahead(found(lister, folder, search)))
    await Promise.all(results.map((result) => result.peek()))
    for (const result of results) yield* result.takeWhile(() => true)
  }
}

/** `resumedKey`: the listing starts after it, so each of its prefixes may have been a key. */
export async function* withHiddenKeys(lister: Lister, entries: Entries, resumedKey = ''): Entries {
  const listed = new Lookahead(entries)
  // The keys so far that are prefixes of the current one.
  const above: string[] = []
  for await (const entry of listed.takeWhile(() => true)) {
    const { key } = entry
    above.length = above.findLastIndex((one) => one !== key && key.startsWith(one)) + 1
    const object = key.slice(0, -1)
    if (key.endsWith('/') && (above.includes(object) || resumedKey.startsWith(object))) {
      yield entry
      yield* listed.takeWhile((one) => one.key === key)
      const visible = listed.takeWhile((one) => one.key.startsWith(key))
      yield* withHiddenKeys(lister, union(visible, searched(lister, key)))
      continue
    }
    // Of the keys below an object, those on other erasure sets are listed.
    const coveredBy = above.find((one) => key[one.length] === '/')
    yield coveredBy === undefined ? entry : { ...entry, coveredBy }
    above.push(key)
  }
}
