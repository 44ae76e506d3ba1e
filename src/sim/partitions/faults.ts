/** The silent faults and partial cuts, with what each may cost (docs/design/failover.md). */

import type { MetaHost } from '../cluster/meta-host.ts'
import type { RealStorageHost } from '../cluster/storage-host.ts'
import type { SimProcess } from '../world/clock.ts'
import type { SimNet } from '../world/net.ts'

export interface Machine {
  readonly meta: MetaHost
  readonly storage: RealStorageHost
  readonly client: SimProcess
}

interface Target {
  readonly net: SimNet
  readonly leader: Machine
  /** The other machines, in random order. */
  readonly others: readonly [Machine, ...Machine[]]
}

export interface PartitionFault {
  /** Returns the machines whose clients need not be served meanwhile. */
  readonly strike: (target: Target) => readonly Machine[]
  /** The longest time that a put and a get of any other client may take together. */
  readonly stallMs: number
  /** The exact number of leader changes, including those after healing. */
  readonly changes: number
  /** A storage node may be declared down. */
  readonly losesNode?: true
}

export const processesOf = ({ meta, storage, client }: Machine): SimProcess[] => [meta.host, storage.host, client]

/** Drops the packets of all connections to the chosen servers, between `machine` and the others. */
function cutPorts(
  { net, leader, others }: Target,
  machine: Machine,
  servers: (one: Machine) => SimProcess[],
): Machine[] {
  const drop = (from: Machine, to: Machine): void => {
    for (const client of processesOf(from)) for (const server of servers(to)) net.drop(client, server)
  }
  for (const other of [leader, ...others].filter((one) => one !== machine)) {
    drop(machine, other)
    drop(other, machine)
  }
  return [machine]
}

function cutFromMeta(net: SimNet, callers: readonly SimProcess[], machines: readonly Machine[]): Machine[] {
  for (const caller of callers) for (const { meta } of machines) net.drop(caller, meta.host)
  return []
}

const storageOf = ({ storage }: Machine): SimProcess => storage.host
const clientOf = ({ client }: Machine): SimProcess => client
/** Allows for a split vote. */
const failoverMs = 1500
export const handoverMs = 5000

export const partitionFaults: Readonly<Record<string, PartitionFault>> = {
  'silent-leader': {
    strike: (target) => cutPorts(target, target.leader, processesOf),
    stallMs: failoverMs,
    changes: 1,
    losesNode: true,
  },
  'silent-follower': {
    strike: (target) => cutPorts(target, target.others[0], processesOf),
    stallMs: failoverMs,
    changes: 0,
    losesNode: true,
  },
  'frozen-leader': {
    strike: ({ leader }) => {
      for (const host of processesOf(leader)) host.paused = true
      return [leader]
    },
    stallMs: failoverMs,
    changes: 1,
    losesNode: true,
  },
  'storage-ports': {
    strike: (target) => cutPorts(target, target.leader, (one) => [storageOf(one)]),
    stallMs: failoverMs,
    changes: 1,
  },
  'heartbeats-to-leader': {
    strike: ({ net, leader, others }) => cutFromMeta(net, others.map(storageOf), [leader]),
    stallMs: handoverMs,
    changes: 1,
  },
  'clients-to-leader': {
    strike: ({ net, leader, others }) => cutFromMeta(net, others.map(clientOf), [leader]),
    stallMs: handoverMs,
    changes: 1,
  },
  'one-client-to-leader': {
    strike: ({ net, leader, others: [one] }) => [one, ...cutFromMeta(net, [one.client], [leader])],
    stallMs: failoverMs,
    changes: 0,
  },
  // Every member misses one storage node, so none is better off.
  'one-node-each': {
    strike: ({ net, leader, others }) =>
      [leader, ...others].flatMap((one) => cutFromMeta(net, [storageOf(one)], [one])),
    stallMs: failoverMs,
    changes: 0,
    losesNode: true,
  },
  'full-leader': {
    strike: ({ leader }) => {
      leader.meta.device.fill(16 * 1024 * 1024)
      return []
    },
    stallMs: handoverMs,
    changes: 1,
  },
  'stalled-leader': {
    strike: ({ leader }) => {
      leader.meta.device.stall(handoverMs + 1000)
      return []
    },
    stallMs: handoverMs,
    changes: 1,
  },
}
