/** Hosts and networks that are slow but work (docs/design/failover.md#slow-hosts). */

import type { SimProcess } from '../world/clock.ts'
import type { SimNet } from '../world/net.ts'
import { type Machine, processesOf } from './faults.ts'

/** A starved process runs for this share of the time. */
const cpuShare = 0.07
const periodMs = 1000

/** Returns a function that ends the slowness. `machines` has the leader first, if there is one. */
export type Slowness = (net: SimNet, machines: readonly Machine[]) => () => void

function starve({ world, random }: SimNet, hosts: readonly SimProcess[]): () => void {
  let isOver = false
  const pause = (host: SimProcess): void => {
    if (isOver) return
    const cycleMs = random.between(0.5 * periodMs, 1.5 * periodMs)
    host.paused = true
    world.after((1 - cpuShare) * cycleMs, 'a starved process runs', undefined, () => world.resume(host))
    world.after(cycleMs, 'a starved process waits', undefined, () => pause(host))
  }
  for (const host of hosts) pause(host)
  return () => {
    isOver = true
  }
}

function delay(net: SimNet, delayMinMs: number): () => void {
  const before = net.faults
  net.faults = { ...before, delayMinMs }
  return () => {
    net.faults = before
  }
}

export const slowHosts: Readonly<Record<string, Slowness>> = {
  'starved-machines': (net, machines) => starve(net, machines.flatMap(processesOf)),
  // The quiet processes of these two can learn of the delay only from their peers.
  'starved-servers': (net, machines) =>
    starve(
      net,
      machines.flatMap(({ meta, storage }) => [meta.host, storage.host]),
    ),
  'starved-followers': (net, machines) => starve(net, machines.slice(1).flatMap(processesOf)),
  'delay-50': (net) => delay(net, 50),
  'delay-300': (net) => delay(net, 300),
}
