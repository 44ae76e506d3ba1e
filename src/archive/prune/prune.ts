/**
 * Removes expired points, marks the files that no point needs, and deletes them a day later (docs/design/archive.md).
 *
 * Invariants: all is read before the first change. The time is read before the points, and the lease is confirmed after
 * the files were listed. So a pass that is suspended anywhere touches no file of the next lease holder.
 */

import { copiesOf, folders, pointIdOf, pointName } from '../../core/archive/names.ts'
import { agreedSpanMs, expiredPoints, type Moment } from '../../core/archive/retention.ts'
import type { KeepRule } from '../../model/archive/points.ts'
import type { DamagedPoints } from '../../model/archive/state.ts'
import { isStoreError } from '../../model/errors.ts'
import type { StoredFile } from '../../ports/archive/files.ts'
import { throwIfAborted } from '../../sdk/call/scope.ts'
import { readRestores } from '../restore/restore-notes.ts'
import { damageOnly } from '../store/encrypted-files.ts'
import type { Archive, ArchiveEnv, ListedPoint, PointList } from '../types.ts'
import { type Mark, namesPerMark, readMarks, writeMark } from './marks.ts'
import { Survey } from './survey.ts'

const dayMs = 86_400_000
const deletesAtOnce = 16
const missingFilesMax = 10_000
/** How far back a pass looks for a complete point that has all its files. Each try reads a table. */
const fallbacksMax = 3

export interface PruneOptions {
  readonly archive: Archive
  readonly keep: readonly KeepRule[]
  /** The newest rehearsed point, and those that are being read. Consulted again after each `confirmLease`. */
  readonly protectedIds: ReadonlySet<string>
  readonly damagedPoints?: DamagedPoints | undefined
  readonly confirmedMs: number
  /** Gives up the unfinished point. `first`: the archive never had a finished one, so the store may list none. */
  readonly discards?: 'first' | 'next' | undefined
  /** How long a marked file stays. Default a day. */
  readonly graceMs?: number | undefined
  /** Rejects unless the caller has held the job's lease since before the pass. */
  readonly confirmLease: () => Promise<void>
  readonly signal: AbortSignal
}

export interface PruneResult {
  removedPoints: number
  markedFiles: number
  removedFiles: number
  freedBytes: number
  /** Of packs and tables, after the pass. 0 if it stopped before it listed them. */
  storedBytes: number
  /** Files of the newest point that the store lacks. */
  missingFiles: string[]
  /** Why the pass ended early, and what to do. */
  stopped?: string | undefined
}

function removalOf(id: string): string {
  return `delete all versions of ${copiesOf(pointName(id)).join(' and ')} in the store`
}

function problemOf({ points, unreadable: [first, ...others] }: PointList, isNew: boolean): string | undefined {
  if (first === undefined) {
    return points.length > 0 || isNew
      ? undefined
      : 'the store lists no point: check its bucket, then run "holdfast archive run"'
  }
  const point = `point ${first.id}${others.length > 0 ? ` (1 of ${others.length + 1} unreadable points)` : ''}`
  return first.keyCheck === undefined
    ? `${point} is damaged: to give it up, ${removalOf(first.id)}`
    : `${point} needs the master key with the check value ${first.keyCheck}: if another cluster wrote it, give each ` +
        `cluster its own prefix; to give the point up, ${removalOf(first.id)}`
}

function* slicesOf<Item>(items: readonly Item[], length: number): Generator<Item[]> {
  for (let at = 0; at < items.length; at += length) yield items.slice(at, at + length)
}

class Pass {
  readonly #result: PruneResult = {
    removedPoints: 0,
    markedFiles: 0,
    removedFiles: 0,
    freedBytes: 0,
    storedBytes: 0,
    missingFiles: [],
  }
  readonly #env: ArchiveEnv
  readonly #options: PruneOptions
  readonly #now: Moment
  readonly #survey: Survey
  readonly #deleted = new Set<string>()

  constructor(env: ArchiveEnv, options: PruneOptions, now: Moment) {
    this.#env = env
    this.#options = options
    this.#now = now
    this.#survey = new Survey(options.archive)
  }

  async run(): Promise<PruneResult> {
    const stopped = await this.#steps()
    return { ...this.#result, storedBytes: this.#survey.storedBytes - this.#result.freedBytes, stopped }
  }

  /** Like each step that can stop the pass, it resolves to the cause. */
  async #steps(): Promise<string | undefined> {
    const { archive, keep, protectedIds, damagedPoints, discards } = this.#options
    const marks = await readMarks(archive)
    const list = await archive.points()
    const { points } = list
    const drafts = discards === undefined ? [] : points.filter(({ state }) => state === 'draft')
    if (drafts.some(({ lockedUntilMs }) => lockedUntilMs > this.#now.storeMs))
      return 'the files of the unfinished point are locked, so giving it up would free nothing: give the store more space'
    const expired = new Set(
      [...expiredPoints(points, keep, this.#now, damagedPoints), ...drafts].filter(({ id }) => !protectedIds.has(id)),
    )
    return (
      problemOf(list, discards === 'first') ??
      (await this.#keep(points.filter((point) => !expired.has(point)))) ??
      (await this.#list(points, marks)) ??
      (await this.#removePoints(expired, await this.#fallbackOf(points))) ??
      (await this.#sweep(marks, points))
    )
  }

  async #keep(points: readonly ListedPoint[]): Promise<string | undefined> {
    const damage = await this.#survey.keep(points).catch(damageOnly)
    if (!isStoreError(damage)) return undefined
    for (const point of points) {
      const own = await this.#survey.keep([point]).catch(damageOnly)
      if (isStoreError(own)) {
        return `point ${point.id} cannot be read (${own.message}): wait until it expires, or ${removalOf(point.id)}`
      }
    }
    return undefined
  }

  async #list(points: readonly ListedPoint[], marks: readonly Mark[]): Promise<string | undefined> {
    const survey = this.#survey
    await survey.list(new Set(marks.flatMap(({ files }) => files)))
    if (survey.lacksFiles) {
      const newest = points.slice(
        Math.max(
          0,
          points.findLastIndex(({ state }) => state !== 'draft'),
        ),
      )
      this.#result.missingFiles = await survey.missingOf([...newest.slice(0, 1), ...newest.slice(-1)], missingFilesMax)
      if (survey.storedBytes === 0)
        return 'the store lists no file of the points: check its bucket and the rights of its key'
    }
    // One incomplete listing must not make a point's files look unused.
    const known = new Set(points.map(({ id }) => id))
    for await (const { name } of this.#options.archive.files.list(folders.points)) {
      const id = pointIdOf(name)
      if (id !== undefined && !known.has(id)) {
        return `point ${id} appeared during pruning: if this repeats, check the store, and that no other cluster uses it`
      }
    }
    return undefined
  }

  /** A complete point that lacks a file must not displace one that has all. */
  async #fallbackOf(points: readonly ListedPoint[]): Promise<ListedPoint | undefined> {
    if (!this.#survey.lacksFiles) return undefined
    const complete = points.filter(({ state }) => state === 'complete')
    for (const point of complete.slice(-fallbacksMax).toReversed()) {
      const missing = await this.#survey.missingOf([point], 1).catch(damageOnly)
      if (!isStoreError(missing) && missing.length === 0) return point
    }
    return undefined
  }

  async #removePoints(expired: Iterable<ListedPoint>, fallback: ListedPoint | undefined): Promise<string | undefined> {
    const { archive, protectedIds } = this.#options
    // Read last, because a restore may have begun during the survey.
    const { pointIds, expiredNotes } = await readRestores(archive.files)
    const left: ListedPoint[] = []
    for (const point of expired) {
      await this.#confirm()
      const isRead = protectedIds.has(point.id) || pointIds.includes(point.id)
      if (point === fallback || isRead || !(await archive.removePoint(point))) left.push(point)
      else this.#result.removedPoints++
    }
    for (const name of expiredNotes) await this.#confirm().then(() => archive.files.remove(name))
    return this.#keep(left)
  }

  /** Deletes before it marks, because a full store has no room for a mark. */
  async #sweep(marks: readonly Mark[], points: readonly ListedPoint[]): Promise<string | undefined> {
    const { graceMs = dayMs, discards } = this.#options
    const { unused } = this.#survey
    if (discards !== undefined) {
      // No restore can need a file that is newer than every finished point.
      const finishedMs = points.reduce((most, one) => (one.state === 'draft' ? most : Math.max(most, one.storedMs)), 0)
      await this.#delete([...unused.values()].filter(({ storedMs }) => storedMs > finishedMs))
    }
    const unmarked = new Map(unused)
    for (const { made, files } of marks) {
      const ageMs = agreedSpanMs(made, this.#now)
      if (ageMs >= graceMs) await this.#delete(files.flatMap((file) => unused.get(file) ?? []))
      // A mark with a date in the future would keep its files until then, so they get another.
      if (ageMs > -dayMs) for (const file of files) unmarked.delete(file)
    }
    for (const { name, files } of marks) {
      if (files.some((file) => this.#survey.isListed(file) && !this.#deleted.has(file))) continue
      await this.#confirm()
      await this.#options.archive.files.remove(name)
    }
    try {
      for (const names of slicesOf([...unmarked.keys()], namesPerMark)) {
        await this.#confirm()
        await writeMark(this.#env, this.#options.archive, names, this.#now)
        this.#result.markedFiles += names.length
      }
      return undefined
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
      return this.#makeRoom()
    }
  }

  /** Without a mark, the day counts from when the file was stored. No run leaves a file unnamed for that long. */
  async #makeRoom(): Promise<string | undefined> {
    const beforeMs = Math.min(this.#now.confirmedMs, this.#now.storeMs) - dayMs
    await this.#delete([...this.#survey.unused.values()].filter(({ storedMs }) => storedMs <= beforeMs))
    if (this.#result.removedFiles > 0) return undefined
    return 'the store is full, and its unused files are locked or less than a day old: give it more space, or wait'
  }

  async #delete(files: readonly StoredFile[]): Promise<void> {
    for (const some of slicesOf(files, deletesAtOnce)) {
      await this.#confirm()
      await Promise.all(
        some.map(async ({ name, bytes }) => {
          if (!(await this.#options.archive.files.remove(name))) return
          this.#survey.unused.delete(name)
          this.#deleted.add(name)
          this.#result.removedFiles++
          this.#result.freedBytes += bytes
        }),
      )
    }
  }

  async #confirm(): Promise<void> {
    await this.#options.confirmLease()
    throwIfAborted(this.#options.signal)
  }
}

/** Must not run beside a run of the same job. Rejects if the store fails. */
export async function prune(env: ArchiveEnv, options: PruneOptions): Promise<PruneResult> {
  const now = { confirmedMs: options.confirmedMs, storeMs: await options.archive.files.nowMs() }
  return new Pass(env, options, now).run()
}
