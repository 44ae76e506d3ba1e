/** The network faults of a rack. */

import { type Block, gatewayAddress, nodesAddress, ports, servers } from './rack.ts'

export interface Cut {
  readonly blocks: readonly Block[]
  /** The server whose gateway must leave the balancer. All other gateways must stay. */
  readonly victim?: number
  /** True if no gateway can write during the cut. */
  readonly stopsWrites?: boolean
}

const allNodes = servers.map(nodesAddress)
const allGateways = servers.map(gatewayAddress)
const next = (server: number): number => (server + 1) % servers.length
const othersOf = (server: number): number[] => servers.filter((one) => one !== server)
const addressesOf = (server: number): string[] => [nodesAddress(server), gatewayAddress(server)]

function silence(victim: number, addresses: readonly string[]): Cut {
  const between = addressesOf(victim)
  return { victim, blocks: [{ between, and: addresses.filter((one) => !between.includes(one)) }] }
}

function cutGateway(victim: number, and: readonly string[], port: number): Cut {
  return { victim, blocks: [{ between: [gatewayAddress(victim)], and, port }] }
}

function cutServer(server: number): Block {
  return { between: addressesOf(server), and: othersOf(server).flatMap(addressesOf) }
}

/** Each gets the server of the meta leader, and all addresses of the rack. */
export const cuts = {
  'silent-leader': silence,
  'silent-follower': (leader, addresses) => silence(next(leader), addresses),
  /** The balancer and the clients still reach the leader's server. */
  'isolated-leader': (leader) => ({ victim: leader, blocks: [cutServer(leader)] }),
  'leader-storage-ports': (leader) => ({ victim: leader, blocks: [{ ...cutServer(leader), port: ports.storage }] }),
  /** The leader's server receives from the others, but cannot send to them. */
  'mute-leader': (leader) => ({ victim: leader, blocks: [{ ...cutServer(leader), only: 'outgoing' }] }),
  'deaf-leader': (leader) => ({
    victim: leader,
    blocks: [{ between: cutServer(leader).and, and: addressesOf(leader), only: 'outgoing' }],
  }),
  /** The other servers' storage nodes cannot call the leader. */
  'leader-no-heartbeats': (leader) => ({
    blocks: [
      {
        between: othersOf(leader).map(nodesAddress),
        and: [nodesAddress(leader)],
        port: ports.meta,
        only: 'from-storage',
      },
    ],
  }),
  'leader-no-gateways': (leader) => ({
    blocks: [{ between: allGateways, and: [nodesAddress(leader)], port: ports.meta }],
  }),
  'gateway-no-leader': (leader) => cutGateway(next(leader), [nodesAddress(leader)], ports.meta),
  'gateway-no-meta': (leader) => cutGateway(next(leader), allNodes, ports.meta),
  'gateway-no-storage': (leader) => cutGateway(next(leader), allNodes, ports.storage),
  'gateway-one-storage': (leader) => cutGateway(leader, othersOf(leader).map(nodesAddress), ports.storage),
  'all-gateways-one-storage': (leader) => ({
    stopsWrites: true,
    blocks: [{ between: allGateways, and: othersOf(leader).map(nodesAddress), port: ports.storage }],
  }),
  /** Only the meta leader goes silent. */
  election: (leader, addresses) => ({
    blocks: [{ between: [nodesAddress(leader)], and: addresses, port: ports.meta }],
  }),
} as const satisfies Record<string, (leader: number, addresses: readonly string[]) => Cut>

export type CutName = keyof typeof cuts
