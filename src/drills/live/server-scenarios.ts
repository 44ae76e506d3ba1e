/**
 * The scenarios as they run on a live cluster of `holdfast server`. Each ends its fault within seconds of its detection.
 * Waiting for repair would copy all data of a node, and three machines may have no place for it.
 */

import type { Targets } from '../../model/drills/live.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { Scenario } from '../scenario.ts'
import { loseForAWhile, scenarios } from '../scenarios.ts'
import { withVolume } from './volume-user.ts'

type Change = (usual: Scenario) => Partial<Scenario>

function withGateways({ nodes, gateways }: ClusterStatus, hit: Targets): Targets {
  const { machine } = nodes.find(({ id }) => hit.storage.includes(id)) ?? {}
  return { ...hit, gateways: gateways.filter((one) => one.machine === machine).map(({ id }) => id) }
}

const wholeMachine: Change = ({ selectTargets, about, play }) => ({
  about: `${about}; its S3 gateway fails too, and a volume is in use`,
  play: withVolume(play),
  selectTargets: (status, seed) => withGateways(status, selectTargets(status, seed)),
})

const thenRestore: Change = ({ play }) => ({
  play: async (stage, hit, seed) => {
    await play(stage, hit, seed)
    await stage.restore()
    await stage.untilHealthy()
  },
})

const changes: Readonly<Record<string, Change>> = {
  'kill-storage-node': () => ({
    about: 'SIGKILL of a storage node: clients continue, and the node catches up after its restart',
    play: (stage, hit) => loseForAWhile(stage, hit, 'kill'),
  }),
  'pause-node': () => ({
    about: 'SIGSTOP of a storage node: it is marked down, clients continue, and it catches up when it resumes',
    play: (stage, hit) => loseForAWhile(stage, hit, 'pause'),
  }),
  'kill-meta-leader': thenRestore,
  'kill-gateway': (usual) => ({
    ...thenRestore(usual),
    about: 'SIGKILL of an S3 gateway: the load fails over to the others, as behind a load balancer',
  }),
  'lose-machine': wholeMachine,
  'lose-machine-silently': wholeMachine,
  'lose-zone': () => ({}),
  'rolling-restart': () => ({}),
  'wrong-delete': () => ({}),
}

export const serverScenarios: readonly Scenario[] = scenarios.flatMap((usual) => {
  const change = changes[usual.name]
  return change === undefined ? [] : { ...usual, ...change(usual) }
})
