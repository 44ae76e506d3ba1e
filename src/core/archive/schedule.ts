/** When each task of an archive is due. All times are cluster time, so the archiver's own clock has no effect. */

import type { ArchiveSpec, ArchiveTask } from '../../model/archive/spec.ts'
import type { ArchiveState, TaskRun } from '../../model/archive/state.ts'
import { rehearsalEveryMs } from '../../model/archive/traffic.ts'
import { isPostdated } from '../meta/time/hold.ts'
import { isScrubbed, scrubDueAfterMs } from './scrub-pace.ts'

const minuteMs = 60_000
const hourMs = 60 * minuteMs
const dayMs = 24 * hourMs
const firstRehearsalMs = 5 * minuteMs
/** A rehearsal is overdue this long after it was due. */
export const rehearsalGraceMs: number = 2 * dayMs
/** A store that damages every file must not cause an endless series of points and rehearsals. */
const quickRehearsalsMax = 3
const discardAttempts = 3
const refillEveryMs = 30_000
/** Reading the metadata takes at most this share of the time, unless the operator sets the interval. */
const scanShare = 0.1

export function intervalOf(
  { everyMs }: Pick<ArchiveSpec, 'everyMs'>,
  { scanMs = 0, earlierScanMs = 0 }: ArchiveState,
): number {
  // One slow scan must not delay the next point, or its alert.
  return everyMs || Math.min(dayMs, Math.max(hourMs, Math.round(Math.min(scanMs, earlierScanMs) / scanShare)))
}

export function isRequested(task: ArchiveTask, spec: ArchiveSpec, state: ArchiveState): boolean {
  return (spec.requests[task] ?? 0) > (state.runs?.[task]?.request ?? 0)
}

/** True until pruning has given up the unfinished point, or has failed three times. A later one must not be given up. */
export function isDiscarding({ discardRequest = 0 }: ArchiveSpec, { runs }: ArchiveState): boolean {
  const { request = 0, failure, isUnanswered } = runs?.prune ?? {}
  if (discardRequest !== request) return discardRequest > request
  return discardRequest > 0 && isUnanswered === true && (failure?.count ?? 0) < discardAttempts
}

export function rehearsalRetryMs(failures: number): number {
  return Math.min(dayMs, hourMs * 2 ** (failures - 1))
}

/** The first retries are quick, because an election can fail a task. */
function retryMs(task: ArchiveTask, failures: number, intervalMs: number): number {
  if (task === 'rehearsal') return rehearsalRetryMs(failures)
  const longestMs = task === 'point' ? intervalMs / 4 : task === 'prune' || task === 'scrub' ? hourMs : 5 * minuteMs
  return Math.min(longestMs, 2000 * 4 ** (failures - 1))
}

/** Damage makes a point due. The next complete point makes a failed rehearsal due, which clears its alert. */
function followsFailedRehearsal(task: ArchiveTask, { runs = {}, rehearsal, newest }: ArchiveState): boolean {
  const { point, rehearsal: last } = runs
  if (!last?.failure || !point || point.failure || last.failure.count > quickRehearsalsMax) return false
  if (point.startedMs < last.endedMs) return task === 'point' && (rehearsal?.damagedFiles ?? 0) > 0
  return task === 'rehearsal' && rehearsal?.outcome === 'failed' && newest?.state === 'complete'
}

/** The time from which the wait counts, and its length. Without that time, the task is due. */
function waitOf(
  task: ArchiveTask,
  spec: ArchiveSpec,
  state: ArchiveState,
  last?: TaskRun,
): [number | undefined, number] {
  const intervalMs = intervalOf(spec, state)
  if (last?.failure) return [last.endedMs, retryMs(task, last.failure.count, intervalMs)]
  switch (task) {
    case 'list':
      return [last?.endedMs, hourMs]
    case 'point':
      // Without a point, the store has lost them all.
      return [last?.startedMs, state.newest ? intervalMs : Math.min(intervalMs, minuteMs)]
    case 'prune':
      // Points may fail because the store is full.
      return [last?.endedMs ?? state.firstPointMs, state.runs?.point?.failure ? hourMs : dayMs]
    case 'rehearsal':
      return last ? [last.startedMs, rehearsalEveryMs] : [state.firstPointMs, Math.min(firstRehearsalMs, intervalMs)]
    case 'scrub':
      return state.scrub ? [state.scrub.startedMs, scrubDueAfterMs(state.scrub)] : [state.firstPointMs, hourMs]
    default:
      return [last?.endedMs, refillEveryMs]
  }
}

/** 0 or less: the task is due. Infinite: only a change makes it due. */
export function dueInMs(task: ArchiveTask, spec: ArchiveSpec, state: ArchiveState, nowMs: number): number {
  if (spec.readOnly && (task === 'point' || task === 'prune')) return Infinity
  if (task === 'scrub' && (!isScrubbed(spec, state) || state.newest === undefined || state.hasReturned)) return Infinity
  const discards = isDiscarding(spec, state)
  if (discards && task === 'point') return Infinity
  if (isRequested(task, spec, state)) return 0
  // The disk may be unplugged again soon, and the point matters most.
  if (state.hasReturned && task === 'point') return 0
  if (state.hasReturned && (task === 'prune' || task === 'rehearsal') && !discards) return Infinity
  const needsPoint = task === 'rehearsal' || (task === 'prune' && !discards)
  if (needsPoint && (spec.readOnly || state.newest === undefined)) return Infinity
  const [fromMs, waitMs] = waitOf(task, spec, state, state.runs?.[task])
  const isOrdered = Object.values(state.runs ?? {}).every(({ endedMs }) => endedMs <= nowMs)
  if (isOrdered && followsFailedRehearsal(task, state)) return 0
  // After cluster time was set back, the wait could last for years.
  return fromMs === undefined || isPostdated(fromMs, nowMs) ? 0 : fromMs + waitMs - nowMs
}
