/** Judges an archive by its job and the leader's time. */

import {
  archiveDefaults,
  type ArchiveSpec,
  archiveSpecOf,
  archiveTasks,
  rehearsalBytesDefault,
} from '../../model/archive/spec.ts'
import { archiveNotes, type ArchiveState, archiveStateOf } from '../../model/archive/state.ts'
import type { Aged, ArchiveStatus } from '../../model/archive/status.ts'
import { rehearsalEveryMs } from '../../model/archive/traffic.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { isPostdated } from '../meta/time/hold.ts'
import { withDamage } from './damage.ts'
import { intervalOf } from './schedule.ts'

type JudgedJob = Omit<Job, 'kind' | 'number' | 'bucket' | 'revision'>

/** With a short interval, a restart of the machines must not make a point late. */
const pointGraceMsMin = 5 * 60_000
const dayMs = 86_400_000
const rehearsalGraceMs = 2 * dayMs

/** A time in the future could hide a stall for years, so it counts as too old. */
function isOlder(timeMs: number, limitMs: number, nowMs: number): boolean {
  return nowMs - timeMs > limitMs || isPostdated(timeMs, nowMs)
}

function isLate(
  job: JudgedJob,
  { newest, running, runs, firstPointMs }: ArchiveState,
  intervalMs: number,
  nowMs: number,
): boolean {
  const limitMs = intervalMs + Math.max(intervalMs, pointGraceMsMin)
  if (newest) return isOlder(newest.timeMs, limitMs + newest.tookMs, nowMs)
  if (firstPointMs !== undefined) return true
  // The first point can take days.
  const advances = job.holder !== undefined && typeof running?.point?.secondsLeft === 'number' && !runs?.point?.failure
  return !advances && isOlder(job.createdMs, limitMs, nowMs)
}

function isRehearsalOverdue({ proven, firstPointMs }: ArchiveState, nowMs: number): boolean {
  if (proven) return isOlder(proven.timeMs, rehearsalEveryMs + rehearsalGraceMs, nowMs)
  return firstPointMs !== undefined && isOlder(firstPointMs, rehearsalGraceMs, nowMs)
}

/** A smaller point is not assumed to be quicker. A small rehearsal measures mostly fixed costs, and is not scaled. */
function fullRestoreOf({ proven, newest }: ArchiveState): number | null {
  if (!proven?.fullRestoreMs) return null
  const growth = (newest?.bytes ?? 0) / Math.max(proven.pointBytes, 2 ** 30)
  return Math.round(proven.fullRestoreMs * Math.max(1, growth))
}

function judge(
  job: JudgedJob,
  spec: Omit<ArchiveSpec, 'place' | 'requests'>,
  nowMs: number,
  obstacle: string,
): ArchiveStatus {
  const state = archiveStateOf(job)
  const { keep, lockMs, rate, excluded, readOnly, rehearsalBytes = rehearsalBytesDefault } = spec
  const everyMs = intervalOf(spec, state)
  const isWatched = !readOnly && !job.paused
  const aged = <T extends { readonly timeMs: number }>(event: T | undefined): Aged<T> | null =>
    event ? { ...event, ageMs: Math.max(0, Math.round(nowMs - event.timeMs)) } : null
  const isRecent = (timeMs: number | undefined): boolean => timeMs !== undefined && !isOlder(timeMs, dayMs, nowMs)
  const failures = archiveTasks.flatMap((task) => {
    const failure = task === 'rehearsal' ? undefined : state.runs?.[task]?.failure
    return failure ? [{ task, message: failure.message, count: failure.count }] : []
  })
  const message = obstacle || job.flows[0]?.error
  return {
    name: job.name,
    target: job.target,
    readOnly,
    state: job.paused ? 'paused' : job.holder === undefined ? 'waiting' : 'active',
    settings: { everyMs, keep, lockMs, rate, excluded, rehearsalBytes },
    point: aged(state.newestComplete && withDamage(state.newestComplete, state.damagedPoints)),
    partial: state.newest?.state === 'partial' ? aged(state.newest) : null,
    late: isWatched && isLate(job, state, everyMs, nowMs),
    keyChanged: isRecent(state.keyChangedMs),
    lost: isRecent(state.vanishedMs) ? 'points' : isRecent(state.damagedMs) ? 'files' : null,
    rehearsal: aged(state.rehearsal),
    proven: aged(state.proven),
    rehearsalOverdue: isWatched && isRehearsalOverdue(state, nowMs),
    fullRestoreMs: fullRestoreOf(state),
    damagedFiles: job.notes[archiveNotes.damagedFiles].count,
    damagedPoints: state.damagedPoints?.count ?? 0,
    running: job.holder === undefined || job.paused ? [] : archiveTasks.flatMap((task) => state.running?.[task] ?? []),
    failures: message ? [{ task: 'job', message, count: 1 }, ...failures] : failures,
  }
}

/** `obstacle`: why no archiver can take the job, or empty. An unreadable job must not break the cluster's status. */
export function archiveStatusOf(job: JudgedJob, nowMs: number, obstacle: string): ArchiveStatus {
  try {
    return judge(job, archiveSpecOf(job), nowMs, obstacle)
  } catch (error) {
    const { message } = asStoreError(error, 'read the archive')
    return judge({ ...job, state: '' }, { ...archiveDefaults, readOnly: false }, nowMs, message)
  }
}
