/**
 * A planned failover: makes the source read-only, drains its feed, verifies the copy and promotes it.
 * The next run then finds the promotion and reverses the rule (reverse.ts).
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { compareSites } from '../copy/compare.ts'
import { Flow } from '../flow/flow.ts'
import { type RuleContext, setRole } from './context.ts'
import { opposite } from './rule.ts'

function refuse(reason: string): never {
  throw new StoreError('CONDITION_FAILED', reason)
}

async function drainAndVerify(rule: RuleContext): Promise<void> {
  const { spec, sources, progress, parked, signal } = rule
  const { direction, failovers } = progress.state
  if (progress.flow(direction).phase === 'copying') refuse('the rule is still copying: wait until it follows the feed')
  progress.setFlow(direction, { phase: 'switching' })
  const flow = await Flow.open(rule, direction)
  // The source stays writable until the backlog is gone, which keeps its read-only time short.
  await flow.drain(() => setRole(rule, direction, 'replica', failovers))
  if (parked.size > 0) refuse(`${parked.size} changes are parked: see "holdfast replication status"`)
  const comparisons = compareSites(sources[direction], sources[opposite(direction)], { prefix: spec.prefix, signal })
  for await (const { kind, source, destination } of comparisons) {
    if (kind === 'equal') continue
    refuse(
      `the buckets differ in ${quote((source ?? destination).key)}: run "holdfast replication verify BUCKET", with --repair --delete if the copy's own lifecycle rules expired it`,
    )
  }
  progress.setState({ drained: true })
  await progress.save()
}

export async function failOver(rule: RuleContext): Promise<void> {
  const { spec, sources, progress, signal } = rule
  if (!progress.state.drained) await drainAndVerify(rule)
  const { store, bucket } = sources[opposite(progress.state.direction)]
  await store.replica.promote(bucket, { id: spec.pairId, forced: false, signal })
}

/** Answers the request with the error, and makes the source writable again. */
export async function abandonFailover(rule: RuleContext, error: unknown): Promise<void> {
  const { env, job, spec, progress } = rule
  const { direction, failovers } = progress.state
  const reason = asStoreError(error, 'failover').message
  env.log.warn('planned failover abandoned', { bucket: job.bucket, reason })
  // If the source is unreachable now, the next run that reaches it restores its role.
  if (progress.flow(direction).phase === 'switching') {
    await setRole(rule, direction, 'primary', failovers).catch(() => undefined)
    progress.setFlow(direction, { phase: 'following' })
  }
  progress.setState({ failoverError: reason })
  progress.answer(spec, 'failover')
  await progress.save()
}
