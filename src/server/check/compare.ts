/** Compares two images of the state, record by record and in constant memory. */

import { compareBytes, equalBytes, toHex, utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/crc32c.ts'
import { decode, SchemaError } from '../../base/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { appliedRecord, objectRecord } from '../../core/meta/schema/records.ts'
import { recordsFrom } from '../../meta/state/image.ts'
import type { KvEntry } from '../../ports/kv.ts'

export interface Differences {
  /** The number of keys whose records differ, or that only one image has. */
  readonly count: number
  /** Names the first of them without showing an object's name. */
  readonly first: string
  /** Two images that differ from a third in the same way have the same checksum. */
  readonly checksum: number
  /** The digests differ, so an entry has read a wrong record, and has changed the state in another way. */
  readonly hasOtherWrites: boolean
  /** The checked image has an object from after `baseIndex` that the replay has not, or only in an older version. */
  readonly hasOtherObjects: boolean
  /** It differs in something else that a client may have been told: a delete, a version, an upload, a bucket or a right. */
  readonly hasOtherChanges: boolean
}

const appliedKey = keys.applied()
const objectPrefix = keys.object(0, '')[0]
const bucketPrefix = keys.bucket('')[0]
/** Versions, uploads, bucket settings, users, keys, policies, groups, roles and revocations (core/meta/schema/keys.ts). */
const clientPrefixes: ReadonlySet<number | undefined> = new Set(utf8('WhMTNDBFUKP45V'))

class Cursor {
  /** Undefined at the end, and between two pieces. */
  record: KvEntry | undefined
  /** The next piece, while none of its records was read. */
  piece: Uint8Array | undefined
  readonly #pieces: AsyncIterator<Uint8Array>
  #records: Iterator<KvEntry, undefined> | undefined

  constructor(pieces: AsyncIterable<Uint8Array>) {
    this.#pieces = pieces[Symbol.asyncIterator]()
  }

  async fetch(): Promise<void> {
    const next = await this.#pieces.next()
    this.piece = next.done === true ? undefined : next.value
  }

  open(): void {
    if (this.piece === undefined) return
    this.#records = recordsFrom(this.piece, 0)
    this.piece = undefined
    this.advance()
  }

  advance(): void {
    this.record = this.#records?.next().value
  }

  async close(): Promise<void> {
    await this.#pieces.return?.()
  }
}

/** 0 for a missing or malformed record. */
function versionOf(object: Uint8Array | undefined): number {
  try {
    return object === undefined ? 0 : decode(objectRecord, object).version
  } catch (error) {
    if (error instanceof SchemaError) return 0
    throw error
  }
}

class Tally implements Differences {
  count = 0
  first = ''
  checksum = 0
  hasOtherWrites = false
  hasOtherObjects = false
  hasOtherChanges = false
  readonly #baseIndex: number

  constructor(baseIndex: number) {
    this.#baseIndex = baseIndex
  }

  add(key: Uint8Array, replayed: Uint8Array | undefined, checked: Uint8Array | undefined): void {
    if (replayed !== undefined && checked !== undefined) {
      if (equalBytes(replayed, checked)) return
      if (equalBytes(key, appliedKey) && this.#differsOnlyInPosition(replayed, checked)) return
    }
    if (this.count++ === 0) this.first = `key ${toHex(key.subarray(0, key[0] === objectPrefix ? 1 : 5))}`
    this.checksum = crc32c(checked ?? key, crc32c(key, this.checksum))
    if (key[0] === objectPrefix && versionOf(checked) > Math.max(this.#baseIndex, versionOf(replayed)))
      this.hasOtherObjects = true
    // A bucket's record also has counters, and an object that only the checked image has is judged above.
    if (key[0] === bucketPrefix) this.hasOtherChanges ||= checked === undefined || replayed === undefined
    else this.hasOtherChanges ||= key[0] === objectPrefix ? checked === undefined : clientPrefixes.has(key[0])
  }

  /** The journal of an idle cluster lacks the last entries, which only advance the index, the term and the time. */
  #differsOnlyInPosition(replayed: Uint8Array, checked: Uint8Array): boolean {
    const [own, other] = [decode(appliedRecord, replayed), decode(appliedRecord, checked)]
    this.hasOtherWrites = own.digest !== other.digest
    const moved = { ...own, index: other.index, term: other.term, timeMs: other.timeMs }
    return own.index !== other.index && JSON.stringify(moved) === JSON.stringify(other)
  }
}

/** `replayed` was built from a backup of `baseIndex`. Reads both to their ends, and closes them. */
export async function compareImages(
  replayed: AsyncIterable<Uint8Array>,
  checked: AsyncIterable<Uint8Array>,
  baseIndex: number,
): Promise<Differences> {
  const [left, right] = [new Cursor(replayed), new Cursor(checked)]
  const tally = new Tally(baseIndex)
  try {
    for (;;) {
      if (left.record === undefined) await left.fetch()
      if (right.record === undefined) await right.fetch()
      // Equal states are packed into equal pieces.
      if (left.piece !== undefined && right.piece !== undefined && equalBytes(left.piece, right.piece)) continue
      left.open()
      right.open()
      if (left.record === undefined && right.record === undefined) return tally
      compareRecords(left, right, tally)
    }
  } finally {
    await Promise.all([left.close(), right.close()])
  }
}

/** Goes on until a piece ends. A cursor that has no record at the start is at the end of its image. */
function compareRecords(left: Cursor, right: Cursor, tally: Tally): void {
  const unfinished = [left, right].filter(({ record }) => record !== undefined)
  while (unfinished.every(({ record }) => record !== undefined)) {
    const [a, b] = [left.record, right.record]
    const order = a === undefined ? 1 : b === undefined ? -1 : compareBytes(a.key, b.key)
    const { key } = (order <= 0 ? a : b) as KvEntry
    tally.add(key, order <= 0 ? a?.value : undefined, order >= 0 ? b?.value : undefined)
    if (order <= 0) left.advance()
    if (order >= 0) right.advance()
  }
}

export function describeDifferences({ count, first }: Differences): string {
  return count === 1 ? `1 record, with ${first}` : `${count} records, the first with ${first}`
}

/**
 * True if the replayed state may replace the checked one. After other writes, clients may have had other replies, and the
 * members' digests would differ. So only a single member takes it, and only if it lacks no object that was acknowledged.
 * While the checked state still works, the replay must undo no other acknowledged change either.
 */
export function mayReplace(differences: Differences, isOnlyMember: boolean, isBroken: boolean): boolean {
  const { hasOtherWrites, hasOtherObjects, hasOtherChanges } = differences
  return !hasOtherWrites || (isOnlyMember && !hasOtherObjects && (isBroken || !hasOtherChanges))
}
