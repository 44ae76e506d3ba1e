/** Alerts of simulated servers. `npm run sim -- --alerts` covers dead disks, dead machines, lost quorums and restarts. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { takeOverWith } from '../../../src/replication/takeover/take-over.ts'
import { alertUrl } from '../../../src/sim/alerts/receiver.ts'
import { type AlertScript, AlertSite } from '../../../src/sim/alerts/site.ts'
import type { SimServer } from '../../../src/sim/recovery/server.ts'
import { SimDirectory } from '../../../src/sim/world/directories.ts'
import { enrollmentMethods } from '../../../src/wire/methods.ts'
import { bystander } from '../../../src/sim/cluster/run.ts'
import { turns } from '../../../tools/turns.ts'

const minute = 60_000

async function run(machines: number, script: AlertScript): Promise<void> {
  await new AlertSite({ turns, seed: 1, chaosMs: 0, healMs: 0 }, nodeCrypto, machines, script).run()
}

function findings(site: AlertSite): Promise<string> {
  return site.withStore(async ({ admin }) => {
    const { codes, notices } = await admin.status()
    return JSON.stringify([codes, notices])
  })
}

async function restore(site: AlertSite, server: SimServer, lost: readonly string[]): Promise<void> {
  await server.end('stop')
  for (const name of lost) server.data.at(name).copyFrom(new SimDirectory('/empty'))
  server.start({ start: 'restore' })
  await server.untilEnded()
  expect(server.failure).to.equal(undefined)
  await site.startAll()
}

describe('alerts of a cluster', () => {
  it('are none in an idle hour, while the heartbeat goes on', () =>
    run(1, async (site) => void expect(await site.expectSilence(60 * minute)).to.be.within(118, 122)))

  it('report a stopped machine that does not return', () =>
    run(3, async (site) => {
      await site.servers[0]!.end('stop')
      await site.expectSilence(9 * minute)
      await site.expectMessage(/MACHINE_DOWN on a/, 2 * minute)
    }))

  it('report a killed server whose children stop cleanly, once', () =>
    run(3, async (site) => {
      await site.servers[1]!.killSupervisor()
      await site.expectMessage(/critical: MACHINE_DOWN on b$/, 80_000)
      await site.expectSilence(6 * minute)
    }))

  it('leave out a machine in maintenance until that ends, but no other', () =>
    run(3, async (site) => {
      await site.withStore(({ admin }) => admin.machines.maintain('b', { forMs: 4 * minute }))
      await site.servers[1]!.end('power cut')
      await site.expectSilence(90_000)
      site.servers[2]!.disks[0]!.directory.device.failWrites = true
      expect((await site.expectMessage(/DISK_FAILED on c/, 90_000)).text).not.to.include('MACHINE_DOWN')
      await site.expectMessage(/MACHINE_DOWN on b/, 3 * minute)
    }))

  it('wait for the end of a mute, and are not repeated after a restart', () =>
    run(3, async (site) => {
      await site.withStore(({ admin }) => admin.alerts.mute('MACHINE_DOWN', 2 * minute))
      await site.servers[2]!.end('kill')
      await site.expectSilence(2 * minute)
      await site.expectMessage(/MACHINE_DOWN on c/, minute)
      await site.expectSilence(15_000)
      for (const server of site.servers.slice(0, 2)) await server.end('kill')
      for (const server of site.servers.slice(0, 2)) server.start()
      expect(await site.expectSilence(2 * minute), 'heartbeats').to.be.at.most(1)
    }))

  it('show a failing target, stop the heartbeat, and tell later what was missed', () =>
    run(3, async (site) => {
      for (const { name } of site.servers) site.receiver.blocked.add(name)
      await site.servers[2]!.end('kill')
      await site.sleep(2 * minute)
      await site.startAll()
      expect(await site.expectSilence(6 * minute), 'heartbeats').to.equal(0)
      expect(await findings(site))
        .to.match(/ALERT_FAILING.*no answer within 15 s/)
        .and.not.include('alerts.example')
      site.receiver.blocked.clear()
      await site.expectMessage(/resolved: MACHINE_DOWN on c/, 6 * minute)
      expect(await site.expectSilence(minute), 'heartbeats').to.be.above(0)
      expect(await findings(site)).not.to.include('ALERT_FAILING')
    }))

  it('arrive, at most once from each machine, when no data directory can be written', () =>
    run(3, async (site) => {
      for (const { data } of site.servers) data.at('security').device.fill(0)
      await site.expectMessage(/critical: /, 90_000)
      await site.sleep(3 * minute)
      expect(site.receiver.messages.slice(1)).to.have.length.within(1, 3)
    }))

  it('say once an hour that a server refuses to start, and go on after its restore', () =>
    run(1, async (site) => {
      const server = site.servers[0]!
      await server.end('kill')
      server.data.at('meta').copyFrom(new SimDirectory('/empty'))
      for (let starts = 0; starts < 70; starts++) {
        server.start()
        await site.sleep(minute)
      }
      for (let i = 0; i < 2; i++)
        expect((await site.expectMessage(/SERVER_FAILED on a/, 0)).text).to.include('--restore')
      await site.expectSilence(0)
      await restore(site, server, [])
      await site.expectMessage(/DELETES_HELD/, 90_000)
      expect(await findings(site)).not.to.include('ALERTS_MISSING')
      await site.expectMessage(/resolved: SERVER_FAILED/, 6 * minute)
    }))

  it('are suspended in a copy that was restored on another machine', () =>
    run(1, async (site) => {
      await restore(site, site.servers[0]!, ['meta', 'security'])
      expect(await site.expectSilence(2 * minute), 'heartbeats').to.equal(0)
      expect(await findings(site)).to.include('holdfast alert resume')
      await site.withStore(({ admin }) => admin.alerts.resume())
      await site.expectMessage(/DELETES_HELD/, 90_000)
    }))

  it('tell the last target of its removal, once, and not of new settings with the same URL', () =>
    run(3, async (site) => {
      await site.withStore(({ admin }) => admin.alerts.add('ops', { url: alertUrl }, { replace: true }))
      await site.expectMessage(/test of alert target ops/, 0)
      await site.withStore(({ admin }) => admin.alerts.remove('pulse'))
      await site.expectSilence(minute)
      for (const name of ['a', 'b']) site.receiver.blocked.add(name)
      await site.withStore(({ admin }) => admin.alerts.remove('ops'))
      expect((await site.expectMessage(/alert target ops was removed/, 2 * minute)).status).to.equal('removed')
      site.receiver.blocked.clear()
      await site.expectSilence(6 * minute)
    }))

  it("do not tell the original's target of its removal from a copy", () =>
    run(1, async (site) => {
      await restore(site, site.servers[0]!, ['meta', 'security'])
      await site.withStore(({ admin }) => admin.alerts.remove('ops'))
      await site.expectSilence(minute)
    }))

  it('lead the status after the loss of the data directory, until the takeover resumes them', () =>
    run(1, async (site) => {
      const job = { kind: 'archive', bucket: '', target: 'there', spec: '{}', state: '{}', flows: [] } as const
      await site.withStore(({ admin }) => admin.jobs.create({ ...job, name: 'main' }))
      await site.sleep(5000)
      await restore(site, site.servers[0]!, ['meta', 'security'])
      const env = {
        ...site.env(bystander('cli')),
        crypto: nodeCrypto,
        openHttp: () => expect.fail('no request is expected'),
      }
      await site.withStore(async (store) => {
        expect((await store.admin.status()).summary).to.match(
          /^degraded: .* without its alerts, archive: .*holdfast takeover/,
        )
        const { steps } = await takeOverWith(store, env)
        expect(
          steps.map(({ state, subject }) => `${state} ${subject}`),
          JSON.stringify(steps),
        ).to.eql(['done alerts', 'done archive', 'done deletes'])
        expect((await store.admin.jobs.list()).jobs[0]?.paused).to.equal(false)
      })
      expect(await findings(site)).not.to.match(/TAKEOVER_PENDING|DELETES_HELD|ALERTS_MISSING/)
      expect(await site.expectSilence(2 * minute), 'heartbeats').to.be.above(0)
    }))

  it('are not shown to a caller without the key of a server', () =>
    run(1, async (site) => {
      const request = { publicKey: utf8('stranger'), body: '{"records":[],"wantsObservation":true}' }
      const call = site.net
        .client(bystander('stranger'))
        .call(site.servers[0]!.address, enrollmentMethods.syncAlerts, request, { timeoutMs: 1000 })
      expect(await call.catch((error: unknown) => error)).to.include({ code: 'UNAUTHENTICATED' })
    }))
})
