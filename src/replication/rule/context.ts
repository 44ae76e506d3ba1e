/** What the parts of one run of a rule share. */

import type { FlowDirection, Job } from '../../model/replication/jobs.ts'
import type { Link } from '../copy/types.ts'
import type { ParkedSteps } from '../flow/parked.ts'
import type { JobEnv } from '../jobs/types.ts'
import type { RuleProgress } from './progress.ts'
import { opposite, type RuleSpec, type Sources } from './rule.ts'
import type { RuleTraffic } from './traffic.ts'

/** What every rule has, whatever its destination. */
export interface RuleRun {
  readonly env: JobEnv
  readonly job: Job
  readonly spec: RuleSpec
  readonly progress: RuleProgress
  readonly parked: ParkedSteps
  readonly traffic: RuleTraffic
  readonly signal: AbortSignal
}

/** For a rule between two clusters. */
export interface RuleContext extends RuleRun {
  readonly generation: number
  readonly sources: Sources
}

export async function openLink(rule: RuleContext, direction: FlowDirection, stranded: boolean): Promise<Link> {
  const { spec, generation, sources, traffic, signal } = rule
  const destination = sources[opposite(direction)]
  const session = await destination.store.replica.open(destination.bucket, {
    id: spec.pairId,
    generation,
    stranded,
    signal,
  })
  const onContent = (bytes: number): void => traffic.countContent(bytes)
  return { source: sources[direction], destination, session, onContent, signal }
}

/** Makes the source of `direction` writable or read-only. */
export async function setRole(
  { spec, generation, sources, signal }: RuleContext,
  direction: FlowDirection,
  role: 'primary' | 'replica',
  failovers: number,
): Promise<void> {
  const { store, bucket } = sources[direction]
  await store.replica.setRole(bucket, { id: spec.pairId, role, failovers, generation, signal })
}
