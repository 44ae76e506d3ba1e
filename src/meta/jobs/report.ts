/** The lag of jobs as a message, as health codes and as metrics. */

import { describeJob } from '../../core/meta/jobs/read.ts'
import { type FindingText, type HealthCodeName, type HealthFinding, joinTexts } from '../../model/health-codes.ts'
import type { JobLag } from '../../model/replication/jobs.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { holdfast } from '../../wire/messages.ts'

/** deploy/alerts.yml has the same threshold. */
const lagSecondsMax = 300
const namedMax = 3

export function lagEntry(lag: JobLag): holdfast.v1.JobLag.$Properties {
  return { ...lag, directions: [...lag.directions] }
}

/** One warning with the first few lines, or none without a line. */
export function warningOf(code: HealthCodeName, lines: readonly (string | FindingText)[]): HealthFinding[] {
  const more = lines.length > namedMax ? [`and ${lines.length - namedMax} more`] : []
  const text = joinTexts([...lines.slice(0, namedMax), ...more])
  return lines.length === 0 ? [] : [{ code, severity: 'warning', ...text }]
}

/** `overdue`: the jobs that have stalled for a while. A new job, or a replicator that restarts, raises no code. */
export function jobFindings(lags: readonly JobLag[], overdue: ReadonlySet<JobLag>): HealthFinding[] {
  const active = lags.filter(({ state }) => state !== 'paused')
  const finding = (
    code: HealthCodeName,
    applies: (lag: JobLag) => boolean,
    what: (lag: JobLag) => string,
  ): HealthFinding[] => {
    const lines = active.filter(applies).map((lag) => `${describeJob(lag)} ${what(lag)}`)
    return warningOf(code, lines).map((one) => ({ ...one, subjects: active.filter(applies).map(describeJob) }))
  }
  return [
    ...finding(
      'REPLICATION_BROKEN',
      ({ state }) => state === 'broken' || state === 'held',
      ({ state, error }) => `is ${state}${error && `: ${error}`}`,
    ),
    ...finding(
      'REPLICATOR_MISSING',
      (lag) => lag.state === 'waiting' && overdue.has(lag),
      () => 'has no replicator',
    ),
    ...finding(
      'REPLICATION_PARKED',
      ({ parked }) => parked > 0,
      ({ parked }) => `has ${parked} parked change${parked === 1 ? '' : 's'}`,
    ),
    // The lag of a first copy is the age of the bucket, and that of a stalled job has a code of its own.
    // A migration is behind by one pass, however long that takes.
    ...finding(
      'REPLICATION_LAG',
      ({ kind, state, lagSeconds }) =>
        kind !== 'migration' && (state === 'following' || state === 'switching') && lagSeconds > lagSecondsMax,
      ({ lagSeconds }) => `is ${Math.floor(lagSeconds / 60)} minutes behind`,
    ),
  ]
}

/** Stands for the name of a job where that may not be shown. */
export function numberedName(number: number): string {
  return `#${number}`
}

export function jobSamples(lags: readonly JobLag[]): Sample[] {
  return lags.flatMap(({ kind, name, state, lagSeconds, lagObjects, lagBytes, parked }): Sample[] => {
    const labels = { kind, name }
    return [
      { name: 'holdfast_replication_lag_seconds', value: lagSeconds, labels },
      { name: 'holdfast_replication_lag_objects', value: lagObjects, labels },
      { name: 'holdfast_replication_lag_bytes', value: lagBytes, labels },
      { name: 'holdfast_replication_parked_changes', value: parked, labels },
      { name: 'holdfast_replication_state', value: 1, labels: { ...labels, state } },
    ]
  })
}
