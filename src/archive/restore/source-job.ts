/** The job through which a restored cluster reads its archive. It also remembers the original's archives for a takeover. */

import { utf8Length } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { pointName } from '../../core/archive/names.ts'
import { jobKeys, jobSettingsRecord } from '../../core/meta/jobs/schema.ts'
import type { Credentials } from '../../model/access/security.ts'
import { type ArchiveAccess, inDirectory, isDirectory, isSamePlace } from '../../model/archive/place.ts'
import { type ArchiveSpec, newArchiveJob } from '../../model/archive/spec.ts'
import { partialSpecOf } from '../../model/archive/suspended.ts'
import { jobLimits } from '../../model/replication/jobs.ts'
import { forEach, scanPrefix } from '../image/records.ts'
import { damageOnly } from '../store/encrypted-files.ts'
import type { Archive, Point, PointList } from '../types.ts'

/** The name of the read-only archive from which the cluster refills. */
export const sourceName = 'source'

export interface OriginalArchive {
  readonly name: string
  readonly spec: ArchiveSpec
  readonly credentials: Credentials | undefined
}

/** The store may have another address than the original used, and may be a copy. */
function findSource(
  archives: readonly OriginalArchive[],
  { place }: ArchiveAccess,
  markerId?: string,
): OriginalArchive | undefined {
  const written = archives.filter(({ spec }) => !spec.readOnly)
  const marked = written.filter(({ spec }) => isDirectory(spec.place) && spec.place.id === markerId)
  const alike = written.filter(({ spec: { place: own } }) =>
    isDirectory(own) || isDirectory(place)
      ? isSamePlace(own, place)
      : own.bucket === place.bucket && own.prefix === place.prefix,
  )
  const same = alike.filter(({ spec }) => isSamePlace(spec.place, place))
  return [marked, same, alike, written].find(({ length }) => length === 1)?.[0]
}

/** A point is older than later changes of `keep` and `lockMs`, and the first pruning would apply its settings. */
function strongerOf(own: ArchiveSpec, later: ArchiveSpec | undefined): Pick<ArchiveSpec, 'keep' | 'lockMs'> {
  const longest = new Map<number, number>()
  for (const { periodMs, forMs } of [...own.keep, ...(later?.keep ?? [])])
    longest.set(periodMs, Math.max(forMs, longest.get(periodMs) ?? 0))
  const keep = [...longest].map(([periodMs, forMs]) => ({ periodMs, forMs }))
  return { keep, lockMs: Math.max(own.lockMs, later?.lockMs ?? 0) }
}

/** The settings of the archives in the newest point. Empty if that point is damaged, which must not fail the restore. */
export async function newestSpecs(archive: Archive, { points }: PointList): Promise<ArchiveSpec[]> {
  const newest = points.findLast(({ state }) => state !== 'draft')
  const specs: ArchiveSpec[] = []
  if (newest === undefined) return specs
  await forEach(scanPrefix(archive.table(newest.records), jobKeys.settings(0).subarray(0, 2)), ({ value }) => {
    const { of: kind, spec } = decode(jobSettingsRecord, value)
    const found = partialSpecOf({ kind, spec })
    if (found.place && Array.isArray(found.keep) && found.readOnly === false) specs.push(found as ArchiveSpec)
  }).catch(damageOnly)
  return specs
}

interface Restored extends PointList {
  readonly access: ArchiveAccess
  readonly point: Point
  /** The id in the store's marker file, if it has one. */
  readonly markerId?: string | undefined
}

export function newSourceJob(
  { access: given, point, points, unreadable, markerId }: Restored,
  all: readonly OriginalArchive[],
  newest: readonly ArchiveSpec[] = [],
): ReturnType<typeof newArchiveJob> {
  // A disk without the point must not answer a refill, which would then give up its chunks.
  const access: ArchiveAccess = inDirectory(given)
    ? { place: { path: given.place.path, id: markerId, knownFile: pointName(point.id) } }
    : given
  const source = findSource(all, access, markerId)
  const others = all.filter((one) => one !== source && one.spec.restoredPoint === undefined)
  const newestStoredMs = [...points, ...unreadable].reduce((most, { storedMs }) => Math.max(most, storedMs), 0)
  const jobWith = (kept: readonly OriginalArchive[]): ReturnType<typeof newArchiveJob> => {
    const archives = kept.map((one) => {
      const { place, requests: _requests, basePoint: _base, discardRequest: _discard, ...settings } = one.spec
      const later = newest.find((spec) => isSamePlace(spec.place, place))
      return {
        name: one.name,
        settings: { ...settings, ...strongerOf(one.spec, later) },
        ...(one !== source && { place }),
      }
    })
    const suspended = { archives, newestStoredMs }
    const job = newArchiveJob(sourceName, access, { readOnly: true, restoredPoint: point.id, suspended })
    const originals = Object.fromEntries(kept.map(({ name, credentials }) => [name, credentials]))
    return { ...job, secret: JSON.stringify({ ...access.credentials, originals }) }
  }
  // Large CA files of further archives must not fail the restore.
  for (const kept = source ? [source, ...others] : others; ; kept.pop()) {
    const job = jobWith(kept)
    if (kept.length === 0 || Math.max(utf8Length(job.spec), utf8Length(job.secret)) <= jobLimits.textBytesMax)
      return job
  }
}
