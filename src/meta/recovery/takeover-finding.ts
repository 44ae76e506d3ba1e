/** Reports what a restore has suspended, because a cluster without its alerts or its archive must not look healthy. */

import { readAlertTable } from '../../core/meta/alerts/execute.ts'
import { readEndpoint } from '../../core/meta/endpoint/execute.ts'
import { readJob, readJobTable } from '../../core/meta/jobs/read.ts'
import { isSuspended } from '../../core/meta/jobs/suspension.ts'
import { lacksArchives } from '../../model/archive/suspended.ts'
import { type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import { activeEndpoint, type EndpointSources } from '../endpoint/stored.ts'

export function takeoverFinding(sources: EndpointSources): HealthFinding | undefined {
  const { points } = sources.machine
  // A copy reads the original's disks, so it cannot replace the original.
  if (points === undefined || sources.machine.cluster() === undefined || points.access().copyOf !== '') return undefined
  const { records } = points
  const jobs = readJobTable(records).jobs.flatMap(({ of: kind, number }) => {
    const job = readJob(records, number)
    return job ? [{ kind, spec: job.settings.spec, isSuspended: isSuspended(job) }] : []
  })
  const incarnation = sources.replicator.clusterIncarnation()
  const suspended = [
    readAlertTable(records).targets.some((target) => target.incarnation !== incarnation) && 'alerts',
    lacksArchives(jobs) && 'archive',
    readEndpoint(records) !== undefined && activeEndpoint(sources) === undefined && 'address',
    ...jobs.map(
      (job) => job.isSuspended && (job.kind === 'webhook' || job.kind === 'migration' ? `${job.kind}s` : job.kind),
    ),
  ].filter((one) => one !== false)
  if (suspended.length === 0) return undefined
  const advice = 'if it replaces the original, run "holdfast takeover"'
  const cause = `this restored cluster runs without its ${[...new Set(suspended)].join(', ')}`
  return { code: 'TAKEOVER_PENDING', severity: 'warning', ...withAdvice(cause, advice) }
}
