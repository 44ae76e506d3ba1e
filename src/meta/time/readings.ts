/** Collects the wall clocks that a meta node knows from Raft frames and, on the leader, from heartbeats. */

import type { Reading } from '../../core/time/agreement.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Leadership } from '../control/leadership.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import { type MachineFacts, resolveMachines } from '../../core/machines/resolve.ts'
import { unnamedMachine } from '../../model/disks/machine.ts'
import { hostOfWitness } from '../control/machines/meta-locations.ts'

/** The clock of a storage node that is silent for longer may have been set since. */
const heardMaxMs = 5000

/** `clock` is this machine's own. Its reading comes first. */
export function readClocks(clock: Clock, replicator: RaftReplicator, leader: Leadership | undefined): Reading[] {
  const raft = replicator.status()
  const reportOf = (node: string): MachineFacts['report'] =>
    (hostOfWitness(raft.peers, node) ?? raft.peers.find(({ id }) => id === node))?.machine
  const heard: (Omit<Reading, 'machine'> & { readonly facts: MachineFacts })[] = []
  for (const node of new Set([raft.id, ...raft.peers.map(({ id }) => id)])) {
    const timeMs = node === raft.id ? clock.wallMs() : replicator.wallMsOf(node)
    // A member of an older release names no machine, and may share this node's clock.
    const report = reportOf(node) ?? reportOf(raft.id)
    // A meta node may have the id of a storage node.
    const facts = { id: `meta ${node}`, report, previous: undefined, isRunning: true }
    if (timeMs !== undefined) heard.push({ role: 'meta', node, timeMs, facts })
  }
  for (const { node, security: told } of leader?.sessions.all() ?? []) {
    const facts = leader?.topology.nodeMachines.factsOf(node)
    if (facts === undefined || told === undefined || told.wallMs === 0) continue
    const ageMs = clock.monotonicMs() - told.heardMs
    if (ageMs <= heardMaxMs) heard.push({ role: 'storage', node, timeMs: told.wallMs + ageMs, facts })
  }
  const machines = resolveMachines(heard.map(({ facts }) => facts))
  return heard.map(({ facts, ...reading }) => ({
    ...reading,
    machine: machines.get(facts.id) ?? unnamedMachine(facts.id),
  }))
}
