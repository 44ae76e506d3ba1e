/** Collects the status and the metrics of all controllers of a term. */

import { undoVersion } from '../../../model/objects/undo.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { JobControl, JobsStatus } from '../../jobs/control.ts'
import type { ClientTraffic } from '../incidents/client-traffic.ts'
import { latestIncidents } from '../incidents/list.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import { awaitedChunks } from '../refill/status.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { bucketReaches, undoStatus } from '../undo/reach.ts'
import { undoShortfall } from '../undo/shortfall.ts'
import type { Undo } from '../undo/undo.ts'
import { type ControlStatus, controlStatus, type StatusSources } from './cluster-status.ts'
import { clusterSamples, repairSamples, type Totals } from './metrics.ts'

export type LeaderStatus = ControlStatus &
  Pick<holdfast.v1.StatusReply.$Properties, 'incidents' | 'service' | 'undo'> & { jobs: JobsStatus }

/** The term's private controllers. */
interface Own extends Pick<StatusSources, 'tolerance' | 'overdue' | 'sawAll'> {
  readonly traffic: ClientTraffic
}

interface Controllers extends Omit<StatusSources, keyof Own | 'idleUploads' | 'wipes'> {
  readonly context: LeaderContext
  readonly lifecycle: Lifecycle
  readonly jobs: JobControl
  readonly undo: Undo
}

async function withUndo(
  { context, undo }: Controllers,
  status: ControlStatus,
): Promise<Pick<LeaderStatus, 'undo' | 'notices'>> {
  const buckets = await bucketReaches(context, undo.queues)
  const notices = [
    ...(status.notices ?? []),
    ...(await undoShortfall(context, undo, buckets)),
    ...undo.damage.notices(),
  ]
  return { undo: undoStatus(context, buckets), notices }
}

export async function termStatus(term: Controllers, own: Own): Promise<LeaderStatus> {
  const { context, lifecycle } = term
  const status = await controlStatus(context, {
    ...term,
    ...own,
    idleUploads: lifecycle.idleUploads,
    wipes: term.undo.wipes,
  })
  const jobs = await term.jobs.status()
  const undo = context.version < undoVersion ? {} : await withUndo(term, status)
  return { ...status, ...undo, jobs, incidents: await latestIncidents(context), service: own.traffic.status() }
}

export function termSamples(
  { context, topology, repair, checks, trim }: Controllers,
  totals: Totals,
  others: readonly { samples(): readonly Sample[] }[],
): Sample[] {
  return [
    ...clusterSamples(topology, repair, checks, totals, awaitedChunks(context)),
    ...repairSamples(repair, trim.size, totals),
    ...others.flatMap((one) => one.samples()),
  ]
}
