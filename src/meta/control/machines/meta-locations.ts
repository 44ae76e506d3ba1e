/** The machines and zones of the meta nodes, named like those of the storage nodes. */

import type { Voter } from '../../../core/machines/quorum.ts'
import { resolveMachines } from '../../../core/machines/resolve.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { PeerStatus } from '../../common/types.ts'
import type { Topology } from '../nodes/topology.ts'
import { advertisedHost, machinesByHost } from './node-machines.ts'

export interface MetaLocation extends Voter {
  readonly id: NodeId
  readonly votes: boolean
}

export function locateMetaNodes(topology: Topology, peers: readonly PeerStatus[]): MetaLocation[] {
  const storage = [...topology.nodes.values()].filter(({ record }) => record.mode !== 'decommissioned')
  // A meta node may have the id of a storage node.
  const meta = peers.map((peer) => ({ peer, id: `meta ${peer.id}`, addresses: peer.addresses }))
  const machines = resolveMachines([
    ...storage.map(({ id }) => topology.nodeMachines.factsOf(id)),
    ...meta.map(({ id, peer }) => ({ id, report: peer.machine, previous: undefined, isRunning: peer.reachable })),
  ])
  const atHost = machinesByHost(
    [...storage.map(({ id, record: { addresses } }) => ({ id, addresses })), ...meta],
    machines,
  )
  const declared = new Set(peers.flatMap(({ machine }) => (machine?.declared === true ? machine.name : [])))
  return meta.map(({ id, peer }) => {
    const host = advertisedHost(peer.addresses)
    const resolved = machines.get(id) ?? atHost.get(host) ?? `host:${host}`
    const beside = storage.filter((node) => (machines.get(node.id) ?? node.machine) === resolved)
    // Placement has named the machine without the meta nodes' reports.
    const machine = declared.has(resolved) ? resolved : (beside[0]?.machine ?? resolved)
    const zones = [...new Set(beside.map(({ record }) => record.zone))]
    const zone = peer.zone ?? (zones.length === 1 ? zones[0] : undefined)
    return {
      id: peer.id,
      votes: peer.role !== 'learner',
      reachable: peer.reachable,
      logFault: peer.logFault,
      machine,
      zone,
    }
  })
}

/**
 * The full member on whose kernel a witness runs, whatever names the two were given. They then fail together and share a clock.
 * Undefined if the operator has put several full members on that kernel, and so treats it as several machines.
 */
export function hostOfWitness(peers: readonly PeerStatus[], id: NodeId): PeerStatus | undefined {
  const boot = peers.find((peer) => peer.id === id && peer.role === 'witness')?.machine?.boot ?? ''
  const hosts = peers.filter(({ role, machine }) => role !== 'witness' && boot !== '' && machine?.boot === boot)
  return hosts.length === 1 ? hosts[0] : undefined
}
