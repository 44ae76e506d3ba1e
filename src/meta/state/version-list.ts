/**
 * Lists the versions and delete markers of a bucket: keys in byte order, and the versions of a key newest first. It
 * merges the current objects with the histories, so `queries` should be one snapshot.
 */

import { compareBytes, utf8 } from '../../base/bytes.ts'
import { sequenceOf, type Version, versionIdOf } from '../../core/meta/objects/versions.ts'
import { keyAfterPrefix, keys } from '../../core/meta/schema/keys.ts'
import { pairingKey, pairingRecord } from '../../core/meta/schema/pairing-records.ts'
import { foreignIdRecord, historyRecord } from '../../core/meta/schema/records.ts'
import { isOwnVersionId, nullVersionId } from '../../model/objects/attributes.ts'
import type { MetaQueries } from './queries.ts'
import { decode } from '../../base/schema.ts'
import { type KeptRecord, keptRecord, undoKeyParts, undoKeys } from '../../core/meta/undo/schema.ts'
import { formatKeptId, parseKeptId } from '../../model/objects/undo.ts'
import { objectRange } from './scan.ts'

export interface ListedVersion extends Version {
  readonly key: string
  readonly versionId: string
  /** Set if it was removed, and undo keeps it. */
  readonly kept?: KeptRecord
}

export interface CommonPrefix {
  readonly key: string
  readonly isPrefix: true
}

export interface VersionRange {
  readonly prefix?: string | undefined
  /** Only keys after this one. With `afterVersionId`, also its versions that are older than that one. */
  readonly after?: string | undefined
  readonly afterVersionId?: string | undefined
  /** Like `afterVersionId`, by position. 0: none. */
  readonly afterSequence?: number | undefined
  /** Only old versions and delete markers. */
  readonly skipsCurrent?: boolean | undefined
  /** Also the versions that undo keeps. */
  readonly withKept?: boolean | undefined
  readonly limit: number
}

const batchMax = 1024

/** The common prefix that `key` is folded into, if any. */
export function foldedPrefix(key: string, prefix: string, delimiter: string): string | undefined {
  const at = delimiter === '' || !key.startsWith(prefix) ? -1 : key.indexOf(delimiter, prefix.length)
  return at < 0 ? undefined : key.slice(0, at + delimiter.length)
}

/** At most `limit` versions and markers. Fewer means that there are no more. */
export async function listVersions(
  queries: MetaQueries,
  bucket: number,
  range: VersionRange,
): Promise<ListedVersion[]> {
  const entries = await listFoldedVersions(queries, bucket, range, '')
  return entries.filter((entry) => 'object' in entry)
}

/** Like `listVersions`, with keys folded at the delimiter. `check` is called for each entry and may throw. */
export async function listFoldedVersions(
  queries: MetaQueries,
  bucket: number,
  range: VersionRange,
  delimiter: string,
  check?: () => void,
): Promise<(ListedVersion | CommonPrefix)[]> {
  const { prefix = '', limit } = range
  // A NUL would match the separator inside the keys of a history.
  if (prefix.includes('\0')) return []
  const [current, history, kept] = await openCursors(queries, bucket, range, delimiter)
  const out: (ListedVersion | CommonPrefix)[] = []
  while (out.length < limit) {
    check?.()
    const first = current.head ?? (await current.fill())
    const second = history.head ?? (await history.fill())
    const third = kept && (kept.head ?? (await kept.fill()))
    const entry = earlier(earlier(first, second), third)
    if (entry === undefined) break
    const folded = foldedPrefix(entry.key, prefix, delimiter)
    out.push(folded === undefined ? entry : { key: folded, isPrefix: true })
    if (folded === undefined) (entry === first ? current : entry === second ? history : kept)?.advance()
    else for (const cursor of [current, history, kept]) cursor?.skip(folded)
  }
  return out
}

/** Puts the current version before the others of each key. The key `after` had it on an earlier page. */
export async function withCurrent(
  queries: MetaQueries,
  bucket: number,
  old: readonly (ListedVersion | CommonPrefix)[],
  after: string,
): Promise<(ListedVersion | CommonPrefix)[]> {
  const objects = await Promise.all(
    old.map(async (one, at) =>
      'isPrefix' in one || one.key === (old[at - 1]?.key ?? after) ? undefined : queries.object(bucket, one.key),
    ),
  )
  return old.flatMap((one, at) => {
    const object = objects[at]
    return object === undefined ? [one] : [listed(one.key, { object, isMarker: false, replacedMs: 0 }), one]
  })
}

/** A key's current version comes before its history. A kept version has the place of its sequence. */
function earlier(current: ListedVersion | undefined, old: ListedVersion | undefined): ListedVersion | undefined {
  if (current === undefined || old === undefined) return current ?? old
  if (old.kept && current.key === old.key && sequenceOf(old.object) > sequenceOf(current.object)) return old
  return current.key === old.key || compareBytes(utf8(current.key), utf8(old.key)) < 0 ? current : old
}

/** The smallest name that is greater than `key`. No key has a NUL. */
function nameAfter(key: string): Uint8Array {
  return utf8(`${key}\u0001`)
}

/** The position of the versions of `key` that are older than `sequence`. */
function olderThan(key: string, sequence: number): Uint8Array {
  return sequence === 0 ? nameAfter(key) : keys.history(0, key, sequence - 1).subarray(keys.historyStart(0).length)
}

async function openCursors(
  queries: MetaQueries,
  bucket: number,
  range: VersionRange,
  delimiter: string,
): Promise<[current: Cursor, history: Cursor, kept?: Cursor]> {
  const prefix = utf8(range.prefix ?? '')
  const [currentFrom, historyFrom] = (await startOf(queries, bucket, range, delimiter)).map((from) =>
    from !== undefined && compareBytes(from, prefix) < 0 ? prefix : from,
  )
  const batch = delimiter === '' ? Math.min(range.limit, batchMax) : 1
  const current = new Cursor(range.skipsCurrent === true ? undefined : currentFrom, batch, async (from, limit) =>
    (await queries.objects(bucket, prefix, from, limit)).map(({ key, record }) =>
      listed(key, { object: record, isMarker: false, replacedMs: 0 }),
    ),
  )
  const history = new Cursor(historyFrom, batch, async (from, limit) =>
    (await queries.history(bucket, prefix, from, limit)).map(({ key, record }) => listed(key, record)),
  )
  if (range.withKept !== true) return [current, history]
  const kept = new Cursor(historyFrom, batch, async (from, limit) => {
    const entries = await queries.entries({
      ...objectRange(undoKeys.versionsStart(bucket), prefix, from, limit),
      limit,
    })
    return entries.map(({ key, value }) => {
      const record = decode(keptRecord, value)
      const { object, isMarker, replacedMs } = record
      const versionId = formatKeptId({ bucket, sequence: sequenceOf(object) })
      return { key: undoKeyParts.name(key), versionId, object, isMarker, replacedMs, kept: record }
    })
  })
  return [current, history, kept]
}

function listed(key: string, { object, isMarker, replacedMs }: Version): ListedVersion {
  return { key, versionId: versionIdOf(object), object, isMarker, replacedMs }
}

/**
 * The sequence of a version that is not current. It may be gone: an own id is a position anyway. A null version or a
 * foreign id that is gone has none, so its key is listed from the start and no version is missed.
 */
async function positionOf(queries: MetaQueries, bucket: number, key: string, versionId: string): Promise<number> {
  const start = Number.MAX_SAFE_INTEGER
  const kept = parseKeptId(versionId)
  if (kept !== undefined) return kept.sequence
  if (versionId === nullVersionId) return (await queries.historyHead(bucket, key))?.nullSequence || start
  const isOwnForm = isOwnVersionId(versionId)
  const sequence = Number.parseInt(versionId, 16)
  if (isOwnForm && (await queries.record(pairingKey(bucket), pairingRecord))?.hasAmbiguousIds !== true) return sequence
  const own = isOwnForm ? await queries.record(keys.history(bucket, key, sequence), historyRecord) : undefined
  if (own !== undefined && versionIdOf(own.object) === versionId) return sequence
  return (await queries.record(keys.foreignId(bucket, key, versionId), foreignIdRecord))?.sequence ?? start
}

/** Where the current objects and the histories begin. */
async function startOf(
  queries: MetaQueries,
  bucket: number,
  { prefix = '', after: given = '', afterVersionId = '', afterSequence = 0 }: VersionRange,
  delimiter: string,
): Promise<(Uint8Array | undefined)[]> {
  const [after = ''] = given.split('\0', 1)
  const folded = foldedPrefix(after, prefix, delimiter)
  if (folded !== undefined || (afterVersionId === '' && afterSequence === 0)) {
    const from = folded === undefined ? nameAfter(after) : keyAfterPrefix(utf8(folded))
    return [from, from]
  }
  const current = await queries.object(bucket, after)
  let sequence = afterSequence
  if (current !== undefined && versionIdOf(current) === afterVersionId) sequence = sequenceOf(current)
  else if (afterVersionId !== '') sequence = await positionOf(queries, bucket, after, afterVersionId)
  const isOlder = current !== undefined && sequenceOf(current) < sequence
  return [isOlder ? utf8(after) : nameAfter(after), olderThan(after, sequence)]
}

type Read = (from: Uint8Array, limit: number) => Promise<ListedVersion[]>

/** Reads one range in batches. They double while all is used, and shrink to 1 after a skip, since another is likely. */
class Cursor {
  readonly #read: Read
  /** Where the next batch begins; undefined at the end. */
  #from: Uint8Array | undefined
  #batch: number
  #entries: ListedVersion[] = []
  #at = 0

  constructor(from: Uint8Array | undefined, batch: number, read: Read) {
    this.#from = from
    this.#batch = batch
    this.#read = read
  }

  /** Undefined when the batch is used up. */
  get head(): ListedVersion | undefined {
    return this.#entries[this.#at]
  }

  /** Reads the next batch and returns its first entry. */
  async fill(): Promise<ListedVersion | undefined> {
    if (this.#from === undefined) return undefined
    this.#entries = await this.#read(this.#from, this.#batch)
    this.#at = 0
    // Among current objects too, this position lies between the last key and the next.
    const last = this.#entries[this.#batch - 1]
    this.#from = last && olderThan(last.key, sequenceOf(last.object))
    this.#batch = Math.min(2 * this.#batch, batchMax)
    return this.head
  }

  advance(): void {
    this.#at++
  }

  /** Skips all keys with the prefix. No entry before them may be left. */
  skip(prefix: string): void {
    while (this.head?.key.startsWith(prefix) === true) this.#at++
    if (this.head !== undefined || this.#from === undefined) return
    this.#from = keyAfterPrefix(utf8(prefix))
    this.#batch = 1
  }
}
