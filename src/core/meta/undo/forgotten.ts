/**
 * Sums up the versions that a bucket's queue has forgotten, so that a rewind can count what it lacks (undo rule 2).
 *
 * Invariant: each forgotten version with content is in one group, and within all of that group's ranges. Merging widens
 * the ranges, so a count can become a bound, but never wrong.
 */

import { utf8 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { UndoLoss } from '../../../model/objects/undo.ts'
import { isPostdated } from '../time/hold.ts'
import type { TimeRecord } from '../time/schema.ts'
import { pastMs } from './read.ts'
import type { ForgottenGroup, KeptRecord, QueueRecord } from './schema.ts'

export const forgottenVersion = 7

const groupsMax = 24
const foldersMax = 4
/** Ends the path of a key that lies directly in the folder. */
const noSubfolder = 0

type Range = ForgottenGroup['removed']

export interface Selection {
  readonly atMs: number
  readonly prefix: string
  /** Only the key that equals `prefix`. */
  readonly exact: boolean
}

/** Hashes, because a name must not outlast an erase. */
function foldersOf(prefix: string): number[] {
  const names = prefix.split('/', foldersMax + 1).slice(0, -1)
  return names.map((name) => (crc32c(utf8(name)) >>> 0) + 1)
}

/** True if `foldersOf` describes all of the prefix. */
function isHashedFolder(prefix: string): boolean {
  return /(^|\/)$/.test(prefix) && prefix.split('/').length <= foldersMax + 1
}

function pathOf(key: string): number[] {
  return [...foldersOf(key), noSubfolder].slice(0, foldersMax)
}

function commonPath(a: readonly number[], b: readonly number[]): number[] {
  const end = a.findIndex((folder, depth) => folder !== b[depth])
  return a.slice(0, end < 0 ? a.length : end)
}

export function groupOf(key: string, kept: KeptRecord, time: TimeRecord, nowMs: number): ForgottenGroup {
  const instant = (dateMs: number): Range => {
    const ms = pastMs(time, dateMs, nowMs)
    return { fromMs: isPostdated(dateMs, nowMs) ? 0 : ms, toMs: ms }
  }
  const removedMs = pastMs(time, kept.removedMs, nowMs)
  return {
    versions: 1,
    bytes: kept.object.size,
    written: instant(kept.object.modifiedMs),
    replaced: instant(kept.replacedMs || kept.removedMs),
    removed: { fromMs: removedMs, toMs: removedMs },
    path: pathOf(key),
  }
}

/** Before cluster version 7, the queue tells only how many entries it has forgotten, and when the last was removed. */
export function groupsOfQueue(queue: QueueRecord, bytes: number): ForgottenGroup[] {
  if (queue.first === 0) return []
  const any = { fromMs: Math.min(queue.createdMs, queue.horizonMs), toMs: queue.horizonMs }
  return [{ versions: queue.first, bytes, written: any, replaced: any, removed: any, path: [] }]
}

function widened(a: Range, b: Range): Range {
  return { fromMs: Math.min(a.fromMs, b.fromMs), toMs: Math.max(a.toMs, b.toMs) }
}

function merged(a: ForgottenGroup, b: ForgottenGroup): ForgottenGroup {
  return {
    versions: a.versions + b.versions,
    bytes: Math.min(a.bytes + b.bytes, Number.MAX_SAFE_INTEGER),
    written: widened(a.written, b.written),
    replaced: widened(a.replaced, b.replaced),
    removed: widened(a.removed, b.removed),
    path: commonPath(a.path, b.path),
  }
}

/** Merges the neighbours that span the least time for their age. So the pause before a burst stays a boundary. */
export function withGroups(before: readonly ForgottenGroup[], added: readonly ForgottenGroup[]): ForgottenGroup[] {
  const groups = [...before]
  for (const group of added) {
    if (groups.push(group) <= groupsMax) continue
    let [best, least] = [1, Number.POSITIVE_INFINITY]
    for (let at = 1; at < groups.length; at++) {
      const { fromMs, toMs } = widened(
        (groups[at - 1] as ForgottenGroup).removed,
        (groups[at] as ForgottenGroup).removed,
      )
      const cost = (toMs - fromMs) / (Math.abs(group.removed.toMs - fromMs) + 1)
      if (cost < least) [best, least] = [at, cost]
    }
    groups.splice(best - 1, 2, groups.slice(best - 1, best + 1).reduce(merged))
  }
  return groups
}

/** Counts the forgotten versions that were current at the time. Undefined if there is none. */
export function lossIn(groups: readonly ForgottenGroup[], { atMs, prefix, exact }: Selection): UndoLoss | undefined {
  const wanted = exact ? pathOf(prefix) : foldersOf(prefix)
  const isFolder = !exact && isHashedFolder(prefix)
  const hit = groups.filter(
    ({ written, replaced, path }) =>
      written.fromMs <= atMs &&
      atMs < replaced.toMs &&
      commonPath(path, wanted).length === Math.min(path.length, wanted.length),
  )
  if (hit.length === 0) return undefined
  const whole = hit.filter(
    ({ written, replaced, path }) =>
      written.toMs <= atMs && atMs < replaced.fromMs && isFolder && path.length >= wanted.length,
  )
  const { versions, written, replaced } = hit.reduce(merged)
  return {
    atLeast: whole.reduce((sum, group) => sum + group.versions, 0),
    atMost: exact ? 1 : versions,
    firstWrittenMs: written.fromMs,
    lastWrittenMs: Math.min(written.toMs, atMs),
    firstReplacedMs: Math.max(replaced.fromMs, atMs + 1),
  }
}

/** What was removed after `sinceMs`. A group that began earlier counts with its share of time. */
export function forgottenSince(
  groups: readonly ForgottenGroup[],
  sinceMs: number,
): Record<'versions' | 'bytes', number> {
  const total = { versions: 0, bytes: 0 }
  for (const { versions, bytes, removed } of groups) {
    if (removed.toMs <= sinceMs) continue
    const share = removed.fromMs >= sinceMs ? 1 : (removed.toMs - sinceMs) / (removed.toMs - removed.fromMs)
    total.versions += Math.ceil(share * versions)
    total.bytes += Math.ceil(share * bytes)
  }
  return total
}

/** The changes of a burst, which may have begun before `atMs` with pauses of up to `pauseMs`. */
export interface Span extends Selection {
  readonly untilMs: number
  readonly pauseMs: number
}

/** Counts the forgotten versions that stopped being current in the span. Undefined if there is none. */
export function lossDuring(groups: readonly ForgottenGroup[], span: Span): UndoLoss | undefined {
  const { prefix, untilMs, pauseMs } = span
  const wanted = foldersOf(prefix)
  const isFolder = isHashedFolder(prefix)
  const hit: ForgottenGroup[] = []
  let [fromMs, atLeast, isCertain] = [span.atMs, 0, pauseMs > 0]
  for (const group of groups.toSorted((a, b) => b.replaced.toMs - a.replaced.toMs)) {
    const { written, replaced, path } = group
    if (replaced.toMs <= fromMs - pauseMs || replaced.fromMs > untilMs) continue
    if (commonPath(path, wanted).length < Math.min(path.length, wanted.length)) continue
    hit.push(group)
    // A longer group may have a pause inside. One that took away its own writes is no part of a burst.
    isCertain &&= replaced.toMs - replaced.fromMs <= pauseMs && written.toMs < replaced.fromMs
    if (isCertain && isFolder && path.length >= wanted.length) atLeast += group.versions
    if (pauseMs > 0) fromMs = Math.min(fromMs, replaced.fromMs)
  }
  if (hit.length === 0) return undefined
  const { versions, written, replaced } = hit.reduce(merged)
  const times = { firstWrittenMs: written.fromMs, lastWrittenMs: written.toMs, firstReplacedMs: replaced.fromMs }
  return { atLeast, atMost: versions, ...times }
}
