/** The job through which a restored cluster reads its archive. It also remembers the original's archives for a takeover. */

import { utf8Length } from '../../base/bytes.ts'
import type { Credentials } from '../../model/access/security.ts'
import { type ArchiveAccess, type ArchiveSpec, newArchiveJob, placeName } from '../../model/archive/spec.ts'
import { jobLimits } from '../../model/replication/jobs.ts'
import type { Point, PointList } from '../types.ts'

/** The name of the read-only archive from which the cluster refills. */
export const sourceName = 'source'

export interface OriginalArchive {
  readonly name: string
  readonly spec: ArchiveSpec
  readonly credentials: Credentials | undefined
}

/** The store may have another address than the original used. */
function findSource(archives: readonly OriginalArchive[], { place }: ArchiveAccess): OriginalArchive | undefined {
  const written = archives.filter(({ spec }) => !spec.readOnly)
  const alike = written.filter(({ spec }) => spec.place.bucket === place.bucket && spec.place.prefix === place.prefix)
  const same = alike.filter(({ spec }) => placeName(spec.place) === placeName(place))
  return [same, alike, written].find(({ length }) => length === 1)?.[0]
}

export function newSourceJob(
  { access, point, points, unreadable }: PointList & { readonly access: ArchiveAccess; readonly point: Point },
  all: readonly OriginalArchive[],
): ReturnType<typeof newArchiveJob> {
  const source = findSource(all, access)
  const others = all.filter((one) => one !== source && one.spec.restoredPoint === undefined)
  const newestStoredMs = [...points, ...unreadable].reduce((most, { storedMs }) => Math.max(most, storedMs), 0)
  const jobWith = (kept: readonly OriginalArchive[]): ReturnType<typeof newArchiveJob> => {
    const archives = kept.map((one) => {
      const { place, requests: _requests, basePoint: _base, discardRequest: _discard, ...settings } = one.spec
      return { name: one.name, settings, ...(one !== source && { place }) }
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
