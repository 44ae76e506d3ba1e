/** Runs one replication rule. Each run reads the roles of both buckets first, so it can begin after a crash at any step. */

import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import type { FlowDirection } from '../../model/replication/jobs.ts'
import type { Pairing } from '../../model/replication/pairing.ts'
import { Scope } from '../../sdk/call/scope.ts'
import { Flow } from '../flow/flow.ts'
import { KeyQueue } from '../flow/key-queue.ts'
import { ParkedSteps } from '../flow/parked.ts'
import type { JobRunner, OpenLocal, OpenRemote } from '../jobs/types.ts'
import { type RuleContext, setRole } from './context.ts'
import { checkCursors, clusterEnds, hold } from './cursors.ts'
import { abandonFailover, failOver } from './failover.ts'
import { RuleProgress } from './progress.ts'
import { adoptPromotion, type Pairings, promotedDirection } from './reverse.ts'
import { isPending, opposite, remoteOf, sourcesOf, specOf, stateOf } from './rule.ts'
import { RuleTraffic } from './traffic.ts'
import { alignSettings } from './settings.ts'

async function pairingOf({ job, spec, sources, signal }: RuleContext, direction: FlowDirection): Promise<Pairing> {
  const { store, bucket } = sources[direction]
  const pairing = await store.replica.pairing(bucket, { signal })
  if (pairing?.id === spec.pairId) return pairing
  const name = direction === 'out' ? job.bucket : job.target
  throw new StoreError(
    'CONDITION_FAILED',
    `${name} is no longer paired for this rule: remove the rule and add it again`,
  )
}

/** Undoes what an abandoned failover or a restore left behind. */
async function restoreRoles(rule: RuleContext, pairings: Pairings): Promise<void> {
  const { progress } = rule
  const { direction } = progress.state
  const failovers = Math.max(progress.state.failovers, pairings.out.failovers, pairings.in.failovers)
  for (const side of [direction, opposite(direction)]) {
    const role = side === direction ? 'primary' : 'replica'
    if (pairings[side].role !== role || pairings[side].failovers !== failovers)
      await setRole(rule, side, role, failovers)
  }
  progress.setState({ failovers })
}

async function followAll(rule: RuleContext): Promise<void> {
  const scope = new Scope(rule.env.clock, { signal: rule.signal }, 'replicate')
  const stopAll = (error: unknown): undefined => {
    scope.abort(asStoreError(error, 'replicate'))
  }
  const queue = new KeyQueue(stopAll)
  const scoped = { ...rule, signal: scope.signal }
  const [one, other] = await Promise.all(
    rule.progress.flows.map(({ direction }) => Flow.open(scoped, direction, queue).catch(stopAll)),
  )
  if (one !== undefined && other !== undefined) Flow.join(one, other)
  await Promise.all([one?.follow(other).catch(stopAll), other?.follow(one).catch(stopAll)])
  scope.close()
  const error: unknown = scope.signal.reason
  // The next run resynchronizes, or holds the rule.
  if (!isStoreError(error) || error.code !== 'CHANGED') throw error
}

/** Returns when the rule's situation may have changed. */
async function runPhase(rule: RuleContext): Promise<void> {
  const { spec, sources, progress, signal } = rule
  const [out, inward] = await Promise.all([pairingOf(rule, 'out'), pairingOf(rule, 'in')])
  const pairings = { out, in: inward }
  const promoted = spec.twoWay ? undefined : promotedDirection(rule, pairings)
  if (promoted !== undefined) return adoptPromotion(rule, pairings, promoted)
  await checkCursors(rule, clusterEnds(rule))
  const { direction, held, drained } = progress.state
  if (held !== '') {
    progress.setState({ drained: false })
    return hold(rule)
  }
  if (!spec.twoWay && !drained) await restoreRoles(rule, pairings)
  await alignSettings(sources[direction], sources[opposite(direction)], { ...spec, direction }, signal)
  if (isPending(spec, progress.state, 'failover')) return failOver(rule)
  return followAll(rule)
}

export function ruleRunner(openRemote: OpenRemote, openLocal: OpenLocal): JobRunner {
  return async (run) => {
    const { env, job, generation, signal } = run
    const spec = specOf(job)
    const traffic = new RuleTraffic(env, spec.bytesPerSecond, stateOf(job).traffic)
    const progress = new RuleProgress(run, traffic)
    const parked = await ParkedSteps.load(run, progress)
    const remote = await openRemote(remoteOf(spec, run.secret), traffic.remote)
    const local = openLocal(traffic.local)
    const rule = {
      env,
      job,
      spec,
      generation,
      signal,
      progress,
      parked,
      traffic,
      sources: sourcesOf(job, local, remote),
    }
    try {
      for (;;) await runPhase(rule)
    } catch (error) {
      if (signal.aborted || progress.state.drained || !isPending(spec, progress.state, 'failover')) throw error
      await abandonFailover(rule, error)
    } finally {
      await Promise.all([local.close(), remote.close()])
    }
  }
}
