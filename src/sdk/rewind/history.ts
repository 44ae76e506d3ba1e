/**
 * Finds each key's state at a time, from the listing of versions. It is the newest version that is dated no later and was
 * not yet removed. The order of the versions decides, because their dates need not rise after an import or a correction
 * of the clock.
 */

import { nullVersionId } from '../../model/objects/attributes.ts'
import { uncountedLoss, type UndoLoss } from '../../model/objects/undo.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Call } from '../meta/cluster-version.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { listMs } from '../objects.ts'
import type { PageOptions } from '../api/object-types.ts'
import { pageRequest } from '../versions.ts'
import type { RewindPoint } from './types.ts'

export type Listed = holdfast.v1.ObjectEntry

export interface KeyHistory {
  readonly key: string
  /** The latest version or delete marker, or a common prefix. Undefined if all were removed. */
  readonly latest: Listed | undefined
  /** The Raft index of the last change of the key's present state. */
  readonly changedIndex: number
  /** Undefined if the key had no object at the time, or if that is unknown. */
  readonly past: Listed | undefined
  /** Why the versions do not tell. */
  readonly unknown: string | undefined
  /** With `checksChunks`: `past` is a kept version that lacks a chunk. */
  readonly isUnreadable: boolean
  /** It had no object at the time and has none now, but had one in between. */
  readonly isLeftOut?: boolean
}

interface HistoryOptions extends PageOptions {
  readonly checksChunks?: boolean | undefined
  readonly deleteNewer?: boolean | undefined
}

interface Histories {
  readonly keys: readonly KeyHistory[]
  readonly next: string | undefined
  /** How far undo reached after the last read. 0 without undo. */
  readonly horizonMs: number
  readonly loss: UndoLoss | undefined
}

/** An older leader tells only the horizon. */
export function lossIn({ loss, horizonMs }: holdfast.v1.ListVersionsReply, atMs: number): UndoLoss | undefined {
  if (!loss) return atMs < horizonMs ? uncountedLoss(atMs) : undefined
  const { atLeast, atMost, isUncounted, firstWrittenMs, lastWrittenMs, firstReplacedMs } = loss
  if (atMost === 0 && !isUncounted) return undefined
  return { atLeast, atMost: isUncounted ? null : atMost, firstWrittenMs, lastWrittenMs, firstReplacedMs }
}

/** Takes the versions of one key, newest first. */
class KeyScan {
  readonly key: string
  readonly #point: RewindPoint
  #latest: Listed | undefined
  #removedIndex = 0
  #found: { readonly past?: Listed; readonly unknown?: string } | undefined
  #hasLater = false
  #hasLaterNull = false
  #isUnreadable = false

  constructor(key: string, point: RewindPoint) {
    this.key = key
    this.#point = point
  }

  /** No older version can change the result. */
  get isSettled(): boolean {
    return this.#latest !== undefined && this.#found !== undefined
  }

  add(version: Listed, nowMs: number, isUnreadable: boolean): void {
    const { atMs } = this.#point
    const { modifiedMs, replacedMs, removedMs } = version
    if (removedMs === 0) this.#latest ??= version
    this.#removedIndex = Math.max(this.#removedIndex, version.removedIndex)
    if (this.#found !== undefined || (removedMs !== 0 && removedMs <= atMs)) return
    if (modifiedMs > nowMs) this.#found = { unknown: 'a version is dated in the future, so its true time is unknown' }
    else if (modifiedMs > atMs) {
      this.#hasLater ||= !version.isDeleteMarker
      this.#hasLaterNull ||= version.versionId === nullVersionId
    } else if (replacedMs !== 0 && replacedMs <= atMs) this.#found = { unknown: 'its version of that time was removed' }
    else this.#found = version.isDeleteMarker || version.isPrefix ? {} : { past: version }
    if (this.#found?.past === version) this.#isUnreadable = isUnreadable
  }

  history(horizonMs: number, deleteNewer: boolean): KeyHistory {
    const latest = this.#latest
    // A version that becomes the latest again gets a new native version.
    const changedIndex = latest?.version ?? this.#removedIndex
    const unknown = this.#found === undefined ? this.#gap(horizonMs, deleteNewer) : this.#found.unknown
    const past = this.#found?.past
    const isLeftOut = this.#hasLater && (past ?? unknown) === undefined && (latest?.isDeleteMarker ?? true)
    return { key: this.key, latest, changedIndex, past, unknown, isUnreadable: this.#isUnreadable, isLeftOut }
  }

  /** Why a key without a version of that time may have had one. */
  #gap(horizonMs: number, deleteNewer: boolean): string | undefined {
    const { atMs, keptOf, createdMs } = this.#point
    if (!(this.#latest === undefined ? this.#hasLater : this.#hasLaterNull)) return undefined
    if (!keptOf) return 'it was written later without versioning, which may have replaced its version of that time'
    // Nothing existed before the bucket. But a time that undo does not reach is a guess, which must not empty it.
    if (createdMs !== undefined && !(deleteNewer && this.#latest !== undefined)) return undefined
    return atMs < horizonMs ? 'it was written later, and undo does not reach back to that time' : undefined
  }
}

/** One page of whole keys. Its memory does not depend on the number of versions of a key. */
export async function readHistories(
  meta: MetaCaller,
  point: RewindPoint,
  { after, limit, delimiter, checksChunks = false, deleteNewer = false }: HistoryOptions,
  call: Call,
): Promise<Histories> {
  const { bucket, prefix, atMs, exact = false, keptOf: withKeptOf = 0 } = point
  const undo = { withKeptOf, lossQuery: { atMs, exact, checksChunks } }
  const read = (options: PageOptions, afterVersionId = ''): Promise<holdfast.v1.ListVersionsReply> => {
    const request = { ...pageRequest(bucket, { prefix, delimiter, ...options }), afterVersionId, ...undo }
    return meta.call('listVersions', request, { ...call, attemptMs: listMs })
  }
  // A key sorts before all longer keys that begin with it.
  let page = await read({ after, limit: exact ? 1 : limit })
  let next = exact ? undefined : page.next || undefined
  const scans: KeyScan[] = []
  let last: KeyScan | undefined
  for (const [position, entry] of page.entries.entries()) {
    if (exact && entry.key !== prefix) break
    if (last?.key !== entry.key) scans.push((last = new KeyScan(entry.key, point)))
    last.add(entry, page.timeMs, page.unreadable.includes(position))
  }
  while (last?.isSettled === false && page.next === last.key) {
    if (scans.length > 1) {
      // The next page begins with this key, which saves a call.
      scans.pop()
      next = scans.at(-1)?.key
      break
    }
    page = await read({ after: page.next }, page.nextVersionId)
    for (const [position, entry] of page.entries.entries())
      if (entry.key === last.key) last.add(entry, page.timeMs, page.unreadable.includes(position))
  }
  const { horizonMs } = page
  const keys = scans.map((scan) => scan.history(horizonMs, deleteNewer))
  const isFound = exact && keys[0]?.past !== undefined
  return { keys, next, horizonMs, loss: isFound ? undefined : lossIn(page, atMs) }
}
