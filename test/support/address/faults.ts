/** What can happen to the machine that has the floating address and the meta leader. */

import { setTimeout as pause } from 'node:timers/promises'
import type { LoadResult } from '../endpoint/load.ts'
import { until } from '../processes.ts'
import type { AddressSite, Server } from './site.ts'

interface Fault {
  /** No request may fail, even without retries. */
  readonly isPlanned?: boolean
  begin(holder: Server, site: AddressSite): unknown
  end?(holder: Server, site: AddressSite): unknown
}

async function killAndStart(server: Server): Promise<void> {
  server.program.signal('SIGKILL')
  await server.program.ended
  await server.start()
}

export const addressFaults: Readonly<Record<string, Fault>> = {
  stop: { isPlanned: true, begin: (holder) => holder.stop(), end: (holder) => holder.start() },
  maintenance: {
    isPlanned: true,
    begin: (holder) => holder.cli(`machine maintain ${holder.machine.name}`),
    end: (holder) => holder.cli(`machine activate ${holder.machine.name}`),
  },
  'silent-machine': {
    // The worst case: the kernel still acknowledges the last requests, so their clients have nothing to send again.
    begin: async (holder, { network }) => {
      // A silent machine accepts no new connection. The kernel would do so for the stopped server, which cannot report it.
      const chain = 'chain input { type filter hook input priority 0; tcp dport 7480 tcp flags syn drop; }'
      await holder.machine.run(`nft 'table inet silent { ${chain}; }'`)
      await pause(150)
      holder.program.signal('SIGSTOP')
      await pause(150)
      await network.plug(holder.machine, 'out')
    },
    end: async (holder, site) => {
      await until('it has given up the address', async () => !(await site.holders()).includes(holder))
      await holder.machine.run('nft delete table inet silent')
      await site.network.plug(holder.machine, 'in')
      await killAndStart(holder)
    },
  },
  unplug: {
    begin: ({ machine }, { network }) => network.plug(machine, 'out'),
    end: ({ machine }, { network }) => network.plug(machine, 'in'),
  },
  'hang-server': { begin: ({ program }) => program.signal('SIGSTOP'), end: killAndStart },
  'kill-server': { begin: ({ program }) => program.signal('SIGKILL'), end: killAndStart },
  'hang-gateway': {
    begin: (holder) => holder.signalGateway('SIGSTOP'),
    end: (holder) => holder.signalGateway('SIGKILL'),
  },
  'kill-gateway': { begin: (holder) => holder.signalGateway('SIGKILL') },
  'kill-keepalived': { begin: ({ machine }) => machine.run('kill -9 $(cat /run/holdfast-address/*.pid)') },
  'kill-unit': { begin: ({ unit }) => unit!.signal('SIGKILL'), end: (_holder, site) => site.startUnits() },
}

/** `calmMs` passes under load before the fault. Rejects unless the address moves. */
export async function runFault(site: AddressSite, name: string, calmMs = 0): Promise<LoadResult> {
  const fault = addressFaults[name]!
  const holder = await site.untilSettled()
  await site.lead(holder)
  const result = await site.underLoad(fault.isPlanned !== true, async () => {
    await pause(calmMs)
    if (!(await site.holders()).includes(holder)) throw new Error('the address has moved without a fault')
    await fault.begin(holder, site)
    await until('the address moves', async () => (await site.holders()).some((one) => one !== holder), 40_000)
  })
  await fault.end?.(holder, site)
  return result
}
