/**
 * Drills on clusters of their own, made for one scenario and gone after it, and on clusters that are in use.
 */

import { createNodeClock } from '../../drivers/system/clock.ts'
import { closest } from '../../base/suggest.ts'
import { checkDrill, runDrill } from '../../drills/run.ts'
import { type Scenario, scenarios } from '../../drills/scenarios.ts'
import type { DrillEvent, DrillReport, DrillRequest, DrillRunner } from '../../drills/types.ts'
import { warn } from '../../cli/context.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { withSignal } from '../../sdk/call/scope.ts'
import type { Store } from '../../sdk/api/types.ts'
import { DrillCluster, type DrillClusterOptions } from './cluster.ts'
import { clusterDirDefault } from '../local/cluster-file.ts'
import { commandCluster, composeCluster, type LiveCluster, upCluster } from './fault-injectors.ts'
import { connect, findMeta } from '../index.ts'

/** Calls go on through everything that a drill does to the cluster. */
export const drillRetryMs = 60_000

/** Throws NOT_FOUND with the closest name there is. */
export function findScenario(name: string): Scenario {
  const found = scenarios.find((scenario) => scenario.name === name)
  if (found !== undefined) return found
  const suggestion = closest(
    name,
    scenarios.map((scenario) => scenario.name),
  )
  throw new StoreError('NOT_FOUND', `there is no drill ${quote(name)}: "holdfast drill ls" lists them`, {
    details: suggestion === undefined ? {} : { suggestion },
  })
}

export interface OwnClusterOptions extends Partial<DrillClusterOptions> {
  /** Called with the addresses of its meta nodes when the cluster is ready. */
  readonly onReady?: (meta: readonly string[]) => void
}

/** Does `work` on a local cluster that is made for it and removed afterwards, however that ends. */
export async function onOwnCluster<T>(
  options: DrillClusterOptions,
  signal: AbortSignal,
  work: (store: Store, cluster: DrillCluster) => Promise<T>,
): Promise<T> {
  const cluster = await DrillCluster.start(options)
  try {
    await withSignal(cluster.ready(), signal)
    const store = await connect({ meta: cluster.meta, retryMs: drillRetryMs })
    try {
      return await work(store, cluster)
    } finally {
      await store.close()
    }
  } finally {
    await cluster.close()
  }
}

/** Rejects as `DrillRunner.run` does. */
export async function drillOnOwnCluster(
  request: DrillRequest,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal = new AbortController().signal,
  { onReady, ...options }: OwnClusterOptions = {},
): Promise<DrillReport> {
  const scenario = findScenario(request.scenario)
  const clock = createNodeClock()
  watch({ kind: 'step', atMs: clock.wallMs(), text: 'starting a cluster for the drill' })
  return onOwnCluster({ proxies: scenario.needs.includes('cut'), ...options }, signal, (store, cluster) => {
    onReady?.(cluster.meta)
    const about = 'a local cluster made for the drill'
    const world = { clock, store, hands: cluster, about, settings: cluster.settings, disposable: true }
    return runDrill(world, scenario, request, watch, signal)
  })
}

export interface LiveFlags {
  readonly yes?: boolean
  /** True: docker-compose.yml. */
  readonly compose?: string | true
  readonly hands?: string
  readonly meta?: string
  readonly dir?: string
  readonly profile?: string
}

async function openLive({ compose, hands, meta, dir, profile }: LiveFlags): Promise<LiveCluster> {
  if (compose !== undefined) return composeCluster(compose === true ? 'docker-compose.yml' : compose)
  if (hands === undefined) {
    const usesProfile = profile !== undefined || (dir === undefined && (process.env['HOLDFAST_PROFILE'] ?? '') !== '')
    if (meta === undefined && !usesProfile) return upCluster(dir ?? clusterDirDefault)
    const flag = meta === undefined ? 'with a profile' : '--meta'
    throw new StoreError('USAGE', `--live ${flag}: say with --hands COMMAND how nodes are killed and started there`)
  }
  const addresses = findMeta({ meta, dir, profile, onWarning: (message) => warn(process, message) })
  const store = await connect({ meta: addresses, sessions: false })
  try {
    return await commandCluster(hands, addresses, await store.admin.status())
  } finally {
    await store.close()
  }
}

/** Rejects with CONDITION_FAILED, nothing touched, when it could cost anybody data or service, or when nobody said yes to it. */
export async function drillOnLiveCluster(
  request: DrillRequest,
  flags: LiveFlags,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal,
): Promise<DrillReport> {
  const scenario = findScenario(request.scenario)
  const { about, settings = [], meta, hands } = await openLive(flags)
  const store = await connect({ meta, retryMs: drillRetryMs })
  try {
    const world = { clock: createNodeClock(), store, hands, about, settings, disposable: false }
    const hit = await checkDrill(world, scenario, request, signal)
    if (flags.yes !== true && flags.compose === undefined) {
      const nodes = [...hit.storage, ...hit.meta].join(', ')
      throw new StoreError(
        'CONDITION_FAILED',
        `not done: ${scenario.name} would hit ${nodes} of ${about}: --yes does it`,
      )
    }
    return await runDrill(world, scenario, request, watch, signal)
  } finally {
    await store.close()
  }
}

export const ownClusterRunner: DrillRunner = {
  scenarios: scenarios.map(({ name, title, about, needs }) => ({ name, title, about, needs })),
  run: (request, watch, signal) => drillOnOwnCluster(request, watch, signal),
}
