/** Registers a live drill with its cluster, which allows one at a time, reports it in the status and records its result. */

import { drillLimits } from '../../model/drills/live.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { DrillSession } from '../../sdk/drills/types.ts'
import { removeBucket } from '../load.ts'
import { type DrillWorld, runDrill } from '../run.ts'
import type { Scenario } from '../scenario.ts'
import type { DrillEvent, DrillReport, DrillRequest } from '../types.ts'
import { removeVolume } from './volume-user.ts'

const endMs = 20_000

export interface LiveRun {
  readonly request: DrillRequest
  readonly watch: (event: DrillEvent) => void
  readonly signal: AbortSignal
}

function bucketOf(id: string): string {
  return `holdfast-drill-${id}`
}

/** Rejects when the cluster has ended the drill, or when `signal` aborts. */
async function keepRenewed({ clock }: DrillWorld, session: DrillSession, signal: AbortSignal): Promise<never> {
  for (;;) {
    await sleep(clock, drillLimits.renewMs, signal)
    await session.renew({ signal, timeoutMs: 2 * drillLimits.renewMs }).catch((cause: unknown) => {
      const error = asStoreError(cause, 'renew the drill')
      if (error.code === 'FENCED') throw new StoreError('CANCELLED', error.message)
      if (!error.retryable) throw error
    })
  }
}

/** Runs the drill, and ends the session. */
export async function runInSession(
  world: DrillWorld,
  scenario: Scenario,
  session: DrillSession,
  { request, watch, signal }: LiveRun,
): Promise<DrillReport> {
  const noteFailure =
    (what: string) =>
    (error: unknown): void =>
      watch({
        kind: 'step',
        atMs: world.clock.wallMs(),
        text: `could not ${what}: ${asStoreError(error, what).message}`,
      })
  const ended = new AbortController()
  keepRenewed(world, session, ended.signal).catch((error: unknown) => ended.abort(error))
  let report: DrillReport | undefined
  try {
    for (const bucket of session.abortedIds.map(bucketOf)) {
      await removeBucket(world.store, bucket).catch(noteFailure(`remove the bucket ${bucket} of an earlier drill`))
      await removeVolume(world.store, bucket).catch(noteFailure(`remove the volume ${bucket} of an earlier drill`))
    }
    const either = AbortSignal.any([signal, ended.signal])
    report = await runDrill({ ...world, bucket: bucketOf(session.id) }, scenario, request, watch, either)
    return report
  } finally {
    ended.abort()
    const result = report === undefined ? 'aborted' : report.passed ? 'passed' : 'failed'
    await session.end(result, { timeoutMs: endMs }).catch(noteFailure('record the end of the drill'))
  }
}

/** For a drill that injects its own faults. It also runs where the cluster is too old to register it, or the key may not. */
export async function runRegistered(world: DrillWorld, scenario: Scenario, run: LiveRun): Promise<DrillReport> {
  const { request, watch, signal } = run
  let session: DrillSession
  try {
    session = await world.store.admin.drills.begin(scenario.name, { signal })
  } catch (error) {
    const excused = ['INCOMPATIBLE_VERSION', 'INVALID_ARGUMENT', 'PERMISSION_DENIED']
    if (!isStoreError(error) || !excused.includes(error.code)) throw error
    watch({
      kind: 'step',
      atMs: world.clock.wallMs(),
      text: `the cluster does not record this drill: ${error.message}`,
    })
    return runDrill(world, scenario, request, watch, signal)
  }
  return runInSession(world, scenario, session, run)
}
