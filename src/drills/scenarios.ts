/**
 * The drill scenarios. Each selects its target nodes, injects a failure, and waits until the cluster has recovered as
 * far as the failure allows. Targets depend on the seed, so that regular drills rotate through the nodes.
 */

import { StoreError } from '../model/errors.ts'
import type { ClusterStatus } from '../sdk/api/admin-types.ts'
import { loseMetadata } from './metadata/lose-metadata.ts'
import type { Scenario } from './scenario.ts'
import { loseEverything } from './archive/summary.ts'
import { loseSite } from './site/summary.ts'
import type { Stage } from './stage.ts'
import type { Targets } from '../model/drills/live.ts'
import { loseStripeNodes } from './lose-stripe-nodes.ts'
import type { ScenarioSummary } from './types.ts'
import { killVolumeGateway } from './volume/summary.ts'
import { wrongDelete } from './wrong-delete.ts'

const corruptReplicas = 5
/** If reads have not found all corrupt replicas after this long, the drill runs a deep fsck. */
const readersMs = 10_000
/** The duration of a failure that the cluster does not repair. */
const lastMs = 5000

function pick<T>(from: readonly T[], seed: number, what: string): T {
  const picked = from[seed % Math.max(1, from.length)]
  if (picked === undefined) throw new StoreError('CONDITION_FAILED', `there is no ${what} in this cluster`)
  return picked
}

function storageOf({ nodes }: ClusterStatus): readonly ClusterStatus['nodes'][number][] {
  return nodes.filter(({ mode, disks }) => mode !== 'decommissioned' && disks.length > 0)
}

function oneStorage(status: ClusterStatus, seed: number): Targets {
  return { storage: [pick(storageOf(status), seed, 'storage node').id], meta: [] }
}

function leader({ meta }: ClusterStatus): string {
  const leading = meta.filter(({ role }) => role === 'leader').map(({ id }) => id)
  return pick(leading, 0, 'meta leader')
}

function oneZone(status: ClusterStatus, seed: number): Targets {
  const nodes = storageOf(status)
  const zones = [...new Set(nodes.map(({ zone }) => zone))].sort()
  if (zones.length < 2)
    throw new StoreError(
      'CONDITION_FAILED',
      'all storage nodes are in one zone: losing it would stop the whole cluster',
    )
  const zone = pick(zones, seed, 'zone')
  return { storage: nodes.filter((node) => node.zone === zone).map(({ id }) => id), meta: [] }
}

/** `preferred` is selected if it has storage nodes. */
function oneMachine(status: ClusterStatus, seed: number, preferred?: string): Targets {
  const nodes = storageOf(status)
  const machines = [...new Set(nodes.map(({ machine }) => machine))].sort()
  if (machines.includes(''))
    throw new StoreError('CONDITION_FAILED', 'the meta leader is too old to know machines: upgrade it')
  if (machines.length === 1) {
    const message =
      'all storage nodes are on one machine, and losing it would stop the whole cluster: omit --live and --compose to drill a temporary cluster'
    throw new StoreError('CONDITION_FAILED', message)
  }
  const machine = machines.find((one) => one === preferred) ?? pick(machines, seed, 'machine')
  return {
    storage: nodes.filter((node) => node.machine === machine).map(({ id }) => id),
    meta: status.meta.filter((node) => node.machine === machine).map(({ id }) => id),
  }
}

function leaderMachine(status: ClusterStatus, seed: number): Targets {
  return oneMachine(status, seed, status.meta.find(({ role }) => role === 'leader')?.machine)
}

/** The meta leader comes last, so that leadership moves only once. */
function allNodes(status: ClusterStatus): Targets {
  const last = leader(status)
  const others = status.meta.filter(({ id }) => id !== last).map(({ id }) => id)
  return { storage: storageOf(status).map(({ id }) => id), meta: [...others, last] }
}

/** To the cluster, the node appears permanently lost. */
function loseNode(action: 'kill' | 'pause' | 'cut'): Scenario['play'] {
  return async (stage, { storage }) => {
    await stage.act(action, storage)
    await stage.healed('node')
  }
}

async function loseZone(stage: Stage, { storage }: Targets): Promise<void> {
  const kind = storage.length > 1 ? 'zone' : 'node'
  await stage.act('kill', storage)
  await stage.noticed(kind)
  await stage.hold(lastMs)
  await stage.act('start', storage)
  await stage.healed(kind)
}

/** Takes nodes of one machine down until the cluster has declared them down, and brings them back. */
export async function loseForAWhile(stage: Stage, hit: Targets, action: 'kill' | 'pause'): Promise<void> {
  const { storage, meta, gateways = [] } = hit
  const ids = [...new Set([...storage, ...meta, ...gateways])]
  const { admin } = stage.store
  const nodes = storageOf(await admin.status({ signal: stage.signal }))
  const zone = nodes.find(({ id }) => storage.includes(id))?.zone
  const inZone = nodes.filter((node) => node.zone === zone)
  const kind = inZone.length > 1 && inZone.every(({ id }) => storage.includes(id)) ? 'zone' : 'node'
  await stage.act(action, ids)
  await stage.noticed(kind)
  // The replicas of a silent node count until it is declared down.
  await stage.until('the nodes of the machine are down', (status) =>
    status.nodes.every(({ id, health }) => health === 'down' || !storage.includes(id)),
  )
  await stage.hold(lastMs)
  // The final verification runs after the machine is back, so it would miss chunks that only this machine has.
  const { chunks } = await stage.until('a meta leader answers', () => true)
  if (chunks.lost > 0) stage.failures.push(`${chunks.lost} chunks had no replica on another machine`)
  else stage.step('every chunk is available without the machine')
  await stage.act(action === 'kill' ? 'start' : 'resume', ids)
  await stage.healed(kind)
  await stage.untilHealthy()
}

async function corrupt(stage: Stage, { storage: [node = ''] }: Targets): Promise<void> {
  const held = await stage.load.heldBy(node, corruptReplicas)
  const chunks = new Set(held.map(({ chunk }) => chunk))
  const pieces = held.map(({ piece }) => piece)
  const count = await stage.corrupt(node, pieces)
  if (count === 0) throw new StoreError('NOT_FOUND', `no replica of the drill was found on the disks of ${node}`)
  const found = stage.until('all bad replicas are found', ({ corruptions }) => {
    return corruptions.filter((one) => one.node === node && chunks.has(one.chunk)).length >= count
  })
  found.catch(() => undefined)
  const late = stage.hold(readersMs).then(() => 'late' as const)
  if ((await Promise.race([found, late])) === 'late') {
    stage.step('reads have not found all of them: running "fsck --deep" to read every replica')
    await stage.store.admin.fsck({ deep: true, signal: stage.signal })
  }
  await found
  await stage.until('all bad replicas are replaced', ({ corruptions }) => corruptions.every(({ repaired }) => repaired))
  await stage.healed('corruption')
}

async function fill(stage: Stage, { storage }: Targets): Promise<void> {
  await stage.act('fill', storage)
  await stage.until('the disks are known to be full', ({ nodes }) =>
    nodes.every(
      ({ id, disks }) => !storage.includes(id) || disks.every(({ freeForNewBytes }) => freeForNewBytes === 0),
    ),
  )
  await stage.hold(lastMs)
  stage.point('T3', null, 'no replica was lost: new chunks go to other disks')
}

async function slow(stage: Stage, { storage }: Targets): Promise<void> {
  await stage.act('slow', storage)
  await stage.until('the disks are known to be slow', ({ nodes }) =>
    nodes.every(({ id, disks }) => !storage.includes(id) || disks.every(({ state }) => state !== 'ok')),
  )
  await stage.hold(lastMs)
  stage.point('T3', null, 'no replica was lost: new chunks go to other disks')
}

async function restartAll(stage: Stage, { storage, meta }: Targets): Promise<void> {
  // On `holdfast server`, the nodes of a machine share an id and restart together.
  for (const node of [...storage.filter((id) => !meta.includes(id)), ...meta]) {
    await stage.act('stop', [node])
    await stage.act('start', [node])
    await stage.untilHealthy()
  }
  await stage.recordHealthy()
}

async function cutPower(stage: Stage, { storage, meta }: Targets): Promise<void> {
  const all = [...storage, ...meta]
  await stage.act('kill', all)
  await stage.act('start', all)
  await stage.healed('cluster')
  await stage.untilHealthy()
}

export const scenarios: readonly Scenario[] = [
  {
    name: 'kill-storage-node',
    title: 'Kill a storage node',
    about: 'SIGKILL of a storage node that stays down: clients continue, and its chunks are re-replicated and verified',
    needs: ['kill', 'start'],
    recorded: true,
    selectTargets: oneStorage,
    play: loseNode('kill'),
  },
  {
    name: 'kill-meta-leader',
    title: 'Kill the meta leader',
    about: 'SIGKILL of the meta leader: a new leader is elected, and all calls fail over to it',
    needs: ['kill', 'start'],
    recorded: true,
    selectTargets: (status) => ({ storage: [], meta: [leader(status)] }),
    play: async (stage, { meta }) => {
      await stage.act('kill', meta)
      await stage.healed('meta-leader')
    },
  },
  {
    name: 'kill-gateway',
    title: 'Kill an S3 gateway',
    about: 'SIGKILL of one of two S3 gateways: S3 clients fail over to the other, as behind a load balancer',
    needs: ['kill'],
    recorded: true,
    gateways: 2,
    selectTargets: ({ gateways }, seed) => ({ storage: [], meta: [], gateways: [pick(gateways, seed, 'gateway').id] }),
    play: async (stage, { gateways = [] }) => {
      await stage.act('kill', gateways)
      await stage.healed('gateway')
    },
  },
  {
    name: 'pause-node',
    title: 'Pause a storage node',
    about:
      'SIGSTOP of a storage node: its connections stay open but it does not respond; it is marked down and its chunks are re-replicated',
    needs: ['pause', 'resume'],
    recorded: true,
    selectTargets: oneStorage,
    play: loseNode('pause'),
  },
  {
    name: 'partition-node',
    title: 'Partition a storage node',
    about: 'all network traffic to and from a storage node is dropped while its process keeps running',
    needs: ['cut', 'heal'],
    recorded: true,
    selectTargets: oneStorage,
    play: loseNode('cut'),
  },
  {
    name: 'lose-machine',
    title: 'Lose a machine',
    about:
      'SIGKILL of all storage and meta nodes of a machine at once: clients use the other machines until it restarts',
    needs: ['kill', 'start'],
    recorded: true,
    shape: { meta: 3, storage: 9, zones: 1, machines: 3 },
    selectTargets: oneMachine,
    play: (stage, targets) => loseForAWhile(stage, targets, 'kill'),
  },
  {
    name: 'lose-machine-silently',
    title: 'Lose a machine silently',
    about:
      "SIGSTOP of all nodes of the meta leader's machine: as after a power failure, no connection closes and only timeouts show the loss",
    needs: ['pause', 'resume'],
    recorded: true,
    shape: { meta: 3, storage: 9, zones: 1, machines: 3 },
    selectTargets: leaderMachine,
    play: (stage, targets) => loseForAWhile(stage, targets, 'pause'),
  },
  {
    name: 'lose-zone',
    title: 'Lose a zone',
    about: 'SIGKILL of all storage nodes of a zone at once: clients use the other zones until the nodes restart',
    needs: ['kill', 'start'],
    recorded: true,
    selectTargets: oneZone,
    play: loseZone,
  },
  {
    name: 'corrupt-replicas',
    title: 'Corrupt replicas',
    about: `a flipped bit in ${corruptReplicas} replicas on one disk: reads never return corrupt data, and each replica is detected and replaced`,
    needs: ['corrupt'],
    recorded: true,
    selectTargets: oneStorage,
    play: corrupt,
  },
  {
    name: 'fill-disk',
    title: 'Fill a disk',
    about: 'the disks of a storage node run out of space: new chunks go to other nodes, and it keeps serving reads',
    needs: ['fill', 'empty'],
    recorded: false,
    selectTargets: oneStorage,
    play: fill,
  },
  {
    name: 'slow-disk',
    title: 'Slow a disk',
    about:
      'every read and write of a disk takes seconds: clients use other replicas, and the disk is flagged and gets no new chunks',
    needs: ['slow', 'quicken'],
    recorded: false,
    selectTargets: oneStorage,
    play: slow,
  },
  {
    name: 'rolling-restart',
    title: 'Restart every node, one by one',
    about: 'as in a rolling upgrade: each node restarts gracefully while all others are up, the meta leader last',
    needs: ['stop', 'start'],
    recorded: false,
    selectTargets: (status) => ({ ...allNodes(status), oneByOne: true }),
    play: restartAll,
  },
  {
    name: 'power-cut',
    title: 'Cut power to the whole cluster',
    about: 'SIGKILL of every process at the same moment, then a restart: every acknowledged write survives',
    needs: ['kill', 'start'],
    recorded: true,
    selectTargets: allNodes,
    play: cutPower,
  },
  wrongDelete,
  loseStripeNodes,
  loseMetadata,
]

/** Every drill that a user can name. */
export const allDrills: readonly ScenarioSummary[] = [
  ...scenarios.map(({ name, title, about, needs }) => ({ name, title, about, needs })),
  killVolumeGateway,
  loseSite,
  loseEverything,
]
