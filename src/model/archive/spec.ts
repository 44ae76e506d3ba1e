/** The settings of an archive, as its job stores them. The job's secret is the store's key. */

import { shellWord } from '../../base/shell-word.ts'
import type { Credentials } from '../access/security.ts'
import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'
import type { JobDefinition } from '../replication/check-jobs.ts'
import type { Job, JobName } from '../replication/jobs.ts'
import { type ArchiveAccess, type ArchivePlace, isDirectory, placeName } from './place.ts'
import type { KeepRule } from './points.ts'

export { type ArchiveAccess, placeName }

export interface ArchiveSettings {
  /** 0: an hour, or longer if the metadata is large. */
  readonly everyMs: number
  readonly keep: readonly KeepRule[]
  /** 0: no lock. */
  readonly lockMs: number
  /** Bytes for each second. 0: no limit. */
  readonly rate: number
  /** The buckets that are left out. */
  readonly excluded: readonly string[]
  /** The most bytes of packs that rehearsals check in 30 days. 0: no limit. Default: 64 GiB, and none for a directory. */
  readonly rehearsalBytes?: number
  /** For a directory: it may be absent until its newest point has this age. Absent or 0: it must stay mounted. */
  readonly awayMs?: number
}

export const archiveTasks = ['list', 'point', 'prune', 'rehearsal', 'refill', 'scrub'] as const
export type ArchiveTask = (typeof archiveTasks)[number]

/** An archive of the cluster from which this one was restored. */
export interface SuspendedArchive {
  readonly name: string
  readonly settings: ArchiveSettings & { readonly readOnly: boolean }
  /** Absent for the archive that the restore has read. */
  readonly place?: ArchivePlace
}

/** The archives that a takeover continues. Their keys are in the job's secret, as `originals`. */
export interface Suspended {
  readonly archives: readonly SuspendedArchive[]
  /** When the store received the newest point that the restore saw. */
  readonly newestStoredMs: number
}

export interface ArchiveSpec extends ArchiveSettings {
  readonly place: ArchivePlace
  /** Another cluster's archive. It serves refills and `archive get`, and is never written or pruned. */
  readonly readOnly: boolean
  /** The id of the point from which this cluster was restored. */
  readonly restoredPoint?: string
  /** Only with `restoredPoint`. */
  readonly suspended?: Suspended
  /** After a takeover: the restored point, from which this cluster's first point inherits. */
  readonly basePoint?: string
  /** The number of the request to prune that also gives up the unfinished point. */
  readonly discardRequest?: number
  /** An operator raises a number to have that task run once more. */
  readonly requests: Readonly<Partial<Record<ArchiveTask, number>>>
}

const dayMs = 86_400_000
export const archiveNameDefault = 'main'
/** Also for an archive that was added without this setting. */
export const rehearsalBytesDefault: number = 64 * 2 ** 30

export const archiveDefaults: ArchiveSettings = {
  everyMs: 0,
  keep: [
    { periodMs: 0, forMs: 2 * dayMs },
    { periodMs: dayMs, forMs: 30 * dayMs },
  ],
  lockMs: 0,
  rate: 0,
  excluded: [],
}

export function archiveJobName(name: string = archiveNameDefault): JobName {
  return { kind: 'archive', name }
}

/** A command for this archive, in quotes. Without --name, it could reach another one. */
export function archiveCommand(words: string, name: string): string {
  return `"holdfast archive ${words}${name === archiveNameDefault ? '' : ` --name ${shellWord(name)}`}"`
}

/** The argument of `store.admin.jobs.create`. */
export function newArchiveJob(
  name: string,
  { place, credentials }: ArchiveAccess,
  settings: Partial<Omit<ArchiveSpec, 'place' | 'requests'>> = {},
): JobDefinition & { readonly secret: string } {
  const spec: ArchiveSpec = { ...archiveDefaults, readOnly: false, ...settings, place, requests: {} }
  const texts = { spec: JSON.stringify(spec), state: '{}', secret: JSON.stringify(credentials ?? {}) }
  return { ...archiveJobName(name), bucket: '', target: placeName(place), flows: [], ...texts }
}

/** Undefined unless the text is a JSON object. The parser's own message could quote a secret. */
export function parsedObject(text: string | undefined): object | undefined {
  try {
    const value: unknown = JSON.parse(text ?? '')
    return typeof value === 'object' && value !== null ? value : undefined
  } catch {
    return undefined
  }
}

function unreadable(what: string, name: string): never {
  throw new StoreError(
    'INVALID_ARGUMENT',
    `cannot read the ${what} of archive ${quote(name)}: remove it and add it again`,
  )
}

export function archiveSpecOf({ name, spec }: Pick<Job, 'name' | 'spec'>): ArchiveSpec {
  const found = parsedObject(spec) as Partial<ArchiveSpec> | undefined
  const isWhole =
    typeof found?.place === 'object' &&
    found.place &&
    found.requests &&
    Array.isArray(found.keep) &&
    Array.isArray(found.excluded)
  return isWhole ? (found as ArchiveSpec) : unreadable('settings', name)
}

export function archiveAccessOf(job: Pick<Job, 'name' | 'spec'>, secret: string | undefined): ArchiveAccess {
  const { place, readOnly } = archiveSpecOf(job)
  // Only the test of a directory writes its marker, so a job that names none must write nothing.
  if (isDirectory(place))
    return { place: readOnly ? place : { path: place.path, id: place.id ?? unreadable('settings', job.name) } }
  const credentials = (parsedObject(secret) as Credentials | undefined) ?? unreadable('key', job.name)
  return { place, credentials }
}
