/** The lag of jobs in the status, its health codes, metrics and incidents, on real meta nodes in virtual time. */

import { expect } from 'chai'
import { showIncident } from '../../../src/cli/admin/incidents.ts'
import { showStatus } from '../../../src/cli/admin/status.ts'
import type { FlowProgress, JobLease } from '../../../src/sdk/api/replication/job-types.ts'
import { newRule, onSite, rule, type Site } from './site.ts'

const terms = { id: 'ab'.repeat(16), side: 0, role: 'primary', prefix: '', twoWay: false, peer: 'far/copy' } as const
const counts = { copyObjects: 0, copyBytes: 0, feedChanges: 0, feedBytes: 0 }

/** A flow that has delivered everything so far. */
async function caughtUp({ store }: Site): Promise<FlowProgress> {
  const { cursor, completeToMs } = await store.changes('photos')
  return { direction: 'out', phase: 'following', cursor, completeToMs, ...counts, error: '' }
}

async function start(site: Site): Promise<{ lease: JobLease; flow: FlowProgress }> {
  await site.store.replica.pair('photos', terms)
  const flow = await caughtUp(site)
  await site.store.admin.jobs.create({ ...newRule, flows: [flow] })
  return { lease: (await site.store.admin.jobs.acquire(rule, 'a'))!, flow }
}

/** Saves the flow every 2 s, as a replicator would. */
async function keep(site: Site, lease: JobLease, flow: FlowProgress, seconds: number): Promise<void> {
  for (let passed = 0; passed < seconds; passed += 2) {
    await site.store.admin.jobs.save(lease, { flows: [flow] })
    await site.sleep(2000)
  }
}

async function write({ store }: Site, key: string): Promise<void> {
  await store.put('photos', key, new Uint8Array())
}

async function codesOf({ store }: Site): Promise<string[]> {
  return (await store.admin.status()).codes.map(({ code }) => code).filter((code) => code.startsWith('REPLICAT'))
}

async function incidentsOf({ store }: Site) {
  return (await store.admin.incidents.list()).incidents.filter(({ kind }) => kind === 'replication')
}

describe('jobs: status', () => {
  it(
    "computes the lag from the leader's feed while no replicator runs",
    onSite(async (site) => {
      const { admin } = site.store
      await start(site)
      await site.sleep(12_000)
      expect((await admin.jobs.lag())[0]).to.include({ state: 'waiting', lagSeconds: 0, lagObjects: 0 })
      expect(await codesOf(site)).to.deep.equal([])
      await write(site, 'a')
      await site.sleep(20_000)
      await write(site, 'b')
      const status = await admin.status()
      expect(status.replication[0]).to.include({ ...rule, target: 'far/copy', lagObjects: 2 })
      expect(status.replication[0]?.lagSeconds).to.be.within(20, 21)
      expect(status.pairedBuckets).to.deep.equal([])
      expect(showStatus(status)).to.match(/^photos +to far\/copy +waiting +21s +2 +0 B +0$/m)
      expect(await codesOf(site)).to.deep.equal(['REPLICATOR_MISSING'])
      const samples = site.leader.node.samples()
      expect(samples).to.deep.include({ name: 'holdfast_replication_lag_objects', value: 2, labels: rule })
      const labels = { ...rule, state: 'waiting' }
      expect(samples).to.deep.include({ name: 'holdfast_replication_state', value: 1, labels })
      expect((await incidentsOf(site))[0]).to.include({ open: true, cause: 'no replicator runs it' })
      await admin.jobs.change(rule, { paused: true })
      await site.sleep(30_000)
      expect(await codesOf(site)).to.deep.equal([])
      expect((await incidentsOf(site)).map(({ open }) => open)).to.deep.equal([false])
    }),
  )

  it(
    'falls back on the saved time if the cursor names no fixed position',
    onSite(async (site) => {
      const { lease, flow } = await start(site)
      await site.sleep(8000)
      for (const cursor of ['', 'start', 'no cursor']) {
        await site.store.admin.jobs.save(lease, { flows: [{ ...flow, cursor }] })
        expect((await site.store.admin.jobs.lag())[0]?.lagSeconds, cursor).to.be.within(8, 9)
      }
    }),
  )

  it(
    'opens one incident for a broken link, which the next leader closes when the job has caught up',
    onSite(async (site) => {
      const { lease, flow } = await start(site)
      const broken = { ...flow, error: 'far does not\nanswer' }
      await keep(site, lease, broken, 6)
      expect(await codesOf(site)).to.deep.equal(['REPLICATION_BROKEN'])
      await keep(site, lease, flow, 20)
      expect(await incidentsOf(site), 'a short failure is no incident').to.deep.equal([])
      await write(site, 'a')
      await keep(site, lease, broken, 20)
      const [opened] = await incidentsOf(site)
      expect(opened).to.include({ subject: 'photos', cause: 'it cannot deliver to far/copy: far does not answer' })
      expect(opened!.detectedMs - opened!.lastGoodMs).to.be.within(15_000, 22_000)
      site.leader.crash()
      await keep(site, lease, broken, 20)
      await keep(site, lease, flow, 6)
      const [resumed] = await incidentsOf(site)
      expect(resumed).to.include({ open: true, verifiedMs: null })
      expect(resumed?.decidedMs).to.be.above(opened!.detectedMs)
      await keep(site, lease, await caughtUp(site), 4)
      const [closed, ...others] = await incidentsOf(site)
      expect([closed?.open, closed?.outageMs, others]).to.deep.equal([false, 0, []])
      expect(closed?.verifiedMs).to.be.above(resumed!.decidedMs!)
      expect(showIncident(closed!)).to.match(/^T3 +\+\S.* caught up$/m)
      expect(await codesOf(site)).to.deep.equal([])
    }),
  )

  it(
    'raises codes for a long lag and for parked changes, but not for a first copy',
    onSite(async (site) => {
      const { lease, flow } = await start(site)
      await write(site, 'a')
      await keep(site, lease, { ...flow, phase: 'copying' }, 302)
      expect(await codesOf(site)).to.deep.equal([])
      const note = { kind: 'parked', key: 'a', versionId: '', bytes: 1, timeMs: 1, reason: '', data: '' } as const
      await site.store.admin.jobs.save(lease, { flows: [flow], addNotes: [note] })
      expect(await codesOf(site)).to.deep.equal(['REPLICATION_PARKED', 'REPLICATION_LAG'])
    }),
  )

  it(
    'lists a paired bucket whose rule is in the other cluster',
    onSite(async (site) => {
      const { admin, replica } = site.store
      await replica.pair('photos', { ...terms, side: 1, role: 'replica', peer: 'near/photos' })
      const paired = { bucket: 'photos', role: 'replica', peer: 'near/photos', twoWay: false }
      expect((await admin.status()).pairedBuckets).to.deep.equal([{ ...paired, lagSeconds: null }])
      const session = await replica.open('photos', { id: terms.id, generation: 1 })
      await session.reportComplete((await caughtUp(site)).completeToMs)
      await site.sleep(7000)
      const status = await admin.status()
      expect(status.pairedBuckets[0]?.lagSeconds).to.be.within(7, 8)
      expect(showStatus(status)).to.match(/^photos +near\/photos +replica +7\.\ds$/m)
      await replica.unpair('photos')
      expect((await admin.status()).pairedBuckets).to.deep.equal([])
    }),
  )
})
