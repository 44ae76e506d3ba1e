/** Commands on the cluster's settings, nodes, machines and meta members. */

import { buffer } from 'node:stream/consumers'
import { expect } from 'chai'
import { MetaClient } from '../../../../src/sdk/meta/session.ts'
import { MetaHost } from '../../../../src/sim/cluster/meta-host.ts'
import { identityOf, metaConfig } from '../../../storage/access/kit.ts'
import type { Script, Terminal } from '../terminal.ts'

const settings: Script = {
  name: 'cluster settings',
  since: 4,
  storages: 6,
  run: async (t) => {
    await t.change('defaults set --replicas grow --lower-replicas')
    await t.change('repair pause --for 1h', { says: /paused/ })
    await t.change('repair resume', { says: /^repair: nothing to do/ })
    await t.change('repair set --rate 10MiB', { says: /cap 10/ })
    for (const verb of ['pause', 'resume', 'start']) await t.change(`scrub ${verb}`)
    await t.change('scrub pause --node s1')
    await t.change('balance on --tolerance 20', { says: /^.*/ })
    await t.change('erasure set photos 3+2')
    await t.change('erasure off photos')
    await t.change('clock confirm --yes', { says: /confirmed/ })
    await t.change('clock correct', { says: /confirmed/ })
    await t.change('upgrade --yes', { says: /^.*/ })
    await t.sdk(async ({ admin }) => {
      await admin.version.raise()
      await admin.deletes.resume()
      const { claim } = await admin.backup(async (bytes) => void (await buffer(bytes)))
      expect(claim).to.not.equal(null)
    })
  },
}

const undo: Script = {
  name: 'undo and erase',
  since: 6,
  run: async (t) => {
    await t.change('defaults set --undo 7d')
    for (const key of ['a', 'a', 'b', 'b']) await t.near.admin.put('photos', key, 'content')
    // A repeated page counts nothing, and the command says so.
    const code = (await t.near.admin.admin.version.status()).version < 7 ? 4 : 0
    await t.change('erase photos/a --yes', { code, says: /^erased(?= 1 live version and 1 deleted| at least)/ })
    await t.show('ls photos')
    await t.change('bucket undo photos off', { code: 4, says: /gives up 1 version/ })
    await t.change('bucket undo photos off --yes', { says: /gave up 1 version/ })
  },
}

async function stop(t: Terminal, id: string): Promise<void> {
  t.near.storages.find(({ host }) => host.id === id)?.crash()
  await t.until(async () =>
    (await t.near.admin.admin.status()).nodes.some((one) => one.id === id && one.health === 'down'),
  )
}

async function addDeadGateway(t: Terminal): Promise<void> {
  const env = t.near.process({ tls: true, node: identityOf('gateway', 'g1') })
  const client = new MetaClient(env, [t.near.leader.address])
  const gateway = { id: 'g1', address: 'http://g1:9000', version: '1', startedMs: 1 }
  await client.call('announceGateway', gateway, { signal: new AbortController().signal })
  client.close()
  await t.until(async () => (await t.near.admin.admin.gateways.list())[0]?.state === 'down')
}

const nodes: Script = {
  name: 'nodes and machines',
  since: 4,
  storages: 5,
  run: async (t) => {
    const { admin } = t.near.admin
    await t.near.admin.put('photos', 'a', 'content', { write: 'all' })
    const machine = (await admin.status()).nodes.find(({ id }) => id === 's5')?.machine
    await t.change('node maintenance s1')
    await t.change('node activate s1')
    await t.change(`machine maintain ${machine}`)
    await t.change(`machine activate ${machine}`)
    await t.change('node drain s4')
    await t.until(async () => (await admin.nodes.impact('s4')).chunks === 0)
    await stop(t, 's4')
    const disk = (await admin.status()).nodes.find(({ id }) => id === 's4')?.disks[0]?.number
    await t.change(`node remove s4 --disk ${disk}`)
    await t.change('node remove s4 --disk 99', { code: 3 })
    await t.change('node remove s4')
    await t.change('node remove s9', { code: 3 })
    await stop(t, 's5')
    await t.change(`machine remove ${machine}`, { says: /are removed/ })
    await t.change('machine remove none', { code: 3 })
    await addDeadGateway(t)
    await t.change('gateway forget g1')
    await t.change('gateway forget g1', { code: 3 })
    const left = (await admin.status()).nodes.filter(({ mode }) => mode !== 'decommissioned')
    expect(left.map(({ id, mode }) => `${id} ${mode}`)).to.deep.equal(['s1 active', 's2 active', 's3 active'])
  },
}

const lastReplicas: Script = {
  name: 'a removal that gives up last replicas',
  since: 4,
  run: async (t) => {
    for (let i = 0; i < 30; i++) await t.near.admin.put('photos', `${i}`, 'content', { replicas: 1 })
    const machine = (await t.near.admin.admin.status()).nodes.find(({ id }) => id === 's3')?.machine
    await stop(t, 's3')
    await t.change(`machine remove ${machine} --yes`, { says: /"holdfast fsck" names/ })
    await t.show('fsck', { code: 6, says: /photos\// })
  },
}

const members: Script = {
  name: 'meta members',
  since: 4,
  storages: 0,
  run: async (t) => {
    const { near } = t
    const crashes = (): number => near.metas.reduce((sum, { host }) => sum + host.incarnation, 0)
    // The first leader may win the election after a crash, and must then hand over again.
    const elections = (): number => near.logged('elected leader').length - 2 * crashes()
    const before = elections()
    await t.change('meta transfer', { says: /lead/ })
    expect(elections() - before, 'transfers').to.be.at.most(1)
    await t.change('meta transfer m2', { says: /m2/ })
    const times = { writeMs: 0.1, syncMs: 0.5, stallRate: 0, stallMs: 0 }
    const added = new MetaHost(near, metaConfig('m4', ['m1', 'm2', 'm3', 'm4']), times, {})
    added.removed = true
    added.start()
    await t.change('meta add m4=m4:7400', { says: /^added m4/ })
    await t.until(async () => (await near.admin.admin.meta.ls()).every(({ reachable }) => reachable))
    // A leader that crashes during the command may still be down, and the command then rightly asks for --yes.
    await t.change('meta remove m4 --yes', { says: /removed m4/ })
    const { revoked } = await near.admin.access.security.status()
    expect(revoked.map(({ node }) => node)).to.deep.equal(['m4'])
    await t.change('machine members 5', { code: 4 })
  },
}

export const adminScripts: readonly Script[] = [settings, undo, nodes, lastReplicas, members]
