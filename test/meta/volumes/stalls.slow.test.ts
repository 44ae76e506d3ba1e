/** The finding and the alert about a stalled volume, from simulated servers. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { OpenVolumeOptions } from '../../../src/sdk/api/volume-types.ts'
import { beginSession } from '../../../src/sdk/volumes/sessions/begin.ts'
import { AlertSite } from '../../../src/sim/alerts/site.ts'
import { Servers } from '../../../src/sim/claims/servers.ts'
import { SimSpoolFolder } from '../../../src/sim/clients/spool-folder.ts'
import { turns } from '../../../tools/turns.ts'

const minute = 60_000
const block = new Uint8Array(4096).fill(7)

async function run(machines: number, script: (site: AlertSite, store: Store) => Promise<void>): Promise<void> {
  await new AlertSite({ turns, seed: 1, chaosMs: 0, healMs: 0 }, nodeCrypto, machines, (site) =>
    site.withStore(async (store) => {
      await store.volumes.create('vm1', { size: 2 ** 20 })
      await script(site, store)
    }),
  ).run()
}

/** Attaches a volume, and ends as a killed gateway does. */
async function abandon(store: Store, name = 'vm1', options: OpenVolumeOptions = {}): Promise<void> {
  const volume = await store.volumes.open(name, { client: 'hv1 pid 7', ...options })
  await volume.close({ signal: AbortSignal.abort() }).catch(() => undefined)
}

async function findings({ admin }: Store): Promise<string[]> {
  const { codes, notices } = await admin.status()
  return [...codes, ...notices].flatMap(({ code, summary }) => (code.startsWith('VOLUME_') ? `${code} ${summary}` : []))
}

describe('a stalled volume', () => {
  it('is a finding and an alert, outlasts a snapshot and an election, and ends by its advice', () =>
    run(3, async (site, store) => {
      await abandon(store)
      await site.expectSilence(30_000)
      await store.volumes.snapshot('vm1', 'monday')
      await site.expectSilence(20_000)
      const { text } = await site.expectMessage(/VOLUME_STALLED/, 35_000)
      expect(text).to.match(/volume vm1 on machine hv1 is stalled.*"holdfast volume release vm1"/s)
      const { verdict, meta } = await store.admin.status()
      expect(verdict).to.equal('degraded')
      await site.servers.find(({ name }) => name === meta.find(({ role }) => role === 'leader')?.id)!.end('kill')
      expect(await findings(store)).to.have.length(1)
      expect(await store.volumes.release('vm1')).to.equal(true)
      await site.sleep(6000)
      expect(await findings(store)).to.eql([])
      await (await store.volumes.open('vm1')).close()
    }))

  it('is found again after a restart among snapshots and similar names, but a live one is not after an outage', () =>
    run(1, async (site, store) => {
      for (const name of ['vm1-a', 'vm10', 'vm1A']) await store.volumes.create(name, { size: 4096 })
      await store.volumes.snapshot('vm1', 'monday')
      for (const name of ['vm1-a', 'vm10', 'vm1A']) await abandon(store, name)
      const live = await store.volumes.open('vm1')
      await site.servers[0]!.end('power cut')
      await live.write(0, block)
      const flushed = live.flush()
      await site.sleep(5 * minute)
      await site.startAll()
      expect(await findings(store)).to.eql([])
      await flushed
      await site.sleep(75_000)
      expect((await findings(store)).join('\n')).to.match(
        /^VOLUME_STALLED volumes vm1-a, vm10, vm1A on machine hv1 [^\n]*$/,
      )
      expect(await store.volumes.release('vm1').catch(String)).to.include('was not silent')
      await live.flush()
    }))

  it('names the dead writer of a migration, and ends by its advice', () =>
    run(1, async (site, store) => {
      const begin = (machine: string): ReturnType<typeof beginSession> =>
        beginSession(store.volumes, 'vm1', new SimSpoolFolder(), {
          client: machine,
          machine,
          replaces: 'silent',
          incoming: true,
        })
      const [source, target] = [await begin('hv1'), await begin('hv2')]
      await source.write(0, block)
      await source.close()
      const waiting = target.read(0, 1).catch(String)
      await site.sleep(75_000)
      expect((await findings(store)).join()).to.match(
        /machine hv1 is stalled.*migration.*"holdfast volume release vm1"/,
      )
      expect(await store.volumes.release('vm1')).to.equal(true)
      expect(await waiting).to.include('can no longer use it')
      await site.sleep(6000)
      expect(await findings(store)).to.eql([])
    }))

  it('is reported while a quota refuses its writes, although its client is alive', () =>
    run(1, async (site, store) => {
      const volume = await store.volumes.open('vm1')
      await store.admin.quotas.set('.volumes', { bytesMax: 1 })
      await volume.write(0, block)
      expect(await volume.flush().catch(String)).to.include('quota')
      const { text } = await site.expectMessage(/VOLUME_STALLED/, 90_000)
      expect(text).to.include('volume vm1 is stalled, because a quota has refused its writes')
      await store.admin.quotas.set('.volumes', { bytesMax: 2 ** 30 })
      await site.sleep(15_000)
      expect(await findings(store)).to.eql([])
    }))

  it('is reported while no disk takes its writes', () =>
    run(1, async (site, store) => {
      const volume = await store.volumes.open('vm1')
      for (const disk of site.servers[0]!.disks) disk.die()
      await volume.write(0, block)
      volume.flush().catch(() => undefined)
      await site.sleep(2 * minute)
      expect((await findings(store)).join()).to.include('vm1 is stalled, because its requests have waited')
    }))

  it('is only a notice after a killed export, and after a restore', () =>
    run(1, async (site, store) => {
      await store.volumes.create('vm2', { size: 4096 })
      await abandon(store)
      await site.sleep(5000)
      const servers = new Servers(site, site.servers)
      await servers.loseAndRestoreMetadata()
      await abandon(servers.store, 'vm2', { mode: 'read-only' })
      await site.sleep(75_000)
      expect((await findings(servers.store)).join('\n')).to.match(/^VOLUME_ABANDONED volumes vm1, vm2 [^\n]*$/)
      await servers.store.close()
    }))
})
