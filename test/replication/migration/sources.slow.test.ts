/** Migrations from sources that are unusual or misbehave. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { originEntry, withOrigin } from '../../../src/core/s3/client/origin.ts'
import { fitOf, planBucket } from '../../../src/replication/migration/admin/plan.ts'
import type { MigrationStatus } from '../../../src/replication/migration/admin/status.ts'
import { versionsIn } from '../../../src/sim/migration/oracle.ts'
import { ignore } from '../../sim/living.ts'
import { denied, failureOf, isRead, onRig } from './rig.ts'

describe('a migration with bad input', () => {
  it(
    'names a wrong key, changes nothing, and goes on with a new one',
    onRig(async (rig) => {
      const credentials = { ...rig.s3.credentials, accessKeyId: 'other' }
      expect(await failureOf(rig.start({ credentials }))).to.match(/^UNAUTHENTICATED .*InvalidAccessKeyId/)
      expect(await rig.store.buckets.list()).to.deep.equal([])
      rig.put('a')
      rig.fault = (request) => void (isRead(request) && (rig.s3.credentials = credentials))
      expect(await failureOf(rig.pass())).to.match(/^UNAUTHENTICATED .*keeps trying/)
      expect(await rig.parked()).to.equal('')
      await rig.pass()
      await rig.checkEqual()
    }),
  )

  it(
    'refuses a destination that is not empty, or would expire the copies',
    onRig(async (rig) => {
      await rig.store.buckets.create(rig.bucket, {
        config: { lifecycle: [{ id: 'a', enabled: true, filter: {}, expireDays: 1 }] },
      })
      expect(await failureOf(rig.start())).to.match(/^CONDITION_FAILED .*lifecycle rules/)
      await rig.store.put(rig.bucket, 'mine', '')
      expect(await failureOf(rig.start())).to.match(/^CONDITION_FAILED bucket copy is not empty/)
      expect((await rig.store.buckets.get(rig.bucket)).config.versioning).to.equal(undefined)
    }),
  )

  it(
    'waits for a source that throttles, names the cause, and parks nothing',
    onRig(async (rig) => {
      for (const key of 'abc') rig.put(key)
      let untilMs: number | undefined
      rig.fault = (request) => {
        if (isRead(request)) untilMs ??= rig.world.nowMs + 120_000
        return rig.world.nowMs < (untilMs ?? 0) ? { kind: 'refuse', status: 503, code: 'SlowDown' } : undefined
      }
      const errors = new Set<string>()
      expect(await rig.pass({}, ({ error }) => errors.add(error))).to.include({ copied: 3, parked: 0 })
      expect([...errors].join()).to.include('is throttling')
    }),
  )

  it(
    'continues a body that is cut short where it ended, and parks one that never ends',
    onRig(async (rig) => {
      rig.put('cut', 'x'.repeat(1000))
      rig.put('never', 'x'.repeat(1000))
      let cuts = 0
      rig.fault = (request) =>
        isRead(request) && (request.key === 'never' || ++cuts <= 2) ? { kind: 'cut-body' } : undefined
      expect(await rig.pass(rig.unsampled)).to.include({ copied: 1, parked: 1 })
      const ranges = rig.requests.filter(({ key }) => key === 'cut').map(({ headers }) => headers['range'])
      expect(ranges).to.deep.equal([undefined, 'bytes=500-999', 'bytes=750-999'])
      expect(await rig.parked()).to.match(/^never: .*cut short/)
    }),
  )

  it(
    'names a listing that repeats a page or is not sorted, and deletes nothing',
    onRig(async (rig) => {
      for (const key of 'abcde') rig.put(key)
      await rig.pass()
      rig.s3.pageSize = 2
      rig.fault = () => ({ kind: 'repeat-page' })
      expect(await failureOf(rig.pass())).to.match(/^CORRUPT .*repeats/)
      rig.fault = () => undefined
      const versions = rig.source.versions()
      rig.source.versions = () => versions.toReversed()
      expect(await failureOf(rig.pass())).to.match(/^CORRUPT .*not sorted/)
      expect(await rig.keys()).to.equal('a b c d e')
    }),
  )

  it(
    'parks each object that cannot be read with its cause, and copies it once it can be',
    onRig(async (rig) => {
      const faults = {
        denied,
        failing: { kind: 'refuse', status: 500, code: 'InternalError' },
        ghost: { kind: 'refuse', status: 404, code: 'NoSuchKey' },
        lost: { kind: 'refuse', status: 503, code: 'SlowDownRead' },
      } as const
      for (const key of [...Object.keys(faults), 'good', 'good']) rig.put(key)
      rig.fault = ({ key }) => faults[key as keyof typeof faults]
      expect(await rig.pass()).to.include({ copied: 2, parked: 4 })
      expect(await rig.parked()).to.match(/^denied: .*403.*\nfailing: .*500.*\nghost: .*404.*\nlost: .*SlowDownRead/)
      expect((await rig.store.admin.status()).codes.map(({ code }) => code)).to.include('REPLICATION_PARKED')
      rig.source.remove('ghost', rig.source.versionsOf('ghost')[0]!.versionId)
      rig.fault = () => undefined
      expect(await rig.pass()).to.include({ copied: 3, parked: 0 })
      expect(await rig.parked()).to.equal('')
    }),
  )

  it(
    'stops at a quota instead of parking everything',
    onRig(async (rig) => {
      await rig.store.admin.quotas.set(null, { objectsMax: 1 })
      for (const key of 'abc') rig.put(key)
      expect(await failureOf(rig.pass())).to.match(/^QUOTA_EXCEEDED/)
      expect(await rig.parked()).to.equal('')
    }),
  )
})

describe('the passes of a migration', () => {
  it(
    'keeps the order of versions with one time, also of one that was parked, and of those that move',
    onRig(async (rig) => {
      const versions = ['0', '1', '2', '3', '4'].map((text) => rig.put('a', text, { modifiedMs: 1000 }))
      rig.fault = ({ query }) => (query.get('versionId') === versions[2]?.versionId ? denied : undefined)
      await rig.pass()
      rig.fault = () => undefined
      rig.put('a', 'older time', { modifiedMs: 500 })
      expect(await rig.pass()).to.include({ copied: 2, removed: 0 })
      await rig.checkEqual()
      // Each new version lands just below the newest, until no sequence is left there.
      for (let round = 0; round < 8; round++) {
        const newest = rig.source.versionsOf('a')[0]!
        rig.put('a', `between ${round}`)
        rig.source.put('a', newest.bytes, newest)
        await rig.pass()
        await rig.checkEqual()
      }
      rig.source.put('a', versions[0]!.bytes, versions[0])
      await rig.pass()
      await rig.checkEqual()
    }),
  )

  it(
    'resumes inside a key with many versions, and shows a rate and the time left',
    onRig(async (rig) => {
      for (let at = 0; at < 1300; at++) rig.source.delete('key')
      const slow = rig.source.versionsOf('key')[1000]!.versionId
      rig.s3.pageSize = 1001
      // The listing that counts is the second, and stays fast.
      let listings = 0
      rig.fault = ({ query }) =>
        query.get('version-id-marker') === slow && ++listings === 1 ? { kind: 'slow', delayMs: 600_000 } : undefined
      let last: MigrationStatus | undefined
      const passing = rig.pass(rig.unsampled, (status) => (last = status))
      while (last?.done?.versions !== 1001 || last.secondsLeft === null) await rig.sleep(200)
      expect(last.total).to.deep.equal({ versions: 1300, bytes: 0 })
      expect(last.secondsLeft).to.be.closeTo(299 / last.perSecond!.versions, 0.01)
      rig.replicator.crash()
      rig.requests.length = 0
      rig.replicator.start()
      expect(await passing).to.include({ versions: 1300 })
      const marker = rig.requests
        .find(({ query }) => query.has('versions') && !query.has('max-keys'))
        ?.query.get('version-id-marker')
      expect(marker).to.equal(rig.source.versionsOf('key')[999]?.versionId)
      await rig.checkEqual()
    }),
  )

  it(
    'copies the keys that a store in directory order leaves out of its pages',
    onRig(async (rig) => {
      for (const key of ['a', 'dir-2', 'dir.d/x', 'dir.d/y', 'dir.d/z', 'dir.d.txt', 'dir/1', 'dir/2', 'z'])
        rig.put(key)
      // As SeaweedFS: it walks its directories, keeps what is above the marker, and sorts only the page of versions.
      const sorted = rig.source.versions()
      const walked = ['a', 'dir/1', 'dir/2', 'dir-2', 'dir.d/x', 'dir.d/y', 'dir.d/z', 'dir.d.txt', 'z']
      const left = { '': ['dir-2', 'dir.d/x', 'dir.d/y', 'dir.d/z', 'dir.d.txt'], 'dir.': ['dir.d.txt'] }
      rig.source.objects = () => walked.flatMap((key) => rig.source.versionsOf(key))
      rig.fault = ({ query }) => {
        const omitted: readonly string[] = left[(query.get('prefix') ?? '') as keyof typeof left] ?? []
        rig.source.versions = () => sorted.filter(({ key }) => !omitted.includes(key))
        return undefined
      }
      expect(await rig.pass()).to.include({ versions: 9 })
      expect((await rig.finish()).proof.tally).to.include({ versions: 9 })
      expect(await rig.verify()).to.deep.equal([])
      expect(await rig.keys()).to.equal(sorted.map(({ key }) => key).join(' '))
    }),
  )

  for (const versioning of [undefined, 'Enabled'] as const) {
    it(
      `restores the times, ids and ETags of an off-site copy, with versioning ${versioning}`,
      onRig(async (rig) => {
        rig.source.versioning = versioning
        const send = (key: string, number: number, body: Uint8Array | Uint8Array[] = utf8('text')): void => {
          const origin = {
            modifiedMs: number * 1000,
            size: 4,
            versionId: `000000000000000${number}`,
            etag: `${number}`.repeat(32),
          }
          rig.source.put(key, body, {
            headers: { [`x-amz-meta-${originEntry}`]: withOrigin({}, origin)[originEntry]! },
          })
        }
        const current = async (key: string): Promise<unknown[]> => {
          const { versionId, modifiedMs, s3Etag, metadata, parts } = await rig.store.head(rig.bucket, key)
          return [versionId, modifiedMs, s3Etag[0], metadata, parts ?? 0]
        }
        send('a', 1)
        send('b', 2, [utf8('te'), utf8('xt')])
        await rig.pass()
        expect(await current('b')).to.deep.equal(['0000000000000002', 2000, '2', {}, 0])
        send('a', 3)
        await rig.pass()
        expect(await current('a')).to.deep.equal(['0000000000000003', 3000, '3', {}, 0])
        send('a', 1)
        expect((await rig.finish()).equal).to.equal(true)
        expect(await current('a')).to.deep.equal(['0000000000000001', 1000, '1', {}, 0])
        expect(await versionsIn(rig.store, rig.bucket)).to.have.length(versioning ? 3 : 2)
        expect(await rig.verify(true)).to.deep.equal([])
      }),
    )
  }

  it(
    'plans the size, the fit and the losses without a change',
    onRig(async (rig) => {
      rig.put('a', '12345')
      rig.put('customer', 'x', { headers: { 'x-amz-server-side-encryption-customer-algorithm': 'AES256' } })
      rig.source.delete('a')
      rig.source.settings.set(
        'website',
        '<WebsiteConfiguration><IndexDocument>a</IndexDocument></WebsiteConfiguration>',
      )
      const plan = await planBucket(rig.operator, rig.route, { quick: false, concurrency: 2, onBytes: ignore })
      expect(plan).to.deep.include({ versions: 3, markers: 1, bytes: 6, settings: ['versioning'], obstacle: null })
      expect(JSON.stringify(plan.versionLosses)).to.include('SSE-C').and.include('["customer"]')
      expect(plan.losses.map(({ what }) => what)).to.include('the setting website')
      expect(await rig.store.buckets.list()).to.deep.equal([])
      expect(await fitOf(rig.operator, [plan])).to.include({ fits: true, neededBytes: 18 })
      expect(await fitOf(rig.operator, [{ ...plan, bytes: 2 ** 50 }])).to.include({ fits: false })
      await rig.store.admin.quotas.set(null, { bytesMax: 5 })
      expect(await fitOf(rig.operator, [plan])).to.deep.include({ fits: false, exceededQuotas: [null] })
    }),
  )

  it(
    'completes a finish that was interrupted after it had released the bucket',
    onRig(async (rig) => {
      rig.put('a')
      await rig.pass()
      const { jobs } = rig.store.admin
      const { remove } = { ...jobs }
      jobs.remove = () => Promise.reject(new Error('interrupted'))
      expect(await failureOf(rig.finish())).to.include('interrupted')
      jobs.remove = remove
      await rig.store.put(rig.bucket, 'new', '')
      expect(await failureOf(rig.start())).to.include('is being finished')
      expect((await rig.finish()).equal).to.equal(true)
      expect(await rig.keys()).to.equal('a new')
    }),
  )
})
