/** Migrations from the simulated store with the profiles of GCS, R2 and B2. */

import { expect } from 'chai'
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts'
import { planBucket } from '../../../src/replication/migration/admin/plan.ts'
import { withReader } from '../../../src/replication/migration/connect.ts'
import { versionsIn } from '../../../src/sim/migration/oracle.ts'
import { ignore } from '../../sim/living.ts'
import { clouds, playCloud } from '../../support/clouds.ts'
import { collected } from '../../support/peers/client.ts'
import { failureOf, onRig, type Rig } from './rig.ts'

async function fill(rig: Rig): Promise<void> {
  const changes = [
    'a%3A +ü',
    'back',
    '-back',
    'back',
    'gone',
    'gone',
    '-gone',
    'later',
    ...Array<string>(5).fill('k'),
    'z',
    '-z',
  ]
  for (const [at, change] of changes.entries()) {
    if (change.startsWith('-')) rig.source.delete(change.slice(1))
    else rig.put(change, `text ${at}`, { headers: { 'x-amz-meta-note': `note ${at}` } })
    await rig.sleep(5)
  }
  rig.put('page.html', 'compressed', { headers: { 'content-encoding': 'gzip' } })
  rig.source.put('parts', [utf8('one'), utf8('two')])
}

/** GCS has no delete markers, so the markers are judged by the objects that they hide. */
async function expectSameContent({ store, bucket, source }: Rig): Promise<void> {
  const arrived = await versionsIn(store, bucket)
  const here: unknown[] = []
  for (const { key, versionId, isLatest } of arrived.filter(({ isDeleteMarker }) => !isDeleteMarker)) {
    const copy = await store.get(bucket, key, { versionId })
    const { s3Etag, metadata, headers } = copy.head
    here.push([
      key,
      versionId,
      isLatest,
      s3Etag,
      metadata['note'],
      headers?.['content-encoding'],
      fromUtf8(await copy.bytes()),
    ])
  }
  const there = source
    .versions()
    .filter(({ isDeleteMarker }) => !isDeleteMarker)
    .map((version) => {
      const { key, versionId, etag, headers, bytes } = version
      const isLatest = source.objects().includes(version)
      return [key, versionId, isLatest, etag, headers['x-amz-meta-note'], headers['content-encoding'], fromUtf8(bytes)]
    })
  expect(here).to.deep.equal(there)
}

describe('a migration from a cloud service', () => {
  for (const [name, cloud] of Object.entries(clouds)) {
    it(
      `copies, catches up and finishes: ${name}`,
      onRig(async (rig) => {
        playCloud(rig.s3, rig.source, cloud)
        await fill(rig)
        const plan = await planBucket(rig.operator, rig.route, { quick: false, concurrency: 2, onBytes: ignore })
        expect(plan).to.deep.include({ obstacle: null, versionLosses: [] })
        expect(await rig.pass(), await rig.parked()).to.include({ parked: 0, versions: plan.versions })
        await expectSameContent(rig)
        rig.s3.pageSize = 3
        expect(await rig.pass()).to.include({ copied: 0, removed: 0 })
        rig.source.delete('later')
        rig.source.remove('k', rig.source.versionsOf('k').at(-1)!.versionId)
        rig.put('z')
        await rig.finish()
        await expectSameContent(rig)
        expect(await rig.verify(true)).to.deep.equal([])
        expect((await rig.store.buckets.get(rig.bucket)).config.versioning).to.equal(rig.source.versioning)
      }),
    )
  }

  it(
    'keeps the ETag of a composite object, and still parks a damaged one',
    onRig(async (rig) => {
      playCloud(rig.s3, rig.source, clouds.GCS)
      const etag = 'a'.repeat(32)
      rig.put('base64', 'text', { etag: '-CKicn4fknbUCEAE=' })
      rig.put('composed', 'text', { etag, headers: { 'x-goog-component-count': '2' } })
      rig.put('in-parts', 'text', { etag, headers: { 'x-goog-hash': 'crc32c=n03x6A==' } })
      expect(await rig.pass()).to.include({ copied: 3, reread: 3 })
      await rig.checkEqual()
      rig.put('damaged', 'text', { etag })
      expect(await rig.pass()).to.include({ parked: 1 })
    }),
  )

  it(
    "reports rules in Google's format, and applies none of them",
    onRig(async (rig) => {
      playCloud(rig.s3, rig.source, clouds.GCS)
      const rule = '<Rule><Action><Delete/></Action><Condition><Age>30</Age></Condition></Rule>'
      rig.source.settings.set('lifecycle', `<LifecycleConfiguration>${rule}</LifecycleConfiguration>`)
      rig.source.settings.set('cors', '<CorsConfig><Cors><Origins><Origin>*</Origin></Origins></Cors></CorsConfig>')
      const plan = await planBucket(rig.operator, rig.route, { quick: true, concurrency: 1, onBytes: ignore })
      expect(plan.losses.map(({ what }) => what)).to.include.members(['lifecycle rule 1', 'the CORS rules'])
      expect(plan.settings).to.deep.equal(['versioning'])
    }),
  )

  it(
    'reads null versions from a store that lists them but refuses their id',
    onRig(async (rig) => {
      playCloud(rig.s3, rig.source, clouds.R2)
      rig.s3.profile = (request, backend) =>
        request.query.has('versions') ? backend.plain(request) : clouds.R2.profile(request, backend)
      await fill(rig)
      await rig.pass()
      rig.source.delete('later')
      await rig.finish()
      await expectSameContent(rig)
    }),
  )

  it(
    'learns nothing about the store from a 400 for one object',
    onRig(async (rig) => {
      const headers = { 'x-amz-server-side-encryption-customer-algorithm': 'AES256' }
      rig.put('locked', 'old', { versionId: 'null', headers })
      rig.put('plain', 'old', { versionId: 'null' })
      for (const key of ['locked', 'plain']) rig.put(key, 'newer')
      const { env, signal } = rig.operator
      await withReader(env, rig.route.source, rig.s3.credentials, async (reader) => {
        const head = (key: string) => reader.head('source', { key, versionId: 'null' }, { signal })
        expect(await failureOf(head('locked'))).to.include('answered 400')
        expect(await head('plain')).to.include({ size: 3 })
        rig.fault = () => ({ kind: 'refuse', status: 400, code: 'InvalidArgument' })
        for (const what of ['tags', 'retention', 'legalHold'] as const) {
          expect(await failureOf(reader[what]('source', { key: 'plain' }, { signal }))).to.include('answered 400')
        }
      })
    }),
  )

  it(
    'resumes a listing of generations after any of its entries',
    onRig(async (rig) => {
      playCloud(rig.s3, rig.source, clouds.GCS)
      await fill(rig)
      rig.s3.pageSize = 2
      const { env, signal } = rig.operator
      await withReader(env, rig.route.source, rig.s3.credentials, async (reader) => {
        const all = (await collected(reader.versions('source', { signal }))).flat()
        expect(all).to.have.length(16)
        for (const [at, { key, versionId }] of all.entries()) {
          const rest = await collected(reader.versions('source', { signal, after: key, afterVersionId: versionId }))
          expect(rest.flat()).to.deep.equal(all.slice(at + 1))
          expect(await reader.exists('source', { key, versionId }, { signal })).to.equal(true)
        }
      })
    }),
  )

  it(
    'takes a listing in an unknown format for an error, not for an empty bucket',
    onRig(async (rig) => {
      const entries = '<Objects><Object><Key>a</Key></Object></Objects>'
      const body = utf8(`<ListVersionsResult><IsTruncated>false</IsTruncated>${entries}</ListVersionsResult>`)
      rig.s3.profile = (request, { plain }) => (request.query.has('versions') ? { status: 200, body } : plain(request))
      expect(await failureOf(rig.start())).to.match(/^CORRUPT .*unknown format, with entries in Objects/)
    }),
  )
})
