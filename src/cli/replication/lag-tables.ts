/** The tables of replication rules, webhooks and paired buckets in `status`. */

import type { JobLag, PairedBucket } from '../../sdk/api/replication/job-types.ts'
import { showBytes, showSeconds, table } from '../format.ts'

/** Rounds up, because a lag is never shown smaller than it is. */
export function showLag(seconds: number): string {
  return seconds > 0 && seconds < 10 ? `${(Math.ceil(seconds * 10) / 10).toFixed(1)}s` : showSeconds(Math.ceil(seconds))
}

/** The destination, with the direction in which changes travel. */
export function showTarget({ directions, target }: JobLag): string {
  if (!directions.includes('in')) return `to ${target}`
  return directions.includes('out') ? `to and from ${target}` : `from ${target}`
}

export function showRole({ role, twoWay }: PairedBucket): string {
  return twoWay ? `${role}, two-way` : role
}

/** A one-way primary receives nothing. */
export function showPairedLag({ role, twoWay, lagSeconds }: PairedBucket): string {
  if (lagSeconds !== null) return showLag(lagSeconds)
  return role === 'replica' || twoWay ? 'first copy' : '-'
}

export function showJobLags(lags: readonly JobLag[]): string {
  const rows = lags.map((lag) => [
    lag.kind === 'replication' ? lag.name : `${lag.kind} ${lag.name}`,
    showTarget(lag),
    lag.state,
    showLag(lag.lagSeconds),
    String(lag.lagObjects),
    showBytes(lag.lagBytes),
    String(lag.parked),
  ])
  const figures = ['LAG', 'OBJECTS', 'BYTES', 'PARKED']
  return table(['REPLICATION', 'PEER', 'STATE', ...figures], rows, figures)
}

export function showPairedBuckets(buckets: readonly PairedBucket[]): string {
  const rows = buckets.map((paired) => [paired.bucket, paired.peer, showRole(paired), showPairedLag(paired)])
  return table(['PAIRED BUCKET', 'PEER', 'ROLE', 'LAG'], rows, ['LAG'])
}
