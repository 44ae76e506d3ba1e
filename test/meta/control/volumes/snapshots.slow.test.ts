/** The leader's expiry of snapshots, and their yielding on full disks, in virtual time. */

import { expect } from 'chai'
import type { MetaConfig } from '../../../../src/config/types.ts'
import type { Volume } from '../../../../src/sdk/api/volume-types.ts'
import { followSchedules } from '../../../../src/server/volumes/schedules.ts'
import { TaskRegistry } from '../../../../src/telemetry/task-registry.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { body, SmallDisks } from '../space/kit.ts'

const minuteMs = 60_000

async function start(room: number, config: Partial<MetaConfig> = {}) {
  const site = new SmallDisks(config)
  const envOf = site.cluster.env.bind(site.cluster)
  site.cluster.env = (host) => {
    const env = envOf(host)
    return { ...env, tasks: new TaskRegistry(env.clock) }
  }
  await site.start([room])
  const { cluster, store } = site
  const { volumes } = store
  await cluster.run(store.admin.undo.set({ periodMs: 60 * minuteMs }))
  return {
    site,
    cluster,
    store,
    create: (name: string, bodies: number) => {
      // The simulated extents take only small chunks, so each body gets a region.
      const fill = async (volume: Volume): Promise<void> => {
        for (let at = 0; at < bodies; at++) await volume.write(at * 2 ** 30, body).then(() => volume.flush())
      }
      return cluster.run(volumes.create(name, { size: bodies * 2 ** 30, replicas: 1, fill }))
    },
    remove: async (name: string) => (await cluster.run(volumes.remove(name))).keptAs ?? '',
    kept: async () => (await cluster.run(volumes.expiring())).map(({ name }) => name),
  }
}

/** Shrinks the filesystem until other programs use only `bytes` of it. Its free space stays. */
function leaveToOthers({ cluster }: SmallDisks, bytes: number): void {
  for (const device of cluster.storages[0]?.devices ?? []) {
    device.capacityBytes -= device.othersBytes - bytes
    device.othersBytes = bytes
  }
}

describe('expiring snapshots on the leader', () => {
  it('go after their period, but not while deletes are held (snapshot rule 4)', async () => {
    const { cluster, store, create, kept } = await start(100)
    await create('v', 2)
    await cluster.run(store.volumes.schedule('v', { everyMs: minuteMs, keepMs: 2 * minuteMs }))
    await cluster.run(store.volumes.takeScheduled('v'))
    await cluster.run(store.volumes.delete('v', { now: true }))
    await cluster.pass(1.5 * minuteMs)
    expect(await kept()).to.have.length(1)
    const note = { machine: 'one', path: '/data', timeMs: 1, incarnation: 1, index: 1 }
    await cluster.run(store.admin.deletes.report({ ...note, kind: 'rollback' }))
    await cluster.pass(2 * minuteMs)
    expect(await kept()).to.have.length(1)
    await cluster.run(store.admin.deletes.resume({ giveUp: true }))
    await cluster.pass(1.1 * minuteMs)
    expect(await kept()).to.deep.equal([])
    expect((await cluster.run(store.list('.volumes').next())).done).to.equal(true)
  })

  it('outlast a clock that jumps ahead (snapshot rule 4)', async () => {
    const { cluster, create, remove, kept } = await start(100)
    await create('v', 1)
    const name = await remove('v')
    for (const { host } of cluster.metas) host.wallOffsetMs = 365 * 24 * 60 * minuteMs
    await cluster.pass(2.1 * minuteMs)
    expect(await kept()).to.deep.equal([name])
  })

  it('stay on full disks until a put needs their space, and then yield oldest first (snapshot rule 5)', async () => {
    const { site, cluster, store, create, remove, kept } = await start(60)
    for (const name of ['shared', 'first', 'second']) await create(name, 12)
    await cluster.run(store.volumes.clone('shared', 'clone'))
    await site.fill()
    const [shared, , second] = [await remove('shared'), await remove('first'), await remove('second')]
    await cluster.pass(20_000)
    expect(await kept()).to.have.length(3)
    expect(await site.put('new')).to.equal('none')
    await cluster.pass(10_000)
    expect(await kept(), 'one that frees nothing stays').to.deep.equal([second, shared])
    expect((await cluster.run(store.admin.status())).undo).to.include({ limitedBy: 'space', volumes: 'on' })
    expect((await site.fill('more')).length).to.be.at.least(20)
    expect(await kept()).to.deep.equal([shared])
  })

  for (const gcGraceYields of [true, false]) {
    const grace = gcGraceYields ? 'the default' : "the operator's"
    it(`yield to as many new bytes on a disk over 70 %, unless recent, with ${grace} grace (snapshot rule 5)`, async () => {
      const config = { recentUndoMs: minuteMs, gcGraceMs: minuteMs, gcGraceYields }
      const { site, cluster, create, remove, kept } = await start(400, config)
      leaveToOthers(site, 200 * 2 ** 20)
      let written = 0
      const write = async (bodies: number): Promise<string[]> => {
        for (let at = 0; at < bodies; at++) {
          expect(await site.put(`k${written++}`)).to.equal('none')
          await cluster.pass(500)
        }
        await cluster.pass(2000)
        return kept()
      }
      for (const [name, bodies] of Object.entries({ c: 16, b: 16, a: 40 })) await create(name, bodies)
      const [first, second] = [await remove('c'), await remove('b')]
      await cluster.pass(1.2 * minuteMs)
      const recent = await remove('a')
      expect(await write(8), 'half of the size').to.deep.equal([recent, second, first])
      expect(await write(12), 'the oldest').to.deep.equal([recent, second])
      expect(await write(16)).to.deep.equal([recent])
      expect(await write(44), 'a recent one').to.deep.equal([recent])
      await cluster.pass(minuteMs)
      expect(await kept(), 'without writes').to.deep.equal([recent])
      expect(await write(4)).to.deep.equal([])
    })
  }

  it('stay on a disk below 70 % (snapshot rule 5)', async () => {
    const { site, cluster, create, remove, kept } = await start(200, { recentUndoMs: minuteMs })
    leaveToOthers(site, 0)
    await create('v', 24)
    const name = await remove('v')
    await cluster.pass(1.2 * minuteMs)
    for (let at = 0; at < 40; at++) await site.put(`k${at}`).then(() => cluster.pass(500))
    expect(await kept()).to.deep.equal([name])
  })

  it('yield to a refused writer once another volume is removed (snapshot rule 5)', async () => {
    const { site, cluster, store, create, remove } = await start(40)
    for (const name of ['v', 'other']) await create(name, 12)
    await site.fill()
    const volume = await cluster.run(store.volumes.open('v'))
    for (let at = 0; at < 6; at++) await cluster.run(volume.write(at * 2 ** 30 + body.length, body.subarray(0, 40_000)))
    expect(await cluster.run(codeOf(volume.flush()))).to.equal('NO_SPACE')
    await remove('other')
    await cluster.run(volume.flush())
  })

  it('yield to a writer whose dead data only they keep (snapshot rule 5)', async () => {
    const { site, cluster, store, create, kept } = await start(40)
    await create('v', 24)
    await cluster.run(store.volumes.schedule('v', { everyMs: minuteMs, keepMs: minuteMs }))
    await cluster.run(store.volumes.takeScheduled('v'))
    const volume = await cluster.run(store.volumes.open('v'))
    await site.fill()
    for (let at = 0; at < 24; at++) await cluster.run(volume.trim(at * 2 ** 30, body.length - 4096))
    await cluster.run(volume.write(2 ** 20, body).then(() => volume.flush()))
    expect(await kept()).to.deep.equal([])
  })

  it('keep a removed volume with full disks, an exceeded quota and a full metadata disk (snapshot rule 2)', async () => {
    const { site, cluster, store, create, remove } = await start(8)
    await create('v', 2)
    await site.fill()
    await cluster.run(store.admin.quotas.set('.volumes', { bytesMax: 1, objectsMax: 1 }))
    cluster.metas[0]!.device.fill(2 ** 23)
    await cluster.pass(minuteMs)
    expect(await cluster.run(store.volumes.create('w', { size: 1 }).catch(String))).to.include('metadata disk')
    expect(await remove('v')).to.include('v@removed-')
  })

  it('count in no quota, and take no new data (snapshot rule 5)', async () => {
    const { cluster, store, create, remove } = await start(100)
    const { storedBytes: bytes, objects } = await create('v', 2)
    await cluster.run(store.admin.quotas.set('.volumes', { bytesMax: bytes, objectsMax: objects + 2 }))
    const name = await remove('v')
    expect(await cluster.run(store.admin.status())).to.include({ bytes: 0, objects: 0 })
    await cluster.run(store.volumes.rollback(name))
    await cluster.run(store.volumes.delete(name))
    expect(await cluster.run(store.admin.status())).to.include({ bytes, objects: objects + 2 })
    const put = { bucket: '.volumes', key: `${name.replace('@', '/@')}/data/0/1-ab`, body, replicas: 1 }
    expect(await cluster.run(codeOf(store.commit([{ put }])))).to.equal('INVALID_ARGUMENT')
  })

  it('are a finding when no server takes them, until one does (snapshot rule 6)', async () => {
    const { cluster, store, create, kept } = await start(100)
    await create('v', 1)
    await cluster.run(store.volumes.schedule('v', { everyMs: minuteMs, keepMs: 2 * minuteMs }))
    const findings = async () => (await cluster.run(store.admin.status())).codes.map(({ summary }) => summary).join()
    await cluster.pass(21 * minuteMs)
    expect(await findings()).to.include('volume v has had no scheduled snapshot')
    const stop = new AbortController()
    const source = { volumes: store.volumes, isLeader: async () => true }
    const following = followSchedules(cluster.process({ tls: false }), source, stop.signal)
    await cluster.pass(6 * minuteMs)
    expect(await findings()).not.to.include('snapshot')
    expect((await kept()).length).to.be.within(2, 4)
    stop.abort()
    await cluster.run(following)
  })
})
