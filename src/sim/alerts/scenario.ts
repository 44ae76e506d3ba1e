/** A failure must cause one message within 90 s, and one more after its repair. Planned work must cause none. */

import type { Crypto } from '../../ports/security/crypto.ts'
import type { SimOptions, SimResult } from '../cluster/outcome.ts'
import type { SimServer } from '../recovery/server.ts'
import { type AlertScript, AlertSite } from './site.ts'

const promisedMs = 90_000
const minuteMs = 60_000

/** Resolves to the heartbeats after the message. */
async function expectOneAlert(site: AlertSite, title: string, repair?: () => Promise<void>): Promise<number> {
  const { text } = await site.expectMessage(new RegExp(`(warning|critical): ${title}`), promisedMs)
  if (!text.includes('What to do: ')) throw new Error(`the message has no advice: ${text}`)
  const heartbeats = await site.expectSilence(site.random.pick([1, 1, 1, 12]) * minuteMs)
  await repair?.()
  await site.startAll()
  await site.expectSilence(4 * minuteMs)
  await site.expectMessage(/resolved: /, 3 * minuteMs)
  return heartbeats
}

async function membersOf(site: AlertSite): Promise<SimServer[]> {
  const { meta } = await site.withStore(({ admin }) => admin.status())
  return site.random.shuffle(site.servers.filter((server) => meta.some(({ address }) => address === server.address)))
}

const deadDisk: AlertScript = async (site) => {
  const server = site.random.pick(site.servers)
  const { device } = site.random.pick(server.disks).directory
  site.tell(`a disk of ${server.name} dies`)
  device.failWrites = true
  await expectOneAlert(site, `DISK_FAILED on ${server.name}`, async () => {
    device.heal()
    await server.end('stop')
  })
}

const deadMachine: AlertScript = async (site) => {
  const [dead, blocked] = site.random.shuffle(site.servers) as [SimServer, SimServer]
  if (site.random.chance(0.5)) site.receiver.blocked.add(blocked.name)
  site.tell(`${dead.name} dies, and ${site.receiver.blocked.size} machines cannot send`)
  await (site.random.chance(0.5) ? dead.end('power cut') : dead.killSupervisor())
  await expectOneAlert(site, `MACHINE_DOWN on ${dead.name}`)
}

const lostQuorum: AlertScript = async (site) => {
  site.tell('two members end')
  for (const server of (await membersOf(site)).slice(1)) await server.end(site.random.pick(['stop', 'power cut']))
  if ((await expectOneAlert(site, 'NO_QUORUM')) > 0) throw new Error('the heartbeat went on without a quorum')
}

const rollingRestart: AlertScript = async (site) => {
  site.tell('a rolling restart')
  for (const server of site.random.shuffle(site.servers)) {
    await server.end('stop')
    await site.expectSilence(site.random.pick([0, 0, 3 * minuteMs]))
    await site.startAll()
    await site.expectSilence(5000)
  }
  const heartbeats = await site.expectSilence(2 * minuteMs)
  if (heartbeats < 3 || heartbeats > 5) throw new Error(`${heartbeats} heartbeats arrived, and 4 were due`)
}

const wholeRestart: AlertScript = async (site) => {
  site.tell('a restart of all machines')
  await Promise.all(site.servers.map((server) => server.end('stop')))
  for (const server of site.random.shuffle(site.servers)) {
    server.start()
    await site.expectSilence(site.random.pick([0, 100_000]))
  }
  await site.expectSilence(2 * minuteMs)
}

/** Pairs of a number of machines and a script. Consecutive seeds cover them all. */
const incidents: readonly (readonly [number, AlertScript])[] = [
  [1, rollingRestart],
  [3, deadMachine],
  [3, deadDisk],
  [5, lostQuorum],
  [3, rollingRestart],
  [3, wholeRestart],
  [1, deadDisk],
  [3, lostQuorum],
  [4, deadMachine],
]

export function simulateAlerts(options: SimOptions, crypto: Crypto): Promise<SimResult> {
  const [machines, script] = incidents[options.seed % incidents.length] as (typeof incidents)[number]
  return new AlertSite(options, crypto, machines, script).run()
}
