/** The failures of an endpoint. Each waits until the clients are served in spite of it, and then undoes it. */

import { until } from '../processes.ts'
import type { Balancer } from './balancer.ts'
import { Load, type LoadResult } from './load.ts'
import type { Gateway, Site } from './site.ts'

export type Fault = (site: Site, load: Load) => Promise<void>

const waitMs = 60_000

export async function killAndRestart(gateway: Gateway, meanwhile: () => Promise<unknown>): Promise<void> {
  gateway.program.signal('SIGKILL')
  await gateway.program.ended
  await meanwhile()
  await gateway.start()
}

/** `whileClosed` runs when the gateway has closed its S3 port. */
export async function restart(gateway: Gateway, whileClosed?: () => Promise<void>): Promise<void> {
  gateway.program.signal('SIGTERM')
  await until('the gateway closes its port', async () => !(await gateway.isListening()), waitMs)
  await whileClosed?.()
  const code = await gateway.program.ended
  if (code !== 0) throw new Error(`the gateway ${gateway.address} ended with ${code}`)
  await gateway.start()
  await gateway.serves()
}

/** Also checks that the address stays where it is when the failed balancer has returned. */
async function failOver(
  site: Site,
  load: Load,
  fail: (active: Balancer) => Promise<void> | void,
  mend: (failed: Balancer) => Promise<void> | void,
): Promise<void> {
  const { active, standby } = await site.pair()
  await fail(active)
  await until('the standby has the address', () => standby.hasAddress(), waitMs)
  await load.steady()
  await mend(active)
  await site.pair()
  // An election takes less than a second.
  const endMs = performance.now() + 1000
  while (performance.now() < endMs) await load.steady()
  if ((await site.pair()).active !== standby) throw new Error('the address went back to the balancer that had failed')
}

export const faults = {
  'kill-gateway': (site, load) => killAndRestart(site.gateways[0]!, () => load.steady()),

  'hang-gateway': async (site, load) => {
    const { program } = site.gateways[1]!
    program.signal('SIGSTOP')
    await load.steady().finally(() => program.signal('SIGCONT'))
  },

  'lose-gateway-machine': async (site, load) => {
    const gateway = site.gateways[2]!
    await gateway.setAddress('del')
    await killAndRestart(gateway, async () => {
      await load.steady()
      await gateway.setAddress('add')
    })
  },

  'restart-gateways': async (site) => {
    for (const gateway of site.gateways) await restart(gateway)
  },

  'kill-balancer': (site, load) =>
    failOver(
      site,
      load,
      ({ proxy }) => proxy.signal('SIGKILL'),
      (failed) => failed.restartProxy(),
    ),

  'hang-balancer': (site, load) =>
    failOver(
      site,
      load,
      ({ proxy }) => proxy.signal('SIGSTOP'),
      ({ proxy }) => proxy.signal('SIGCONT'),
    ),

  'lose-balancer-machine': (site, load) =>
    failOver(
      site,
      load,
      ({ machine }) => site.network.powerOff(machine),
      (failed) => site.startBalancer(site.balancers.indexOf(failed)),
    ),

  'split-balancers': async (site, load) => {
    const { active, standby } = await site.pair()
    const machines = [active.machine, standby.machine]
    await site.network.isolate(machines, 'on')
    await until('both have the address', async () => (await standby.hasAddress()) && active.hasAddress(), waitMs)
    await load.steady()
    await site.network.isolate(machines, 'off')
    await site.pair()
  },
} as const satisfies Record<string, Fault>

/** Runs a fault under load. Before and after it, every client is served and every gateway gets requests. */
export async function underLoad(site: Site, fault: Fault, timeoutMs: number): Promise<LoadResult> {
  const load = new Load(site, timeoutMs)
  const whole = (): Promise<unknown> => Promise.all([load.steady(), ...site.gateways.map((one) => one.serves())])
  try {
    await whole()
    await fault(site, load)
    await whole()
  } finally {
    await load.stop()
  }
  return load.verify()
}
