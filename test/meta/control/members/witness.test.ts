/** Two servers and a witness machine: growing, shrinking and replacing, with the real nodes in virtual time. */

import { expect } from 'chai'
import { defaultSettings } from '../../../../src/sim/pair/scenario.ts'
import { placeOf, Servers } from './kit.ts'

describe('a witness machine', () => {
  it('votes beside two servers, and keeps the quorum without either (server rule 9)', async () => {
    const servers = await Servers.withWitness()
    const { fleet, store } = servers
    expect(fleet.peers.at(-1)).to.include({ id: 'w', role: 'witness' })
    for (const name of 'ab') {
      servers.machine(name).crash()
      await servers.wait(store.buckets.create(`without-${name}`))
      servers.machine(name).restart()
      await servers.voters('a', 'b', 'w')
      await servers.healthy()
    }
  })

  for (const seeds of ['b', 'ab']) {
    it(`takes only the gateway without a leader out when the servers' link is cut, with the seeds ${seeds}`, async () => {
      const servers = await Servers.withWitness(defaultSettings)
      const [a, b] = [servers.machine('a'), servers.machine('b')]
      const meta = seeds.split('').map((name) => servers.machine(name).address)
      const [ofA, ofB] = [await servers.gateway('a', [a.address, b.address]), await servers.gateway('b', meta)]
      await servers.pass(5000)
      for (const own of [...a.processes, ofA.host]) {
        for (const other of [...b.processes, ofB.host]) {
          servers.net.drop(own, other)
          servers.net.drop(other, own)
        }
      }
      await servers.pass(1600)
      expect([ofA.changes, ofB.changes]).to.eql([[], ['meta']])
      await servers.pass(5000)
      expect([ofA.changes, ofB.changes]).to.eql([[], ['meta']])
    })
  }

  it('takes no gateway out for the election after a power cut, or for a short stall of the survivor', async () => {
    const servers = await Servers.withWitness(defaultSettings)
    const [a, b] = [servers.machine('a'), servers.machine('b')]
    const { changes } = await servers.gateway('b', [a.address, b.address])
    await servers.pass(5000)
    for (const host of a.processes) host.paused = true
    await servers.pass(5000)
    b.meta!.host.paused = true
    await servers.pass(700)
    servers.world.resume(b.meta!.host)
    await servers.pass(3000)
    expect(changes).to.eql([])
  })

  it('gives way to a third server and returns for it, and three members vote all the time (server rule 9)', async () => {
    const servers = await Servers.of('a')
    const { fleet, store } = servers
    await servers.wait(fleet.join(placeOf('b'), { storageCount: 2 }))
    await servers.joinWitness('w')
    await servers.voters('a', 'b', 'w')
    servers.votersMin = 3
    await servers.wait(fleet.join(placeOf('c')))
    await servers.voters('a', 'b', 'c')
    await servers.healthy()
    await servers.put(4)
    await servers.wait(store.admin.meta.transfer('c'))
    await servers.wait(store.admin.machines.remove('c'))
    await servers.voters('a', 'b', 'w-2')
    await servers.expectReadable()
  })

  it('does not let the third server go if two disks would have to hold three replicas', async () => {
    const servers = await Servers.of('abc')
    await servers.joinWitness('w')
    await servers.pass(60_000)
    expect(await servers.refusal(servers.store.admin.machines.remove('c'))).to.match(
      /remove c: the other machines cannot hold all replicas of 4 chunks: add disks to the others or join another/,
    )
    await servers.voters('a', 'b', 'c')
  })

  it('does not let the third server go if the stripes would not fit on two', async () => {
    const servers = await Servers.of('a')
    const { fleet, store } = servers
    for (const name of 'bc') await servers.wait(fleet.join(placeOf(name), { storageCount: 2 }))
    await servers.voters('a', 'b', 'c')
    await servers.joinWitness('w')
    await servers.healthy()
    await servers.wait(store.erasure.set('photos', '2+2', { afterMs: 0 }))
    await servers.wait(
      store.put(
        'photos',
        'large',
        new Uint8Array(8 * 64 * 1024).map((_, at) => at % 251),
      ),
    )
    await servers.eventually('it is coded', async () => (await store.erasure.status()).codedBytes > 0)
    expect(await servers.refusal(store.admin.machines.remove('c'))).to.match(
      /remove c: .*bucket photos uses erasure coding 2\+2, which needs 4 \w+, but 3 would be left/,
    )
    await servers.voters('a', 'b', 'c')

    await servers.wait(store.erasure.off('photos'))
    await servers.pass(300_000)
    await servers.wait(store.admin.machines.remove('c'))
    await servers.voters('a', 'b', 'w')
    await servers.expectReadable()
  })

  it('keeps the quorum while a dead server is replaced, before or after its removal', async () => {
    for (const joinsFirst of [true, false]) {
      const servers = await Servers.withWitness()
      const { fleet, store } = servers
      servers.machine('a').crash()
      await servers.pass(60_000)
      if (joinsFirst) await servers.wait(fleet.join(placeOf('c')))
      await servers.pass(60_000)
      await servers.wait(store.admin.machines.remove('a'))
      if (!joinsFirst) {
        await servers.voters('b')
        await servers.wait(fleet.join(placeOf('c')))
      }
      await servers.voters('b', 'c', 'w-2')
      await servers.healthy()
      await servers.expectReadable()
    }
  })

  it('is replaced when it is dead, and returns under a new id when it is empty (server rule 10)', async () => {
    const servers = await Servers.withWitness()
    const { fleet, store } = servers
    servers.machine('w').loseMeta()
    await servers.voters('a', 'b', 'w-2')
    servers.machine('w').crash()
    await servers.pass(60_000)
    await servers.wait(store.admin.machines.remove('w'))
    await servers.wait(fleet.join(placeOf('x'), { role: 'witness' }))
    await servers.voters('a', 'b', 'x')
  })

  it('leaves the data of the last server unprotected when it is removed too, until a second server has it', async () => {
    const servers = await Servers.withWitness()
    const { fleet, store } = servers
    const severity = async (): Promise<string | undefined> => {
      const { codes, notices } = await store.admin.status()
      return [...codes, ...notices].find(({ code }) => code === 'WRITING_ALONE')?.severity
    }
    for (const [name, expected] of Object.entries({ a: 'warning', w: 'notice' })) {
      servers.machine(name).crash()
      await servers.pass(60_000)
      await servers.wait(store.admin.machines.remove(name))
      await servers.pass(60_000)
      expect(await servers.wait(severity())).to.equal(expected)
    }
    await servers.wait(fleet.join(placeOf('c')))
    await servers.eventually('it is copied', async () => (await severity()) === undefined)
    expect((await servers.wait(store.admin.status())).tolerance?.data.machines).to.equal(1)
  })

  it('stays while a server returns with an empty directory (server rule 10)', async () => {
    const servers = await Servers.withWitness()
    servers.machine('b').loseMeta()
    await servers.voters('a', 'b-2', 'w')
  })

  it('is listed as a spare, and has a maintenance during which no server may stop', async () => {
    const servers = await Servers.withWitness()
    const { machines } = servers.store.admin
    const states = async (): Promise<string> =>
      (await servers.wait(machines.list())).machines.map(({ state }) => state).join()
    await servers.joinWitness('x')
    await servers.pass(10_000)
    expect(await states()).to.equal('up,up,up,up')
    servers.machine('x').crash()
    expect(await servers.wait(machines.maintain('w'))).to.eql({ nodes: [], leader: null, isWitness: true })
    await servers.pass(20_000)
    expect(await states()).to.equal('up,up,maintenance,down')
    expect(await servers.refusal(machines.maintain('a'))).to.include('1 of the 2 meta nodes that it needs would run')
    await servers.wait(machines.activate('w'))
    expect(await servers.wait(machines.maintain('a'))).to.include({ writesAlone: 'b' })
    expect(await servers.refusal(machines.maintain('w'))).to.include('1 of the 2 meta nodes that it needs would run')
  })

  it('makes the server that returns first name the one with the newer changes (pair rule 8)', async () => {
    const servers = await Servers.withWitness()
    const { store } = servers
    servers.machine('a').crash()
    await servers.wait(store.buckets.create('later'))
    servers.machine('b').crash()
    servers.machine('a').restart()
    await servers.pass(60_000)
    expect((await servers.wait(store.admin.survey())).newerChanges).to.match(
      /^b has newer changes: start b, or restore on a and lose all since \d{4}-/,
    )
    servers.machine('b').restart()
    await servers.voters('a', 'b', 'w')
    await servers.wait(store.buckets.get('later'))
  })

  it('lets "meta remove" replace a running member', async () => {
    const servers = await Servers.withWitness()
    await servers.wait(servers.store.admin.meta.remove('b', { force: true }))
    await servers.voters('a', 'b-2', 'w-2')
  })

  it('leaves with the second server, and only with consent', async () => {
    const servers = await Servers.withWitness()
    const { machines } = servers.store.admin
    expect(await servers.refusal(machines.remove('w'))).to.include('none of the remaining meta nodes (a, b) could fail')
    expect(await servers.refusal(machines.remove('b'))).to.include('none of the remaining meta nodes (a, w) could fail')
    await servers.wait(machines.remove('b', { force: true }))
    await servers.voters('a')
    await servers.expectReadable()
  })
})
