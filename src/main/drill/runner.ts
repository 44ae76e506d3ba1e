/** Runs a drill on a temporary cluster or on a live one. */

import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { closest } from '../../base/suggest.ts'
import { checkDrill, runDrill } from '../../drills/run.ts'
import { planServerDrill } from '../../drills/live/server-drill.ts'
import { runRegistered } from '../../drills/live/session.ts'
import { loseMetadata, untilBackedUp } from '../../drills/metadata/lose-metadata.ts'
import type { Scenario } from '../../drills/scenario.ts'
import { allDrills, scenarios } from '../../drills/scenarios.ts'
import { loseEverything } from '../../drills/archive/summary.ts'
import { loseSite } from '../../drills/site/summary.ts'
import type { DrillEvent, DrillReport, DrillRequest, DrillRunner } from '../../drills/types.ts'
import type { VolumeWorld } from '../../drills/volume/run.ts'
import { killVolumeGateway } from '../../drills/volume/summary.ts'
import { warn } from '../../cli/context.ts'
import { type SecurityFlags, securityOfFlags, usesTls } from '../../config/client-security.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { withSignal } from '../../sdk/call/scope.ts'
import type { Store } from '../../sdk/api/types.ts'
import { BalancedClient } from '../../drills/clients/balanced-client.ts'
import { DrillCluster, type DrillClusterOptions } from './cluster.ts'
import { clusterDirDefault, readClusterFile } from '../local/cluster-file.ts'
import { commandCluster, composeCluster, type LiveCluster, upCluster } from './fault-injectors.ts'
import { drillOnLiveServers } from './live-servers.ts'
import { NbdClient } from '../../drills/clients/nbd-client.ts'
import { type Connection, findConnection } from '../find-cluster.ts'
import { openStore } from '../open-store.ts'
import { clientDirectory } from '../discovery/machine-server.ts'

/** Long enough for calls to outlast any injected fault. */
export const drillRetryMs = 60_000

/** Finds a drill for one cluster. Throws NOT_FOUND with the closest name there is. */
export function findScenario(name: string): Scenario {
  const found = scenarios.find((scenario) => scenario.name === name)
  if (found !== undefined) return found
  const suggestion = closest(
    name,
    allDrills.map((drill) => drill.name),
  )
  throw new StoreError('NOT_FOUND', `there is no drill ${quote(name)}: "holdfast drill ls" lists them`, {
    details: suggestion === undefined ? {} : { suggestion },
  })
}

export interface TemporaryClusterOptions extends Partial<DrillClusterOptions> {
  /** Called with the addresses of its meta nodes when the cluster is ready. */
  readonly onReady?: (meta: readonly string[]) => void
}

/** Runs `work` on a temporary local cluster, which is always removed afterwards. */
export async function onTemporaryCluster<T>(
  options: DrillClusterOptions,
  signal: AbortSignal,
  work: (store: Store, cluster: DrillCluster) => Promise<T>,
): Promise<T> {
  const cluster = await DrillCluster.start(options)
  try {
    await withSignal(cluster.ready(), signal)
    const { chunkBytes } = options
    const store = await openStore(await cluster.connection(signal), { retryMs: drillRetryMs, chunkBytes })
    try {
      return await work(store, cluster)
    } finally {
      await store.close()
    }
  } finally {
    await cluster.close()
  }
}

/** Site B is planned once site A listens, so that they get different ports. */
async function drillOnTwoSites(
  request: DrillRequest,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal,
  options: DrillClusterOptions,
): Promise<DrillReport> {
  const { runSiteDrill } = await import('../../drills/site/run.ts')
  const clock = createNodeClock()
  watch({ kind: 'step', atMs: clock.wallMs(), text: 'starting two clusters and a replicator for the drill' })
  return onTemporaryCluster(options, signal, (A, siteA) =>
    onTemporaryCluster(options, signal, async (B, siteB) => {
      await withSignal(siteA.startReplicator(signal), signal)
      const { meta, ca, credentials } = await siteB.connection(signal)
      const world = {
        clock,
        entropy: { bytes: randomBytes },
        stores: { A, B },
        remote: { meta, credentials, ca: ca === undefined ? undefined : await readFile(ca, 'utf8') },
        killA: () => siteA.act('kill', siteA.ids),
        startA: () => siteA.act('start', siteA.ids),
        cluster: { about: 'two temporary local clusters and a replicator', settings: siteA.settings },
      }
      return runSiteDrill(world, request, watch, signal)
    }),
  )
}

async function drillOnVolume(
  request: DrillRequest,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal,
  options: DrillClusterOptions,
): Promise<DrillReport> {
  const { runVolumeDrill } = await import('../../drills/volume/run.ts')
  const clock = createNodeClock()
  watch({ kind: 'step', atMs: clock.wallMs(), text: 'starting a cluster and an NBD gateway for the drill' })
  return onTemporaryCluster(options, signal, (store, cluster) => {
    let starts = 0
    const world: VolumeWorld = {
      clock,
      store,
      startGateway: async ({ takeOver }, starting) => {
        const id = `n${++starts}`
        // The spool is beside the socket, so another socket stands for another machine.
        const [socket, flags] = takeOver ? ['b.sock', ['--take-over']] : ['a.sock', []]
        const path = await cluster.startNbdGateway(id, socket, flags, starting)
        return {
          connect: (volume, connecting) => NbdClient.connect(path, volume, connecting),
          kill: () => cluster.act('kill', [id]),
        }
      },
      cluster: { about: 'a temporary local cluster and two NBD gateways', settings: cluster.settings },
    }
    return runVolumeDrill(world, request, watch, signal)
  })
}

async function drillOnServers(
  request: DrillRequest,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal,
  onReady: TemporaryClusterOptions['onReady'],
): Promise<DrillReport> {
  const { DrillServers } = await import('./servers.ts')
  const clock = createNodeClock()
  watch({ kind: 'step', atMs: clock.wallMs(), text: 'starting three machines of "holdfast server" for the drill' })
  const servers = await DrillServers.plan(signal)
  let store: Store | undefined
  try {
    const connection = await withSignal(servers.start(), signal)
    store = await openStore(connection, { retryMs: drillRetryMs })
    await untilBackedUp(clock, store, signal)
    onReady?.(connection.meta)
    const cluster = { about: 'temporary local servers', settings: ['security required'], disposable: true }
    const world = { clock, store, hands: servers, backups: servers, ...cluster }
    return await runDrill(world, loseMetadata, request, watch, signal)
  } finally {
    await store?.close()
    await servers.close()
  }
}

/** Rejects as `DrillRunner.run` does. */
export async function drillOnTemporaryCluster(
  request: DrillRequest,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal = new AbortController().signal,
  { onReady, ...options }: TemporaryClusterOptions = {},
): Promise<DrillReport> {
  if (request.scenario === loseSite.name) return drillOnTwoSites(request, watch, signal, { proxies: false, ...options })
  if (request.scenario === killVolumeGateway.name)
    return drillOnVolume(request, watch, signal, { proxies: false, ...options })
  if (request.scenario === loseEverything.name)
    return (await import('./lose-everything.ts')).drillOnArchive(request, watch, signal)
  if (request.scenario === loseMetadata.name) return drillOnServers(request, watch, signal, onReady)
  const scenario = findScenario(request.scenario)
  const clock = createNodeClock()
  watch({ kind: 'step', atMs: clock.wallMs(), text: 'starting a cluster for the drill' })
  const needed = {
    proxies: scenario.needs.includes('cut'),
    shape: scenario.cluster ?? scenario.shape,
    chunkBytes: scenario.cluster?.chunkBytes,
  }
  return onTemporaryCluster({ ...needed, ...options }, signal, async (store, cluster) => {
    onReady?.(cluster.meta)
    const about = 'a temporary local cluster'
    const client =
      scenario.gateways === undefined
        ? undefined
        : new BalancedClient(clock, await withSignal(cluster.startGateways(scenario.gateways, store, signal), signal))
    const settings = [...cluster.settings, ...(client ? [`S3 load through ${scenario.gateways} gateways`] : [])]
    try {
      const world = {
        clock,
        store,
        client,
        hands: cluster,
        about,
        settings,
        disposable: true,
      }
      return await runDrill(world, scenario, request, watch, signal)
    } finally {
      client?.close()
    }
  })
}

export interface LiveFlags extends SecurityFlags {
  readonly yes?: boolean
  /** True: docker-compose.yml. */
  readonly compose?: string | true
  readonly faultCommand?: string | undefined
  readonly meta?: string
  readonly dir?: string
  readonly profile?: string
}

/** Without a `LiveCluster`, the cluster must inject the faults itself. */
async function openLive(flags: LiveFlags): Promise<readonly [LiveCluster | undefined, Connection]> {
  const { compose, faultCommand, meta, profile } = flags
  const dir = compose === undefined ? clientDirectory(flags, process.env) : flags.dir
  const security = securityOfFlags(flags)
  const reach = (cluster: LiveCluster, own: string | undefined): [LiveCluster, Connection] => [
    cluster,
    findConnection({ meta: cluster.meta, dir: own, ...security }, process.env),
  ]
  if (compose !== undefined) return reach(await composeCluster(compose === true ? 'docker-compose.yml' : compose), dir)
  const usesProfile = profile !== undefined || (dir === undefined && (process.env['HOLDFAST_PROFILE'] ?? '') !== '')
  if (faultCommand === undefined && meta === undefined && !usesProfile) {
    const own = dir ?? clusterDirDefault
    const file = readClusterFile(own)
    // HOLDFAST_META must not turn the faults to another cluster than that of the directory.
    if (file?.machine !== undefined)
      return [
        undefined,
        findConnection({ meta: file.meta.map(({ address }) => address), dir: own, ...security }, process.env),
      ]
    if (file !== undefined || dir !== undefined) return reach(upCluster(own), own)
  }
  if (meta === '') throw new StoreError('USAGE', '--meta is empty: give host:port, or leave it out')
  const onWarning = (message: string): void => warn(process, message)
  const connection = findConnection({ meta, dir, profile, ...security, onWarning }, process.env)
  if (faultCommand === undefined) {
    // Every cluster of `holdfast server` uses TLS.
    if (usesTls(connection)) return [undefined, connection]
    const flag = meta === undefined ? 'with a profile' : '--meta'
    throw new StoreError('USAGE', `--live ${flag}: give --fault-command COMMAND, which kills and starts the nodes`)
  }
  const store = await openStore(connection, { sessions: false })
  try {
    return [await commandCluster(faultCommand, connection.meta, await store.admin.status()), connection]
  } finally {
    await store.close()
  }
}

function unconfirmed({ name, needs }: Scenario, nodes: string): StoreError {
  const targets = needs.length === 0 ? 'only its own bucket' : nodes
  return new StoreError('CONDITION_FAILED', `nothing was done: ${name} would hit ${targets}: add --yes to run it`)
}

/** Rejects with CONDITION_FAILED, before any fault, if the drill could lose data or service or is not confirmed. */
export async function drillOnLiveCluster(
  request: DrillRequest,
  flags: LiveFlags,
  watch: (event: DrillEvent) => void,
  signal: AbortSignal,
): Promise<DrillReport> {
  const scenario = findScenario(request.scenario)
  const [cluster, connection] = await openLive(flags)
  const store = await openStore(connection, { retryMs: drillRetryMs })
  try {
    if (cluster === undefined) {
      if (flags.yes === true) return await drillOnLiveServers(store, connection, { request, watch, signal })
      throw unconfirmed(scenario, (await planServerDrill(store, request, signal)).targets)
    }
    const { about, settings = [], hands } = cluster
    const world = { clock: createNodeClock(), store, hands, about, settings, disposable: false }
    const hit = await checkDrill(world, scenario, request, signal)
    if (flags.yes !== true && flags.compose === undefined) {
      const nodes = [...hit.storage, ...hit.meta].join(', ')
      throw unconfirmed(scenario, `${nodes} of ${about}`)
    }
    return await runRegistered(world, scenario, { request, watch, signal })
  } finally {
    await store.close()
  }
}

export const temporaryClusterRunner: DrillRunner = {
  scenarios: allDrills,
  run: (request, watch, signal) => drillOnTemporaryCluster(request, watch, signal),
}
