/** Judges an archive by its job and the leader's time. */

import { isDirectory } from '../../model/archive/place.ts'
import {
  archiveDefaults,
  type ArchiveSpec,
  archiveSpecOf,
  archiveTasks,
  rehearsalBytesDefault,
} from '../../model/archive/spec.ts'
import { archiveNotes, type ArchiveState, archiveStateOf } from '../../model/archive/state.ts'
import type { Aged, ArchiveStatus, DirectoryStatus } from '../../model/archive/status.ts'
import { rehearsalEveryMs } from '../../model/archive/traffic.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { isPostdated } from '../meta/time/hold.ts'
import { withDamage } from './damage.ts'
import { dueInMs, intervalOf, rehearsalGraceMs } from './schedule.ts'
import { fullReadOf, isScrubbed } from './scrub-pace.ts'

type JudgedJob = Omit<Job, 'kind' | 'number' | 'bucket' | 'revision'>

/** What the leader knows beside the job. */
export interface ArchiveUse {
  /** For how long no archiver has had the job, at least. */
  readonly unheldMs: number
  /** An `archive get` reads it. */
  readonly isRead: boolean
}

/** An archiver starts sooner, and so does the one that takes over from it. */
const absentAfterMs = 45_000
/** With a short interval, a restart of the machines must not make a point late. */
const pointGraceMsMin = 5 * 60_000
const dayMs = 86_400_000

/** A time in the future could hide a stall for years, so it counts as too old. */
function isOlder(timeMs: number, limitMs: number, nowMs: number): boolean {
  return nowMs - timeMs > limitMs || isPostdated(timeMs, nowMs)
}

function isLate(
  job: JudgedJob,
  { newest, running, runs, firstPointMs }: ArchiveState,
  limitMs: number,
  nowMs: number,
): boolean {
  if (newest) return isOlder(newest.timeMs, limitMs + newest.tookMs, nowMs)
  if (firstPointMs !== undefined) return true
  // The first point can take days.
  const advances = job.holder !== undefined && typeof running?.point?.secondsLeft === 'number' && !runs?.point?.failure
  return !advances && isOlder(job.createdMs, limitMs, nowMs)
}

function isRehearsalOverdue({ proven, firstPointMs }: ArchiveState, awayMs: number, nowMs: number): boolean {
  const graceMs = rehearsalGraceMs + awayMs
  if (proven) return isOlder(proven.timeMs, rehearsalEveryMs + graceMs, nowMs)
  return firstPointMs !== undefined && isOlder(firstPointMs, graceMs, nowMs)
}

/** A smaller point is not assumed to be quicker. A small rehearsal measures mostly fixed costs, and is not scaled. */
function fullRestoreOf({ proven, newest }: ArchiveState): number | null {
  if (!proven?.fullRestoreMs) return null
  const growth = (newest?.bytes ?? 0) / Math.max(proven.pointBytes, 2 ** 30)
  return Math.round(proven.fullRestoreMs * Math.max(1, growth))
}

function directoryOf(job: JudgedJob, spec: ArchiveSpec, nowMs: number, use: ArchiveUse): DirectoryStatus | undefined {
  if (!isDirectory(spec.place)) return undefined
  const state = archiveStateOf(job)
  const known = { id: spec.place.id ?? null, archiver: job.holder ?? null, cause: '' }
  if (job.holder === undefined && !job.paused && (state.absence !== undefined || use.unheldMs >= absentAfterMs))
    return { ...known, state: 'absent', cause: state.absence ?? 'no machine with an archiver has it mounted' }
  // Almost every refill finds nothing to do, and opens no file.
  const hasWork = archiveTasks.some(
    (task) => state.running?.[task] ?? (task !== 'refill' && dueInMs(task, spec, state, nowMs) <= 0),
  )
  const isBusy = job.paused
    ? job.holder !== undefined
    : hasWork || job.holder === undefined || state.absence !== undefined
  return { ...known, state: isBusy || use.isRead ? 'busy' : 'idle' }
}

function judge(
  job: JudgedJob,
  spec: Omit<ArchiveSpec, 'place' | 'requests'> & Partial<Pick<ArchiveSpec, 'place'>>,
  nowMs: number,
  obstacle: string,
  directory?: DirectoryStatus,
): ArchiveStatus {
  const state = archiveStateOf(job)
  const { keep, lockMs, rate, excluded, readOnly, awayMs = 0 } = spec
  const { rehearsalBytes = isScrubbed(spec, state) ? 0 : rehearsalBytesDefault } = spec
  const fullRead = fullReadOf(spec, state, nowMs)
  const everyMs = intervalOf(spec, state)
  const lateMs = Math.max(awayMs, everyMs + Math.max(everyMs, pointGraceMsMin))
  const isWatched = !readOnly && !job.paused
  const aged = <T extends { readonly timeMs: number }>(event: T | undefined): Aged<T> | null =>
    event ? { ...event, ageMs: Math.max(0, Math.round(nowMs - event.timeMs)) } : null
  const isRecent = (timeMs: number | undefined): boolean => timeMs !== undefined && !isOlder(timeMs, dayMs, nowMs)
  const failures = archiveTasks.flatMap((task) => {
    const failure = task === 'rehearsal' ? undefined : state.runs?.[task]?.failure
    return failure ? [{ task, message: failure.message, count: failure.count }] : []
  })
  const isMissed = directory?.state === 'absent' && !readOnly && awayMs === 0
  const message =
    obstacle ||
    (directory?.state === 'absent'
      ? isMissed && `no archiver sees ${job.target}: ${directory.cause}`
      : job.flows[0]?.error)
  return {
    name: job.name,
    target: job.target,
    ...(directory && { directory }),
    ...(state.location && { location: state.location }),
    ...(fullRead && { fullRead }),
    readOnly,
    state: job.paused ? 'paused' : job.holder === undefined ? 'waiting' : 'active',
    settings: { everyMs, keep, lockMs, rate, excluded, rehearsalBytes, ...(awayMs > 0 && { awayMs }) },
    point: aged(state.newestComplete && withDamage(state.newestComplete, state.damagedPoints)),
    partial: state.newest?.state === 'partial' ? aged(state.newest) : null,
    late: isWatched && isLate(job, state, lateMs, nowMs),
    keyChanged: isRecent(state.keyChangedMs),
    lost: isRecent(state.vanishedMs) ? 'points' : isRecent(state.damagedMs) ? 'files' : null,
    rehearsal: aged(state.rehearsal),
    proven: aged(state.proven),
    rehearsalOverdue: isWatched && isRehearsalOverdue(state, awayMs, nowMs),
    fullRestoreMs: fullRestoreOf(state),
    damagedFiles: job.notes[archiveNotes.damagedFiles].count,
    damagedPoints: state.damagedPoints?.count ?? 0,
    running: job.holder === undefined || job.paused ? [] : archiveTasks.flatMap((task) => state.running?.[task] ?? []),
    failures: message ? [{ task: 'job', message, count: 1 }, ...failures] : failures,
  }
}

/** `obstacle`: why no archiver can take the job, or empty. An unreadable job must not break the cluster's status. */
export function archiveStatusOf(
  job: JudgedJob,
  nowMs: number,
  obstacle: string,
  use: ArchiveUse = { unheldMs: 0, isRead: false },
): ArchiveStatus {
  try {
    const spec = archiveSpecOf(job)
    return judge(job, spec, nowMs, obstacle, directoryOf(job, spec, nowMs, use))
  } catch (error) {
    const { message } = asStoreError(error, 'read the archive')
    return judge({ ...job, state: '' }, { ...archiveDefaults, readOnly: false }, nowMs, message)
  }
}
