/** Wrong clocks against lifecycle rules, locks and grace periods, on whole nodes in virtual time. */

import { expect } from 'chai'
import type { MetaConfig } from '../../../src/config/types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import { calmTimers } from '../../../src/sim/cluster/meta-config.ts'
import { SimProcess, simClock } from '../../../src/sim/world/clock.ts'
import { collect } from '../../sdk/objects/kit.ts'
import { SecureCluster } from '../../storage/access/kit.ts'
import { codeOf } from '../../support/outcomes.ts'

const dayMs = 86_400_000
const yearMs = 365 * dayMs
const rule = { id: 'old', enabled: true, filter: {}, expireDays: 90 }
let cluster: SecureCluster
let store: Store
let versionId: string

const trueMs = (): number => simClock(cluster.world, new SimProcess('true')).wallMs()
const leader = (): MetaHost => cluster.metas.find(({ node }) => node?.status().role === 'leader') as MetaHost
const put = (key: string) => cluster.run(store.put('photos', key, key, { replicas: 1 }))

/** Stores an object under a 90-day rule and a version under a 30-day lock. With `machine`, all nodes share it. */
async function start(metas: number, config: Partial<MetaConfig> = {}): Promise<void> {
  cluster = new SecureCluster('off', metas, { ...calmTimers, ...config })
  store = await cluster.start(1)
  await cluster.run(store.buckets.configure('photos', { lifecycle: [rule] }))
  await put('fresh')
  await cluster.run(store.buckets.create('vault', { config: { versioning: 'Enabled', objectLock: {} } }))
  const retention = { mode: 'COMPLIANCE', untilMs: trueMs() + 30 * dayMs } as const
  versionId = (await cluster.run(store.put('vault', 'locked', 'x', { replicas: 1, retention }))).versionId as string
}

async function setAllClocks(offsetMs: number, restarts = false): Promise<void> {
  for (const node of [...cluster.metas, ...cluster.storages]) {
    if (restarts) node.crash()
    node.host.wallOffsetMs = offsetMs
    if (restarts) node.start()
  }
  await cluster.pass(7000)
}

/** Starts a lifecycle scan, and tries to delete the locked version. */
async function survivors(): Promise<string[]> {
  await cluster.run(store.buckets.configure('photos', { lifecycle: [rule] }))
  await cluster.run(store.remove('vault', [{ key: 'locked', versionId }]))
  await cluster.pass(500)
  const pages = await cluster.run(Promise.all([store.listPage('photos'), store.listPage('vault')]))
  return pages.flatMap(({ entries }) => entries.map(({ key }) => key)).filter((key) => key !== 'new')
}

async function findings(): Promise<string[]> {
  const { codes, notices } = await cluster.run(store.admin.status())
  return [...codes, ...notices]
    .filter(({ code }) => code.startsWith('CLOCK'))
    .map((one) => `${one.severity} ${one.code}`)
}

async function expectDate(offsetMs: number): Promise<void> {
  await put('new')
  expect((await cluster.run(store.stat('photos', 'new'))).modifiedMs).to.be.closeTo(trueMs() + offsetMs, 6000)
}

describe('one wrong clock', () => {
  const shapes = [
    [1, 0],
    [2, 0],
    [3, 0],
    [3, 1],
    [5, 2],
  ] as const
  for (const [metas, down] of shapes) {
    for (const restarts of [false, true]) {
      it(`destroys nothing with ${metas - down} of ${metas} meta nodes${restarts ? ', across a restart' : ''}`, async () => {
        await start(metas)
        const wrong = leader()
        for (const other of cluster.metas.filter((one) => one !== wrong).slice(0, down)) other.crash()
        for (const offsetMs of [yearMs, -yearMs, 0]) {
          if (restarts) wrong.crash()
          wrong.host.wallOffsetMs = offsetMs
          if (restarts) wrong.start()
          await cluster.pass(7000)
          if (leader() !== wrong) await cluster.run(store.admin.meta.transfer(wrong.host.id))
          expect(await survivors()).to.deep.equal(['fresh', 'locked'])
          await expectDate(0)
          expect(await findings()).to.have.length(offsetMs === 0 ? 0 : 1)
        }
      })
    }
  }

  it('destroys nothing if the monotonic clock jumps with it', async () => {
    await start(1, { machine: 'only' })
    for (const { host } of [...cluster.metas, ...cluster.storages]) {
      const clockMs = host.clockMs.bind(host)
      host.clockMs = (atMs) => clockMs(atMs) + yearMs
    }
    await cluster.pass(7000)
    expect(await survivors()).to.deep.equal(['fresh', 'locked'])
    expect(await findings()).to.deep.equal(['notice CLOCK_UNCONFIRMED'])
  })

  it('shortens no default retention by an outage that it hides', async () => {
    await start(1, { machine: 'only' })
    const objectLock = { defaultRetention: { mode: 'COMPLIANCE', days: 1 } } as const
    await cluster.run(store.buckets.configure('vault', { objectLock }))
    await cluster.pass(20_000)
    await setAllClocks(-yearMs, true)
    const wantedMs = trueMs() + dayMs
    await cluster.run(store.put('vault', 'a', 'x', { replicas: 1 }))
    expect((await cluster.run(store.head('vault', 'a'))).retention?.untilMs).to.be.at.least(wantedMs)
  })

  it('cannot be confirmed while another clock disagrees', async () => {
    await start(1)
    leader().host.wallOffsetMs = yearMs
    expect(await codeOf(cluster.run(store.admin.confirmClock()))).to.equal('CONDITION_FAILED')
    expect(await findings()).to.deep.equal(['warning CLOCK_UNCONFIRMED'])
  })
})

describe('a jump of all clocks', () => {
  for (const metas of [1, 3]) {
    it(`needs no operator with ${metas} meta nodes on several machines`, async () => {
      await start(metas)
      await setAllClocks(yearMs, true)
      expect(await survivors()).to.deep.equal([])
      expect(await findings()).to.deep.equal([])
    })

    it(`holds expiry with ${metas} meta nodes on one machine, across restarts, until it is confirmed`, async () => {
      await start(metas, { machine: 'only' })
      await setAllClocks(yearMs, true)
      await setAllClocks(yearMs, true)
      await expectDate(yearMs)
      expect(await survivors()).to.deep.equal(['fresh', 'locked'])
      expect(await findings()).to.deep.equal(['notice CLOCK_UNCONFIRMED'])
      expect(await codeOf(cluster.run(store.admin.correctClock()))).to.equal('CONDITION_FAILED')
      expect(await cluster.run(store.admin.confirmClock())).to.include({ problem: null })
      await cluster.pass(500)
      expect(await codeOf(cluster.run(store.stat('photos', 'fresh')))).to.equal('NOT_FOUND')
      expect(await survivors()).to.deep.equal([])
      expect(await cluster.run(store.stat('photos', 'new'))).to.include({ key: 'new' })
    })
  }

  it('needs no operator after the reboot of one idle machine', async () => {
    await start(1, { machine: 'only' })
    await cluster.pass(200_000)
    await setAllClocks(180_000, true)
    expect(await findings()).to.deep.equal([])
  })

  it('moves the dates of one running machine only after a minute, and back when the clock is set', async () => {
    await start(1, { machine: 'only' })
    await setAllClocks(yearMs)
    await expectDate(0)
    expect(await findings()).to.deep.equal(['warning CLOCK_UNCONFIRMED'])
    await cluster.pass(60_000)
    await expectDate(yearMs)
    expect(await survivors()).to.deep.equal(['fresh', 'locked'])
    await setAllClocks(0)
    await expectDate(0)
    expect(await findings()).to.deep.equal([])
    expect(await survivors()).to.deep.equal(['fresh', 'locked'])
  })

  it('does not keep an object with a future date from expiring', async () => {
    await start(1, { machine: 'only', lifecycleDayMs: 1000 })
    await setAllClocks(yearMs, true)
    await expectDate(yearMs)
    await setAllClocks(0)
    await cluster.pass(80_000)
    expect(await cluster.run(store.stat('photos', 'new'))).to.include({ key: 'new' })
    await cluster.pass(15_000)
    expect(await codeOf(cluster.run(store.stat('photos', 'new')))).to.equal('NOT_FOUND')
  })

  it('gives what was written before cluster time followed its full life and default retention', async () => {
    await start(1, { machine: 'only' })
    await cluster.run(
      store.buckets.configure('vault', { objectLock: { defaultRetention: { mode: 'COMPLIANCE', days: 30 } } }),
    )
    await setAllClocks(yearMs)
    await put('young')
    const retained = await cluster.run(store.put('vault', 'retained', 'x', { replicas: 1 }))
    for (const [days, left] of [
      [0, ['young', 'retained']],
      [31, ['young']],
      [92, []],
    ] as const) {
      await setAllClocks(yearMs + days * dayMs)
      await cluster.run(store.admin.confirmClock())
      await cluster.run(store.remove('vault', [{ key: 'retained', versionId: retained.versionId as string }]))
      expect(await survivors()).to.deep.equal(left)
    }
  })

  it('is corrected by the operator after it was confirmed by mistake', async () => {
    await start(1, { machine: 'only' })
    await setAllClocks(10 * dayMs)
    await cluster.run(store.admin.confirmClock())
    await setAllClocks(0)
    expect(await findings()).to.deep.equal(['warning CLOCK_UNCONFIRMED'])
    expect(await cluster.run(store.admin.correctClock())).to.include({ problem: null })
    await expectDate(0)
  })

  for (const when of ['before', 'after']) {
    it(`keeps the data of a backup that was taken ${when} time was set back`, async () => {
      await start(1, { machine: 'only', gcGraceMs: 1000 })
      const backUp = () => cluster.run(store.admin.backup(async (bytes) => void (await collect(bytes))))
      await setAllClocks(dayMs)
      await cluster.run(store.admin.confirmClock())
      await put('new')
      if (when === 'before') await backUp()
      await setAllClocks(0)
      await cluster.run(store.admin.correctClock())
      await cluster.pass(11_000)
      if (when === 'after') await backUp()
      await cluster.run(store.delete('photos', 'new'))
      // A day later, the wrong dates are no longer in the future.
      await setAllClocks(dayMs, true)
      await cluster.run(store.admin.confirmClock())
      await cluster.pass(10_000)
      const { backup, chunks } = await cluster.run(store.admin.status())
      expect([backup?.state, chunks.total]).to.deep.equal(['kept', 3])
    })
  }

  it('neither shortens a grace period nor leaves garbage with a future date', async () => {
    await start(1, { machine: 'only', gcGraceMs: 30_000 })
    const chunks = async (): Promise<number> => (await cluster.run(store.admin.status())).chunks.total
    await cluster.run(store.delete('photos', 'fresh'))
    await setAllClocks(yearMs, true)
    await put('new')
    await cluster.run(store.delete('photos', 'new'))
    await setAllClocks(0)
    expect(cluster.logged('unreferenced chunks reclaimed')).to.deep.equal([])
    await cluster.pass(70_000)
    expect(await chunks()).to.equal(1)
  })
})
