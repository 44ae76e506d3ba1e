/** What a rule to an S3 store copies, refuses, parks and leaves alone. */

import { expect } from 'chai'
import { openRemote } from '../../../src/main/replicator/open-remote.ts'
import { remoteOf, specOf } from '../../../src/replication/rule/rule.ts'
import { WanLink } from '../../../src/sdk/wan/wan-link.ts'
import { lifecycleDayMs, rule } from '../../meta/jobs/site.ts'
import { failureOf } from '../../support/outcomes.ts'
import { type Copy, onCopy, settleMs } from './copy.ts'

const none = new Uint8Array()
const denied = { kind: 'refuse', status: 403, code: 'AccessDenied' } as const

/** Gives the rule a cursor of another incarnation, as a restore of the cluster does. */
async function pretendRestore(copy: Copy, meanwhile: () => Promise<void>): Promise<void> {
  const { jobs } = copy.store.admin
  await jobs.change(rule, { paused: true })
  await copy.settle()
  await meanwhile()
  await copy.store.buckets.create('other', { config: { feed: { maxAgeMs: 1e6, maxChanges: 1000 } } })
  const { cursor } = await copy.store.changes('other')
  const lease = (await jobs.acquire(rule, 'test'))!
  await jobs.save(lease, { flows: lease.job.flows.map((flow) => ({ ...flow, cursor })) })
  await jobs.release(lease)
  await jobs.change(rule, { paused: false })
  await copy.settle()
}

describe('a rule to an S3 store', () => {
  it(
    'needs cluster version 4, and gives the code for clusters nothing to connect to',
    onCopy(async (copy) => {
      const { admin } = copy.store
      const status = await admin.status()
      admin.status = () => Promise.resolve({ ...status, clusterVersion: 3 })
      expect(await failureOf(copy.add())).to.include({ code: 'INCOMPATIBLE_VERSION' })
      admin.status = () => Promise.resolve(status)
      await copy.add()
      const remote = remoteOf(specOf(await admin.jobs.get(rule)), await admin.jobs.secret(rule))
      expect(remote.credentials).not.to.have.property('accessKeyId')
      const link = new WanLink(copy.site.envOf('old').clock, 0, () => undefined)
      expect((await failureOf(openRemote(remote, link))).message).to.contain('is not PEM text')
    }),
  )

  it(
    'copies under its prefix, and deletes only on request',
    onCopy(async (copy) => {
      await copy.put('old')
      await copy.add({ deletes: false }, { prefix: 'site/' })
      await copy.put('new', '2', { tags: { a: 'b c' } })
      await copy.store.delete('photos', 'old')
      await copy.settle()
      expect(copy.copies()).to.equal('site/new=2 site/old=1')
      expect(copy.bucket.objects()[0]?.tags).to.deep.equal({ a: 'b c' })
      expect(await copy.lag()).to.include({ state: 'following', lagObjects: 0 })
      expect(await copy.differences()).to.deep.equal([])
    }),
  )

  it(
    'refuses a wrong key and a store that is not empty, and leaves the bucket unpaired',
    onCopy(async (copy) => {
      const wrong = await failureOf(copy.add({ credentials: { accessKeyId: 'other', secretAccessKey: 'other' } }))
      expect(wrong.message).to.contain('InvalidAccessKeyId')
      copy.bucket.put('theirs', none)
      expect((await failureOf(copy.add())).message).to.contain('is not empty: it has "theirs"')
      expect(await copy.store.replica.pairing('photos')).to.equal(undefined)
      await copy.add({ allowsExisting: true })
      expect(await failureOf(copy.add({ allowsExisting: true }))).to.include({ code: 'ALREADY_EXISTS' })
      expect(copy.bucket.uploads.size).to.equal(0)
    }),
  )

  it(
    "neither replaces nor deletes the store's own objects without a repair",
    onCopy(async (copy) => {
      for (const key of ['a', 'b']) copy.bucket.put(key, none, { headers: { 'x-amz-meta-mark': 'theirs' } })
      await copy.add({ allowsExisting: true })
      for (const key of ['a', 'b', 'c']) await copy.put(key)
      await copy.store.delete('photos', 'b')
      await copy.settle()
      expect(copy.copies()).to.equal('a=theirs b=theirs c=1')
      expect((await copy.parked()).join()).to.match(/^a: the destination has an object of its own[^,]*$/)
      expect(await copy.differences()).to.deep.equal(['content a', 'extra b'])
      await copy.repair(true)
      expect(copy.copies()).to.equal('a=1 c=1')
      expect(await copy.parked()).to.deep.equal([])
    }),
  )

  it(
    'parks one bad object, keeps it from expiring, and copies it later',
    onCopy(async (copy) => {
      await copy.add({ deletes: false })
      copy.s3.intercept = ({ key }) => (key === 'bad' ? denied : undefined)
      await copy.store.buckets.configure('photos', {
        lifecycle: [{ id: 'all', enabled: true, filter: {}, expireDays: 1 }],
      })
      for (const key of ['bad', 'good']) await copy.put(key)
      await copy.site.sleep(5 * lifecycleDayMs)
      expect((await copy.store.listPage('photos')).entries.map(({ key }) => key)).to.deep.equal(['bad'])
      expect(await copy.lag()).to.include({ state: 'following', parked: 1 })
      expect((await copy.lag()).lagSeconds).to.be.above(20)
      copy.s3.intercept = () => undefined
      await copy.site.sleep(35_000)
      expect(copy.copies()).to.equal('bad=1 good=1')
    }),
  )

  for (const [cause, breakIt] of [
    ['InvalidAccessKeyId', ({ s3 }) => (s3.credentials = { ...s3.credentials, accessKeyId: 'new' })],
    [
      'throttling',
      ({ s3 }) => (s3.intercept = ({ key }) => (key ? { kind: 'refuse', status: 503, code: 'SlowDown' } : undefined)),
    ],
    ['NoSuchBucket', ({ s3 }) => s3.buckets.clear()],
  ] satisfies [string, (copy: Copy) => unknown][]) {
    it(
      `is broken by ${cause}, and parks nothing`,
      onCopy(async (copy) => {
        await copy.add()
        breakIt(copy)
        await copy.put('a')
        await copy.site.sleep(6000)
        const lag = await copy.lag()
        expect(lag).to.include({ state: 'broken', parked: 0, lagObjects: 1 })
        expect(lag.error).to.contain(cause)
      }),
    )
  }

  it(
    'refuses a destination that overlaps that of another rule',
    onCopy(async (copy) => {
      await copy.add({}, { prefix: 'site/' })
      await copy.store.buckets.create('docs')
      const source = { store: copy.store, bucket: 'docs' }
      for (const prefix of ['', 'site/', 'site/docs/']) {
        expect((await failureOf(copy.add({ source }, { prefix }))).message).to.contain('the rule of photos copies to')
      }
      await copy.add({ source }, { prefix: 'site2/' })
    }),
  )

  it(
    'sends no request whose path could leave its prefix',
    onCopy(async (copy) => {
      await copy.add({}, { prefix: 'site/' })
      const keys: string[] = []
      copy.s3.intercept = ({ key }) => void keys.push(key)
      for (const key of ['../x', 'a//b']) await copy.put(key)
      await copy.settle()
      expect(copy.copies()).to.equal('site/a//b=1')
      expect((await copy.parked()).join()).to.match(/^\.\.\/x: .*rename it$/)
      await copy.store.remove('photos', [{ key: '../x' }, { key: 'a//b' }])
      await copy.settle()
      expect([copy.copies(), await copy.parked()]).to.deep.equal(['', []])
      expect(keys.join()).not.to.contain('..')
    }),
  )

  it(
    'keeps a version that the first copy cannot open from expiring',
    onCopy(async (copy) => {
      await copy.store.buckets.configure('photos', { versioning: 'Enabled' })
      for (const key of ['bad', 'good']) await copy.put(key)
      copy.unreadable.add('bad')
      await copy.add({ deletes: false })
      await copy.store.buckets.configure('photos', {
        lifecycle: [{ id: 'all', enabled: true, filter: {}, expireDays: 1 }],
      })
      await copy.site.sleep(5 * lifecycleDayMs)
      expect((await copy.store.listPage('photos')).entries.map(({ key }) => key)).to.deep.equal(['bad'])
    }),
  )

  it(
    'sends no encrypted object to a store that ignores encryption',
    onCopy(async (copy) => {
      await copy.add()
      copy.s3.encrypts = false
      await copy.put('secret', '1', { encryption: 'cluster' })
      await copy.settle()
      expect(copy.bucket.versions()).to.deep.equal([])
      expect((await copy.parked()).join()).to.contain('--allow-unencrypted')
      copy.s3.encrypts = true
      await copy.site.sleep(60_000)
      expect(copy.bucket.objects()[0]?.headers).to.include({ 'x-amz-server-side-encryption': 'AES256' })
    }),
  )

  it(
    'sends it there if the operator allows it',
    onCopy(async (copy) => {
      copy.s3.encrypts = false
      await copy.put('secret', '1', { encryption: 'cluster' })
      await copy.add({}, { allowsUnencrypted: true })
      expect(copy.copies()).to.equal('secret=1')
    }),
  )

  it(
    'undoes a write of a killed replicator that arrives after the delete',
    onCopy(async (copy) => {
      await copy.add()
      await copy.site.sleep(2 * settleMs)
      copy.s3.intercept = ({ method }) => (method === 'PUT' ? { kind: 'slow', delayMs: 10_000 } : undefined)
      await copy.put('a')
      await copy.site.sleep(500)
      copy.restart()
      await copy.store.delete('photos', 'a')
      await copy.site.sleep(11_000)
      expect(copy.copies()).to.equal('a=1')
      await copy.site.sleep(2 * settleMs)
      expect(copy.copies()).to.equal('')
    }),
  )

  it(
    'is held after a restore, and then keeps what only the copy has',
    onCopy(async (copy) => {
      await copy.store.buckets.configure('photos', { versioning: 'Enabled' })
      await copy.put('a', 'old')
      await copy.add()
      await copy.put('a', 'new')
      await copy.put('b')
      await copy.settle()
      await pretendRestore(copy, async () => {
        const { entries } = await copy.store.listVersions('photos')
        await copy.store.remove(
          'photos',
          entries.filter(({ isLatest }) => isLatest).map(({ key, versionId }) => ({ key, versionId })),
        )
      })
      expect(await copy.lag()).to.include({ state: 'held' })
      await copy.force()
      await copy.site.sleep(3 * settleMs)
      expect(copy.copies()).to.equal('a=new b=1')
      expect((await copy.parked()).join()).to.contain('the copy is newer')
    }),
  )
})
