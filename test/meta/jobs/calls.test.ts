/** `store.admin.jobs` against real meta nodes in virtual time: leases, secrets, notes and the long poll. */

import { expect } from 'chai'
import { decode } from '../../../src/base/schema.ts'
import { jobKeys, jobSettingsRecord, jobTableRecord } from '../../../src/core/meta/jobs/schema.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { decryptSecret } from '../../../src/meta/jobs/secrets.ts'
import { jobLimits, type JobNote } from '../../../src/model/replication/jobs.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { MetaKit } from '../kit.ts'
import { newRule, onSite, rule } from './site.ts'
import { masterKeyCheck } from '../../../src/model/access/key-ring.ts'
import { KeyRing } from '../../../src/meta/keys/ring.ts'
import { accessDefault } from '../../../src/core/meta/schema/access-records.ts'

const secret = 'the key of the far site'

function parked(key: string): JobNote {
  return { kind: 'parked', key, versionId: 'null', bytes: 10, timeMs: 1, reason: 'quota', data: '' }
}

describe('jobs: calls', () => {
  it(
    'create, change and remove a job',
    onSite(async ({ store: { admin } }) => {
      const { jobs } = admin
      const created = await jobs.create(newRule)
      expect(created).to.include({ ...rule, target: 'far/copy', paused: false, revision: 1 })
      expect(await codeOf(jobs.create(newRule))).to.equal('ALREADY_EXISTS')
      expect(await codeOf(jobs.create({ ...newRule, name: 'other', bucket: 'missing' }))).to.equal('NOT_FOUND')
      expect(await jobs.change(rule, { paused: true, ifRevision: 1 })).to.include({ paused: true, revision: 2 })
      expect(await codeOf(jobs.change(rule, { spec: 'late', ifRevision: 1 }))).to.equal('CONDITION_FAILED')
      expect(await jobs.change(rule, { spec: '' })).to.include({ spec: '', paused: true, revision: 3 })
      expect((await jobs.list()).jobs).to.deep.equal([await jobs.get(rule)])
      await jobs.remove(rule)
      expect(await codeOf(jobs.get(rule))).to.equal('NOT_FOUND')
      expect(await codeOf(jobs.remove(rule))).to.equal('NOT_FOUND')
    }),
  )

  it(
    'refuse bad input and change nothing',
    onSite(async ({ store: { admin } }) => {
      const long = 'x'.repeat(jobLimits.textBytesMax + 1)
      const bad = [{ name: '' }, { name: 'a\nb' }, { kind: 'cron' }, { spec: long }, { secret: long }, { flows: [{}] }]
      for (const fields of bad) {
        const { code, message } = await failureOf(admin.jobs.create({ ...newRule, ...fields } as never))
        expect([code, message.includes('xxx')], Object.keys(fields)[0]).to.deep.equal(['INVALID_ARGUMENT', false])
      }
      expect(await codeOf(admin.jobs.list({ waitMs: 600_001 }))).to.equal('INVALID_ARGUMENT')
      expect(await admin.jobs.list()).to.deep.equal({ jobs: [], revision: 0 })
    }),
  )

  it('are checked by the leader too, and need cluster version 3 to change anything', async () => {
    const kit = await MetaKit.open(2)
    expect((await kit.refused(metaMethods.createJob, { ...rule, name: '' })).code).to.equal('INVALID_ARGUMENT')
    expect((await kit.refused(metaMethods.createJob, rule)).code).to.equal('INCOMPATIBLE_VERSION')
    expect(await kit.call(metaMethods.listJobs, {})).to.deep.include({ jobs: [], revision: 0 })
  })

  it('include migrations only from cluster version 4, because an older node could not decode them', async () => {
    const [kit, migration] = [await MetaKit.open(3), { ...rule, kind: 'migration' }]
    expect((await kit.refused(metaMethods.createJob, migration)).code).to.equal('INCOMPATIBLE_VERSION')
    expect((await kit.refused(metaMethods.removeJob, migration)).code).to.equal('INCOMPATIBLE_VERSION')
    expect((await kit.refused(metaMethods.removeJob, rule)).code).to.equal('NOT_FOUND')
  })

  it(
    'list more jobs than one message holds',
    onSite(async ({ store: { admin } }) => {
      const text = 'x'.repeat(jobLimits.textBytesMax)
      const names = Array.from({ length: 70 }, (_, at) => `job-${at}`)
      for (const name of names) await admin.jobs.create({ ...newRule, name, spec: text, state: text })
      expect((await admin.jobs.list()).jobs.map(({ name }) => name)).to.deep.equal(names)
    }),
  )

  it(
    'keep a lease across a change of leader, and pass the job on when it expires',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      await jobs.create(newRule)
      const first = (await jobs.acquire(rule, 'a'))!
      site.leader.crash()
      expect(await jobs.save(first, { state: 'saved' })).to.include({ holder: 'a', state: 'saved' })
      const { index } = site.leader.node.applied()
      for (let asked = 0; asked < 50; asked++) expect(await jobs.acquire(rule, 'b')).to.equal(undefined)
      // The leader's own entries, such as those of its incident, go on.
      expect(site.leader.node.applied().index - index, 'the entries while a standby asks').to.be.below(5)
      await site.sleep(jobLimits.leaseMs)
      expect((await jobs.get(rule)).holder).to.equal(undefined)
      const second = (await jobs.acquire(rule, 'b'))!
      expect(second.generation).to.be.above(first.generation)
      expect(await codeOf(jobs.save(first, { state: 'late' }))).to.equal('FENCED')
      await jobs.release(first)
      expect(await jobs.get(rule)).to.include({ holder: 'b', state: 'saved' })
      await jobs.remove(rule)
      await jobs.create(newRule)
      expect(await codeOf(jobs.save(second, {}))).to.equal('NOT_FOUND')
    }),
  )

  it(
    'store a secret encrypted and bound to its job, and return it only on request',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      const { number } = await jobs.create({ ...newRule, secret })
      expect([await jobs.secret(rule), (await jobs.acquire(rule, 'a'))?.secret]).to.deep.equal([secret, secret])
      const stored = site.leader.node.peek(jobKeys.settings(number))!
      const shown = JSON.stringify([await jobs.list(), await site.store.admin.status(), site.logged, site.audited])
      expect(Buffer.from(stored).toString('latin1') + shown).to.not.include(secret)
      expect(site.audited.map(({ call }) => call)).to.include.members(['CreateJob', 'GetJobSecret', 'AcquireJob'])
      const ring = new KeyRing({ crypto: nodeCrypto, ...site.keys }, { access: () => accessDefault })
      const settings = decode(jobSettingsRecord, stored)
      expect(decryptSecret(ring, settings)).to.equal(secret)
      expect(decryptSecret(ring, { ...settings, name: 'other' })).to.equal(undefined)
      await jobs.change(rule, { secret: '' })
      expect(await jobs.secret(rule)).to.equal(undefined)
    }),
  )

  it(
    'refuse a secret without a master key',
    onSite(async ({ store: { admin } }) => {
      const { details, message } = await failureOf(admin.jobs.create({ ...newRule, secret }))
      expect(details.reason).to.equal('no-master-key')
      expect(message).to.include('--master-key-file')
      await admin.jobs.create(newRule)
      expect(await admin.jobs.acquire(rule, 'a')).to.not.have.property('secret')
    }, null),
  )

  it(
    'report a job as broken after the master key was replaced, until it gets a new secret',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      await jobs.create({ ...newRule, secret })
      const replacesMasterKey = masterKeyCheck(nodeCrypto, site.keys.masterKey!)
      site.keys = { masterKey: new Uint8Array(32).fill(8), replacesMasterKey }
      for (const meta of site.metas) meta.crash()
      for (const meta of site.metas) meta.start()
      await site.sleep(5000)
      expect((await failureOf(jobs.acquire(rule, 'a'))).details.reason).to.equal('no-master-key')
      expect((await jobs.lag())[0]).to.include({ state: 'broken' })
      await jobs.change(rule, { secret: 'new' })
      expect((await jobs.acquire(rule, 'a'))?.secret).to.equal('new')
    }),
  )

  it(
    'list notes in byte order, and remove those of a removed job even if the leader dies',
    onSite(async (site) => {
      const { jobs } = site.store.admin
      await jobs.create(newRule)
      const lease = (await jobs.acquire(rule, 'a'))!
      const keys = ['\ufeffa', 'k', ...Array.from({ length: 2046 }, (_, at) => `k/${at}`)]
      for (let at = 0; at < keys.length; at += 256) {
        await jobs.save(lease, { addNotes: keys.slice(at, at + 256).map(parked) })
      }
      const listed: JobNote[] = []
      for await (const note of jobs.notes(rule, 'parked')) listed.push(note)
      expect(listed).to.deep.equal(keys.toSorted().map(parked))
      const stored = (): number => keys.filter((key) => site.leader.node.peek(jobKeys.note(1, parked(key)))).length
      await jobs.remove(rule)
      expect(stored()).to.be.above(1000)
      site.leader.crash()
      await site.sleep(5000)
      expect(stored()).to.equal(0)
      expect(decode(jobTableRecord, site.leader.node.peek(jobKeys.table())!).droppedNoteSets).to.deep.equal([])
    }),
  )
})

describe('jobs: the long poll', () => {
  it(
    'sends nothing and writes nothing while it waits',
    onSite(async (site) => {
      const startMs = site.world.nowMs
      const waiting = site.client('c2').admin.jobs.list({ waitMs: 120_000 })
      await site.sleep(3000)
      const before = [site.sent, site.leader.node.applied().index]
      await site.sleep(110_000)
      expect([site.sent, site.leader.node.applied().index]).to.deep.equal(before)
      expect(await waiting).to.deep.equal({ jobs: [], revision: 0 })
      expect(site.world.nowMs - startMs).to.be.within(120_000, 121_000)
    }),
  )

  it(
    "ends at an operator's change, but not at a save",
    onSite(async (site) => {
      const { jobs } = site.store.admin
      const first = jobs.list({ waitMs: 600_000 })
      await site.sleep(1000)
      await jobs.create(newRule)
      const second = jobs.list({ waitMs: 600_000, after: (await first).revision })
      await jobs.save((await jobs.acquire(rule, 'a'))!, { state: 'saved' })
      await site.sleep(1000)
      await jobs.change(rule, { paused: true })
      expect((await second).jobs[0]).to.include({ paused: true })
      expect(site.world.nowMs).to.be.below(10_000)
    }),
  )

  it(
    'moves to the next leader, however long it has waited, and does not delay a stop',
    onSite(async (site) => {
      const waiting = site.client('c2').admin.jobs.list({ waitMs: 600_000 })
      await site.sleep(30_000)
      const [stopped, stoppedMs] = [site.leader, site.world.nowMs]
      await stopped.node.stop()
      expect(site.world.nowMs - stoppedMs).to.be.below(1000)
      stopped.crash()
      stopped.start()
      await site.sleep(30_000)
      site.leader.crash()
      await site.store.admin.jobs.create(newRule)
      expect((await waiting).jobs).to.have.length(1)
      expect(site.world.nowMs).to.be.below(80_000)
    }),
  )
})
