/** Finds the deletes and overwrites of one key in its versions. */

import type { Listed } from '../rewind/history.ts'
import type { ChangeRange } from './restore-types.ts'

/** Removing all versions of a key makes each of them current for a moment. Within this time, that is one delete. */
const removalMs = 5000
/** How many removed versions may lie between a version and its successor. */
const newerMax = 32

/** The moment at which a version with content stopped being the current one. */
export interface KeyChange {
  /** `restore`: an overwrite with the data of an older version. */
  readonly kind: ChangeRange['kind']
  readonly timeMs: number
  readonly version: Listed
  /** The version that took its place. Undefined for a delete. */
  readonly successor: Listed | undefined
}

function endOf({ replacedMs, removedMs }: Listed): number {
  return replacedMs || removedMs
}

/** A restore shares the data of its source. An upload of the same bytes does not. */
function dataOf({ dataId, etag }: Listed): string {
  return `${dataId} ${etag}`
}

/** True if `newer` had been removed when `version` ended, so that `version` had become current again. */
function wasGone(newer: Listed, version: Listed): boolean {
  if (newer.removedMs === 0) return false
  if (version.replacedMs === 0) return newer.removedIndex <= version.removedIndex
  return newer.removedMs <= version.replacedMs && newer.modifiedMs !== version.replacedMs
}

/** `newer` has the versions before it in the listing. */
function successorOf(version: Listed, newer: readonly Listed[]): Listed | undefined {
  const next = newer.findLast((one) => !wasGone(one, version))
  if (next === undefined || next.isDeleteMarker) return undefined
  return version.replacedMs !== 0 || next.modifiedMs <= version.removedMs ? next : undefined
}

/** Takes the versions of a key in pieces, the current one first and then the newest. */
export class KeyChanges {
  readonly key: string
  /** The present version or delete marker. Undefined if all were removed. */
  latest: Listed | undefined
  readonly #newer: Listed[] = []
  #previousMs = Number.NEGATIVE_INFINITY

  constructor(key: string) {
    this.key = key
  }

  get isPresent(): boolean {
    return this.latest?.isDeleteMarker === false
  }

  /** True if the key has the content again that the change took away. */
  isUndone({ version, successor }: KeyChange): boolean {
    return this.isPresent && this.latest !== successor && this.latest?.etag === version.etag
  }

  /** False for a change that the user would not miss: a restore, or an upload of the same bytes. */
  isNotable({ kind, version, successor }: KeyChange): boolean {
    return !this.isPresent || (kind !== 'restore' && successor?.etag !== version.etag)
  }

  /** A restore is recognized only if its source is in the same piece. */
  add(versions: readonly Listed[]): KeyChange[] {
    const oldestWith = new Map(versions.length > 2 ? versions.map((one, at) => [dataOf(one), at]) : [])
    const changes: KeyChange[] = []
    for (const [at, version] of versions.entries()) {
      const newer = this.#newer.at(-1)
      const timeMs = endOf(version)
      const successor = successorOf(version, this.#newer)
      if (this.#newer.push(version) > newerMax) this.#newer.shift()
      if (timeMs === 0) this.latest ??= version
      if (timeMs === 0 || version.isDeleteMarker) continue
      const sinceMs = timeMs - this.#previousMs
      this.#previousMs = timeMs
      const wasUncovered = successor === undefined && newer !== undefined && newer.modifiedMs <= timeMs
      if (wasUncovered && sinceMs >= 0 && sinceMs <= removalMs) continue
      const isRestore = successor !== undefined && (oldestWith.get(dataOf(successor)) ?? 0) > at
      changes.push({ kind: isRestore ? 'restore' : successor ? 'overwrite' : 'delete', timeMs, version, successor })
    }
    return changes
  }
}
