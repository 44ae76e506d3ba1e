/** Versions from another store, imported and then used through the SDK of a secure cluster. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import type { ImportedObject, ImportSession } from '../../../src/sdk/api/replication/replica-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { copyVersion } from '../../../src/replication/copy/copy-version.ts'
import { compareSites } from '../../../src/replication/copy/compare.ts'
import { simulated } from './kit.ts'

/** Oldest first: from Holdfast, MinIO, AWS, SeaweedFS and Backblaze B2. */
const ids = [
  '0000000000000021',
  '0d3c7c5e-0a54-4a0e-9d0b-6f1f0a9f3b11',
  '3/L4kqtJl40Nr8X8gdRQBpUMLUo+rmSp.d_',
  '6764f1c2a9b0e3d45c1f0a7b8e9d2c3f',
  `4_z${'27c88f1d182b'.repeat(8)}_t0041`,
]
const key = 'cat'
const terms = {
  id: 'ab'.repeat(16),
  side: 1,
  role: 'replica',
  prefix: '',
  twoWay: false,
  peer: 'minio/photos',
} as const

function objectOf(versionId: string, s3Etag = 'ab'.repeat(16)): ImportedObject {
  const place = { key, versionId, isForeign: true, sequence: 5000 * 1024, modifiedMs: 5000, updated: 0 }
  const content = { size: versionId.length, etag: '', s3Etag, isDeleteMarker: false, isEncrypted: false }
  return { version: { ...place, ...content }, contentType: 'text/plain', metadata: {} }
}

async function openReplica(store: Store, bucket: string): Promise<ImportSession> {
  await store.buckets.configure(bucket, { versioning: 'Enabled' })
  await store.replica.pair(bucket, terms)
  return store.replica.open(bucket, { id: terms.id, generation: 1 })
}

async function moveIn(store: Store, bucket: string, all = ids): Promise<void> {
  const session = await openReplica(store, bucket)
  for (const id of all) await session.put(objectOf(id), utf8(id), { keepsAge: true })
  await store.replica.unpair(bucket)
}

/** Lists one version at a time. */
async function listed(store: Store, bucket: string, each?: (id: string) => Promise<unknown>): Promise<string[]> {
  const all: string[] = []
  for (let from = {}; ;) {
    const { entries, next } = await store.listVersions(bucket, { limit: 1, ...from })
    for (const entry of entries) {
      if (!('versionId' in entry)) continue
      all.unshift(entry.versionId)
      await each?.(entry.versionId)
    }
    if (next === undefined) return all
    from = { after: next.after, afterVersionId: next.id }
  }
}

describe('versions from another store', () => {
  const test = simulated('required')

  it(
    'reads, tags, copies and lists each by its id',
    test(async ({ store, bucket }) => {
      await moveIn(store, bucket)
      expect(await listed(store, bucket)).to.deep.equal(ids)
      for (const versionId of ids) {
        await store.update(bucket, key, { versionId, tags: { seen: 'yes' } })
        expect(await store.head(bucket, key, { versionId })).to.deep.include({ versionId, tags: { seen: 'yes' } })
        expect(await (await store.get(bucket, key, { versionId })).text()).to.equal(versionId)
        await store.copy({ bucket, key, versionId }, { bucket, key: 'copy' })
        expect(await (await store.get(bucket, 'copy')).text()).to.equal(versionId)
      }
    }),
  )

  it(
    'misses no version when each marker of a listing is deleted',
    test(async ({ store, bucket }) => {
      const all = ['null', ...ids.toReversed()]
      await moveIn(store, bucket, all)
      expect(await listed(store, bucket, (versionId) => store.remove(bucket, [{ key, versionId }]))).to.deep.equal(all)
    }),
  )

  it(
    'is checked once by fsck, also across its pages',
    test(async ({ store, bucket }) => {
      const before = (await store.admin.fsck()).objects
      const session = await openReplica(store, bucket)
      const count = 520
      const versions = Array.from({ length: count }, (_, n) => {
        const object = objectOf(`foreign-version-${n}`)
        return { ...object, version: { ...object.version, size: 0, sequence: object.version.sequence + 2 * n } }
      })
      for (const one of versions) await session.put(one, utf8(''))
      expect(await store.admin.fsck()).to.include({ verdict: 'whole', objects: before + count })
    }),
  )

  it(
    'keeps ETags, checksums and parts, also a multipart ETag without its parts',
    test(async ({ store, bucket }) => {
      const session = await openReplica(store, bucket)
      const [whole = '', short = '', parted = ''] = ids
      const s3Etag = `${'cd'.repeat(16)}-2`
      const checksum = { algorithm: 'CRC32', type: 'COMPOSITE', value: 'AAAAAA==-2' } as const
      await session.put({ ...objectOf(whole, s3Etag), checksum }, utf8(whole))
      await session.put(objectOf(short, '1A2B3C4D'), utf8(short))
      async function* parts() {
        for (const text of [parted.slice(0, 5), parted.slice(5)]) yield { size: text.length, body: utf8(text) }
      }
      await session.putParts({ ...objectOf(parted, s3Etag), checksum }, parts())
      const head = (versionId: string) => store.head(bucket, key, { versionId })
      expect(await head(whole)).to.deep.include({ s3Etag, checksum })
      expect(await head(short)).to.include({ s3Etag: '1A2B3C4D' })
      expect(await head(parted)).to.deep.include({ s3Etag, checksum, parts: 2 })
      const sizes = []
      const source = await store.replica.read(bucket, { key, versionId: parted })
      for await (const { size } of source?.object?.parts() ?? []) sizes.push(size)
      expect(sizes).to.deep.equal([5, parted.length - 5])
    }),
  )

  it(
    'is copied to a second site with the same ids',
    test(async ({ store, bucket }) => {
      await moveIn(store, bucket)
      const [source, destination] = [bucket, `${bucket}-west`].map((name) => ({ store, bucket: name }))
      if (source === undefined || destination === undefined) expect.fail('two sites')
      await store.buckets.create(destination.bucket)
      const { signal } = new AbortController()
      const session = await openReplica(store, destination.bucket)
      const link = { source, destination, session, signal, onContent: () => Promise.resolve() }
      for (const versionId of ids.toReversed()) await copyVersion(link, { key, versionId })
      expect(await listed(store, destination.bucket)).to.deep.equal(ids)
      const kinds = []
      for await (const { kind } of compareSites(source, destination, { prefix: '', signal })) kinds.push(kind)
      expect(kinds).to.deep.equal(ids.map(() => 'equal'))
    }),
  )
})
