/**
 * Finds each key's state at a time, from the listing of versions. It is the newest version that is dated no later. The
 * order of the versions decides, because their dates need not rise after an import or a correction of the clock.
 */

import { nullVersionId } from '../../model/objects/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Call } from '../meta/cluster-version.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { listMs } from '../objects.ts'
import type { PageOptions } from '../api/object-types.ts'
import { pageRequest } from '../versions.ts'
import type { RewindPoint } from './types.ts'

export type Listed = holdfast.v1.ObjectEntry

export interface KeyHistory {
  /** The latest version or delete marker, or a common prefix. */
  readonly latest: Listed
  /** Undefined if the key had no object at the time, or if that is unknown. */
  past: Listed | undefined
  /** Why the versions do not tell. */
  unknown: string | undefined
  /** No older version can change the result. */
  isSettled: boolean
}

/** Takes the next older version of the key. */
function consider(history: KeyHistory, version: Listed, atMs: number, nowMs: number): void {
  if (history.isSettled) return
  if (version.modifiedMs > nowMs) {
    history.unknown = 'a version is dated in the future, so its true time is unknown'
    history.isSettled = true
  } else if (version.modifiedMs <= atMs) {
    const wasReplaced = version.replacedMs !== 0 && version.replacedMs <= atMs
    history.unknown = wasReplaced ? 'its version of that time was removed' : undefined
    if (!wasReplaced && !version.isDeleteMarker) history.past = version
    history.isSettled = true
  } else if (version.versionId === nullVersionId) {
    history.unknown = 'it was written later without versioning, which may have replaced its version of that time'
  }
}

/** One page of whole keys. Its memory does not depend on the number of versions of a key. */
export async function readHistories(
  meta: MetaCaller,
  { bucket, prefix, exact = false, atMs }: RewindPoint,
  { after, limit, delimiter }: PageOptions,
  call: Call,
): Promise<{ readonly keys: readonly KeyHistory[]; readonly next: string | undefined }> {
  const read = (options: PageOptions, afterVersionId = ''): Promise<holdfast.v1.ListVersionsReply> => {
    const request = { ...pageRequest(bucket, { prefix, delimiter, ...options }), afterVersionId }
    return meta.call('listVersions', request, { ...call, attemptMs: listMs })
  }
  // A key sorts before all longer keys that begin with it.
  let page = await read({ after, limit: exact ? 1 : limit })
  const next = exact ? undefined : page.next || undefined
  const keys: KeyHistory[] = []
  let last: KeyHistory | undefined
  for (const entry of page.entries) {
    if (exact && entry.key !== prefix) break
    if (last?.latest.key !== entry.key) {
      last = { latest: entry, past: undefined, unknown: undefined, isSettled: entry.isPrefix }
      keys.push(last)
    }
    consider(last, entry, atMs, page.timeMs)
  }
  while (last?.isSettled === false && page.next === last.latest.key) {
    page = await read({ after: page.next }, page.nextVersionId)
    for (const entry of page.entries) if (entry.key === last.latest.key) consider(last, entry, atMs, page.timeMs)
  }
  return { keys, next }
}
