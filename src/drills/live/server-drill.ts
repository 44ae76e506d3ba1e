/** Checks and runs a live drill on a cluster of `holdfast server`. */

import { unsafeReason } from '../../core/drills/state.ts'
import { anotherDrill } from '../../core/meta/drills/execute.ts'
import { showTargets } from '../../model/drills/live.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { DrillWorld } from '../run.ts'
import type { Scenario } from '../scenario.ts'
import type { DrillReport, DrillRequest } from '../types.ts'
import { type InjectorParts, ServerInjector, targetsNamed } from './server-injector.ts'
import { serverScenarios } from './server-scenarios.ts'
import { type LiveRun, runInSession } from './session.ts'

export interface ServerPlan {
  readonly scenario: Scenario
  /** The nodes that it would hit, in words. Empty if there are none. */
  readonly targets: string
}

function refuse(why: string): never {
  throw new StoreError('CONDITION_FAILED', why)
}

async function plan(
  store: Store,
  { scenario: name, seed = 1 }: DrillRequest,
  signal: AbortSignal,
): Promise<ServerPlan> {
  const { admin } = store
  const { unavailable, running } = await admin.drills.status({ signal })
  const scenario = serverScenarios.find((one) => one.name === name)
  const hitsNodes = scenario?.needs.length !== 0
  if (unavailable !== null && hitsNodes) refuse(unavailable)
  if (scenario === undefined)
    refuse(`it does not run on live servers: "holdfast drill ${name}" uses a temporary cluster`)
  if (running !== null) refuse(anotherDrill(running.scenario))
  await scenario.check?.(store, signal)
  const status = await admin.status({ signal })
  const hit = scenario.selectTargets(status, seed)
  const danger = unsafeReason(status, hit)
  if (danger !== undefined) refuse(danger)
  if (!hitsNodes) return { scenario, targets: '' }
  const ids = [...new Set([...hit.storage, ...hit.meta])]
  for (const targets of hit.oneByOne === true ? ids.map((id) => targetsNamed(hit, [id])) : [hit])
    await admin.drills.check(targets, { signal })
  return { scenario, targets: showTargets(hit) + (hit.oneByOne === true ? ', one machine at a time' : '') }
}

/** Changes nothing. Rejects with CONDITION_FAILED if the drill cannot run now, or with PERMISSION_DENIED. */
export function planServerDrill(store: Store, request: DrillRequest, signal: AbortSignal): Promise<ServerPlan> {
  return plan(store, request, signal).catch((error: unknown) => {
    if (!isStoreError(error) || error.code !== 'CONDITION_FAILED') throw error
    return refuse(`${request.scenario} is refused, nothing was touched: ${error.message}`)
  })
}

export async function runServerDrill(
  parts: Pick<DrillWorld, 'clock' | 'store' | 'client'> & Pick<InjectorParts, 'cpuMs'>,
  scenario: Scenario,
  run: LiveRun,
): Promise<DrillReport> {
  const { signal } = run
  const session = await parts.store.admin.drills.begin(scenario.name, { signal })
  const hands = new ServerInjector({ ...parts, session, signal })
  const play: Scenario['play'] = (stage, hit, seed) => {
    hands.targets = hit
    return scenario.play(stage, hit, seed)
  }
  const world = { ...parts, hands, about: 'the live cluster of "holdfast server"', settings: [], disposable: false }
  return runInSession(world, { ...scenario, play }, session, run)
}
