/** Completes a listing of versions with what other requests to the source show. */

import { isSameEntry, type SourceEntry } from '../../../core/migration/versions.ts'
import { compareKeys, type ListingRange } from '../../../core/s3/client/listing.ts'
import { isStoreError } from '../../../model/errors.ts'
import { nullVersionId } from '../../../model/objects/attributes.ts'
import { type Entries, flattened, Lookahead, type Pages, union } from './streams.ts'

/** What a HEAD without a version id shows. */
export type Current = SourceEntry | 'absent' | 'unreadable'

export interface Lister {
  versions(range: ListingRange & { readonly firstPageSize?: number }): Pages
  objects(range: ListingRange): Pages
  current(key: string): Promise<Current>
}

/** A store may end a listing too early, so this asks for more after the last entry until nothing comes. */
async function* toItsEnd(lister: Lister, range: ListingRange, firstPageSize: number): Pages {
  let pages = lister.versions({ ...range, firstPageSize })
  for (let isRepeat = false; ; isRepeat = true) {
    let last: SourceEntry | undefined
    try {
      for await (const page of pages) {
        last = page.at(-1) ?? last
        yield page
      }
    } catch (error) {
      // A store need not accept a marker that it has not issued.
      const isRefusal = isStoreError(error) && (error.code === 'INVALID_ARGUMENT' || error.code === 'CORRUPT')
      if (!isRepeat || last !== undefined || !isRefusal) throw error
    }
    if (last === undefined) return
    pages = lister.versions({ ...range, after: last.key, afterVersionId: last.remote.versionId })
  }
}

/** Stores lose entries between two pages, so the pages of a second listing end in the middle of the first's. */
export async function* listedTwice(lister: Lister, range: ListingRange): Entries {
  const pages = lister.versions(range)
  const first = (await pages.next()).value ?? []
  async function* all(): Pages {
    yield first
    yield* pages
  }
  yield* union(flattened(all()), flattened(toItsEnd(lister, range, Math.max(1, first.length >> 1))))
}

/** Stores give an empty object different ETags in different answers. */
function hasSameContent(one: SourceEntry, other: SourceEntry): boolean {
  return !one.isDeleteMarker && one.size === other.size && (one.size === 0 || one.s3Etag === other.s3Etag)
}

function isVersion(listed: SourceEntry | undefined, current: Exclude<Current, 'unreadable'>): boolean {
  if (current === 'absent') return listed?.isDeleteMarker !== false
  if (listed === undefined) return false
  const hasIds = listed.remote.versionId !== undefined && current.versionId !== nullVersionId
  return hasIds ? listed.versionId === current.versionId : hasSameContent(listed, current)
}

function agree(newest: SourceEntry | undefined, object: SourceEntry | undefined): boolean {
  if (newest === undefined || object === undefined) return object === undefined && newest?.isDeleteMarker === true
  return hasSameContent(newest, object) && Math.abs(newest.modifiedMs - object.modifiedMs) < 1000
}

/**
 * The versions of a key on which the listings disagree. A write between them is the usual cause, so the listing counts as
 * wrong only if a HEAD contradicts it both before and after a new listing of the key.
 */
async function* settled(lister: Lister, key: string, listed: Entries, object: SourceEntry | undefined): Entries {
  const isOfKey = (entry: SourceEntry): boolean => entry.key === key
  const old = new Lookahead(listed)
  const [before, current] = [await old.peek(), await lister.current(key)]
  if (current !== 'unreadable' && isVersion(before, current)) return yield* old.takeWhile(isOfKey)
  const fresh = new Lookahead(flattened(lister.versions({ prefix: key })))
  const newest = await fresh.peek().then((entry) => (entry?.key === key ? entry : undefined))
  const all = new Lookahead(union(old.takeWhile(isOfKey), fresh.takeWhile(isOfKey)))
  const first = await all.peek()
  if (current === 'unreadable') {
    // The copy parks it with its cause.
    if (first === undefined && object !== undefined) yield { ...object, isRecovered: true }
  } else if (!isVersion(newest, current) && JSON.stringify(await lister.current(key)) === JSON.stringify(current)) {
    if (current !== 'absent' && !(await all.has(key, (entry) => isVersion(entry, current)))) {
      // A HEAD gives only whole seconds.
      const { modifiedMs } = object !== undefined && agree(current, object) ? object : current
      yield { ...current, modifiedMs, isRecovered: true }
      for await (const entry of all.takeWhile(isOfKey)) if (entry.versionId !== current.versionId) yield entry
    } else if (before !== undefined && newest !== undefined && isSameEntry(before, newest)) {
      all.drop()
      yield { ...before, isContradicted: true }
    }
  }
  yield* all.takeWhile(isOfKey)
}

/** Compares the newest version of each key with the listing of current objects. `resumedKey` lacks its newest version. */
export async function* withObjects(
  lister: Lister,
  sides: { versions: Entries; objects: Entries },
  resumedKey?: string,
): Entries {
  const [versions, objects] = [new Lookahead(sides.versions), new Lookahead(sides.objects)]
  yield* versions.takeWhile(({ key }) => key === resumedKey)
  for (;;) {
    const [a, b] = [await versions.peek(), await objects.peek()]
    const key = (a === undefined || (b !== undefined && compareKeys(b.key, a.key) < 0) ? b : a)?.key
    if (key === undefined) return
    const [newest, object] = [a, b].map((entry) => (entry?.key === key ? entry : undefined))
    if (object !== undefined) objects.drop()
    const listed = versions.takeWhile((entry) => entry.key === key)
    yield* agree(newest, object) ? listed : settled(lister, key, listed, object)
  }
}
