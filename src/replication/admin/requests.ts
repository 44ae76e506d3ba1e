/** Asks a rule's replicator for a failover or a repair, or to continue a held rule, and waits for its answer. */

import { StoreError } from '../../model/errors.ts'
import type { Job } from '../../model/replication/jobs.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { isPending, type Requests, type RuleSpec, specOf, stateOf } from '../rule/rule.ts'

const pollMs = 100
/** Longer than a lease, so that a standby replicator can take over. */
const unattendedMs = 20_000

export interface Operator {
  readonly store: Store
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** Polls the job until `isDone`. Throws UNAVAILABLE if no replicator runs it. */
export async function awaitJob(
  { store, clock, signal }: Operator,
  name: Job,
  isDone: (job: Job) => boolean | Promise<boolean>,
): Promise<Job> {
  for (let attendedMs = clock.monotonicMs(); ; await sleep(clock, pollMs, signal)) {
    const job = await store.admin.jobs.get(name, { signal })
    if (await isDone(job)) return job
    if (job.holder !== undefined) attendedMs = clock.monotonicMs()
    else if (clock.monotonicMs() - attendedMs > unattendedMs) {
      throw new StoreError('UNAVAILABLE', `no replicator runs the rule of ${job.bucket}: start "holdfast replicator"`)
    }
  }
}

/** Also resumes a paused rule. A request that is already pending is not made twice. */
export async function request(
  { store, signal }: Operator,
  job: Job,
  name: keyof Requests,
  settings: Partial<Pick<RuleSpec, 'repairDeletes'>> = {},
): Promise<Job> {
  const spec = specOf(job)
  const requests = { ...spec.requests, [name]: stateOf(job).answered[name] + 1 }
  const change = { ifRevision: job.revision, paused: false, spec: JSON.stringify({ ...spec, ...settings, requests }) }
  return store.admin.jobs.change(job, change, { signal })
}

export function isAnswered(job: Job, name: keyof Requests): boolean {
  return !isPending(specOf(job), stateOf(job), name)
}

/** Throws CONDITION_FAILED unless the rule can act on a request now, and waits until a replicator has it. */
export async function checkActive(operator: Operator, job: Job, doing: string): Promise<Job> {
  const reason = job.paused ? 'the rule is paused' : stateOf(job).held
  if (reason === '') return awaitJob(operator, job, ({ holder }) => holder !== undefined)
  throw new StoreError('CONDITION_FAILED', `cannot ${doing}: ${reason}; see "holdfast replication resume --help"`)
}

/** Returns the job with its new direction. An abandoned failover throws, and leaves the source writable. */
export async function plannedFailover(operator: Operator, given: Job): Promise<Job> {
  const { twoWay, deletes, s3 } = specOf(given)
  if (s3 !== undefined) {
    throw new StoreError(
      'CONDITION_FAILED',
      'a rule to an S3 store has no failover: restore from it with "holdfast migrate start BUCKET --from URL/BUCKET"',
    )
  }
  if (twoWay) throw new StoreError('CONDITION_FAILED', 'a two-way rule needs no failover: write to the other site')
  if (!deletes) {
    const advice = 'use --force at the other site if that is what you want'
    throw new StoreError(
      'CONDITION_FAILED',
      `with --no-deletes, a failover would bring deleted objects back: ${advice}`,
    )
  }
  const asked = await request(operator, await checkActive(operator, given, 'fail over'), 'failover')
  const job = await awaitJob(operator, asked, (current) => isAnswered(current, 'failover'))
  const { failoverError } = stateOf(job)
  if (failoverError === '') return job
  throw new StoreError('CONDITION_FAILED', `the failover was abandoned: ${failoverError}`)
}
