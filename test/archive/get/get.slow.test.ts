/** `archive get` on a simulated cluster, from real points. */

import { createHash } from 'node:crypto'
import { expect } from 'chai'
import { getJobName, newGetJob } from '../../../src/model/archive/get.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { keyOf, newKey } from '../../meta/keys/kit.ts'
import { type GetCluster, onArchive } from './kit.ts'

const customerKey = keyOf(7)
const bytesOf = (length: number, seed = 'a'): Uint8Array =>
  createHash('shake128', { outputLength: length }).update(seed).digest()
const sumOf = (bytes: Uint8Array): string => createHash('md5').update(bytes).digest('hex')

/** All that a client can see of each version. */
async function contentOf(store: Store, bucket: string, prefix = ''): Promise<unknown[]> {
  const found: unknown[] = []
  for await (const version of store.replica.versions(bucket, { prefix })) {
    const { key, versionId, isDeleteMarker, modifiedMs } = version
    found.push({ key, versionId, isDeleteMarker, modifiedMs })
    if (isDeleteMarker) continue
    const options = { versionId, ...(key.startsWith('customer') && { customerKey }) }
    const { bucket: _, version: __, etag, ...head } = await store.head(bucket, key, options)
    const parts = version.parts && (await store.uploads.partsOf(bucket, key, options)).parts
    const content = sumOf(await (await store.get(bucket, key, options)).bytes())
    found.push(head, content, parts ? parts.map((part) => ({ ...part, modifiedMs: 0 })) : etag)
  }
  return found
}

function damagePack({ archived }: GetCluster, at: number): void {
  for (const [name, { bytes }] of archived.stored) if (name.startsWith('packs/')) bytes[at]! ^= 1
}

/** The store refuses one read of a pack, after `during` has run. */
function failOnce({ archived }: GetCluster, read: number, during: () => Promise<unknown>): void {
  let reads = 0
  archived.before = async (call, name) => {
    if (call !== 'get' || !name.startsWith('packs/') || ++reads !== read) return
    await during()
    throw new StoreError('INVALID_ARGUMENT', 'the store refuses')
  }
}

describe('archive get', () => {
  it(
    'brings versions, markers, attributes, parts, locks and encrypted objects, after a key rotation',
    onArchive(async (cluster) => {
      const store = cluster.admin
      await store.put('photos', 'doc', 'the null version')
      await store.buckets.configure('photos', { versioning: 'Enabled', objectLock: {} })
      const retention = { mode: 'COMPLIANCE', untilMs: 1_900_000_000_000 } as const
      const attributes = {
        metadata: { a: 'b' },
        tags: { c: 'd' },
        contentType: 'text/plain',
        retention,
        legalHold: true,
      }
      await store.put('photos', 'doc', 'locked', { ...attributes, md5: true })
      await store.delete('photos', 'doc')
      await store.admin.defaults.set({ kmsKeys: ['app'] })
      const kms = { keyId: 'alias/app' }
      const kinds = [['plain'], ['cluster', 'cluster'], ['customer', { customerKey }], ['kms', { kms }]] as const
      for (const [name, encryption] of kinds) {
        for (const size of [0, 70_000]) await store.put('photos', name, bytesOf(size), { encryption })
        const upload = await store.uploads.create('photos', `${name}/parts`, { ...attributes, encryption })
        const options = { md5: true, partBytesMin: 0, ...(name === 'customer' && { customerKey }) }
        const parts = [
          [2, 70_000],
          [70, 9],
          [71, 0],
        ].map(([n, size]) => store.uploads.putPart(upload, n!, bytesOf(size!), options))
        await store.uploads.complete(upload, await Promise.all(parts), options)
      }
      await store.put('photos', 'cluster/large', bytesOf(1_100_000), { encryption: 'cluster' })
      const settings = {
        encryption: 'cluster',
        kms,
        objectLock: { defaultRetention: { mode: 'GOVERNANCE', days: 1 } },
      } as const
      await store.buckets.configure('photos', {
        ...settings,
        lifecycle: [{ id: 'all', enabled: true, filter: {}, expireDays: 1 }],
      })
      const [before, { id }] = [await contentOf(store, 'photos'), await cluster.point()]
      await store.put('photos', 'doc', 'after the point')
      await store.admin.masterKey.rotate(newKey, { wait: true })
      await cluster.point()
      await store.admin.masterKey.retire()
      cluster.files.set('m1', [newKey])
      const { failure, missing, point } = await cluster.get('photos', 'back', id)
      expect([failure, missing, point]).to.eql([undefined, [], undefined])
      expect(await contentOf(store, 'back')).to.eql(before)
      expect((await store.buckets.get('back')).config).to.eql({ ...settings, versioning: 'Enabled' })
      await store.put('back', 'doc', 'writable')
      expect(await (await store.get('back', 'doc')).text()).to.equal('writable')
    }),
  )

  it(
    'resumes a prefix after a failure, and takes no other writes meanwhile',
    onArchive(async (cluster) => {
      const store = cluster.admin
      for (const key of ['a', 'b/1', 'b/2', 'b/3', 'c']) await store.put('photos', key, key)
      await store.buckets.configure('photos', { versioning: 'Suspended' })
      await store.delete('photos', 'b/3')
      await cluster.point()
      let refusal: unknown
      failOnce(cluster, 2, async () => (refusal = await store.put('back', 'b/2', 'mine').catch(String)))
      expect(await cluster.get('photos/b/', 'back')).to.deep.include({ missing: [], done: { items: 3, bytes: 6 } })
      expect(refusal).to.contain('archive get --cancel back')
      expect(await contentOf(store, 'back')).to.eql(await contentOf(store, 'photos', 'b/'))
    }),
  )

  it(
    'names an object with a damaged chunk, and brings the others',
    onArchive(async (cluster) => {
      const store = cluster.admin
      for (const key of ['bad', 'good']) await store.put('photos', key, bytesOf(70_000, key))
      await cluster.point()
      damagePack(cluster, 100)
      expect((await cluster.get('photos', 'back')).missing.join('\n')).to.match(/^bad: .*damaged.*$/)
      expect(await contentOf(store, 'back')).to.eql(await contentOf(store, 'photos', 'good'))
    }),
  )

  for (const by of ['id', 'time', 'latest'] as const) {
    it(
      `passes from a machine without the point's key to one that has it, by ${by}`,
      onArchive(async (cluster) => {
        const store = cluster.admin
        await store.put('photos', 'a', 'content')
        const put = cluster.archived.put.bind(cluster.archived)
        cluster.archived.put = (...file) => cluster.sleep(300).then(() => put(...file))
        const { id, image } = await cluster.point()
        const wanted = { id, time: new Date(Math.ceil(image.timeMs)).toISOString(), latest: 'latest' }[by]
        const stop = new AbortController()
        let keyless: Promise<void> | undefined
        const { failure } = await cluster.get('photos', 'back', wanted, async () => {
          keyless = cluster.runArchiver('b', [keyOf(9)], stop.signal)
          await cluster.sleep(2000)
          expect((await store.admin.jobs.get(getJobName('back'))).flows[0]?.error).to.include('master key')
        })
        stop.abort()
        await keyless
        expect([failure, await contentOf(store, 'back')]).to.eql([undefined, await contentOf(store, 'photos')])
      }),
    )
  }

  it(
    'refuses with the cause, and changes nothing',
    onArchive(async (cluster) => {
      const store = cluster.admin
      await store.buckets.create('live')
      for (const bucket of ['photos', 'live']) await store.put(bucket, 'a', bucket)
      await store.volumes.create('vm', { size: 4096 })
      await cluster.point(['live'])
      const state = () =>
        Promise.all([store.buckets.list(), store.buckets.get('live'), contentOf(store, 'live'), store.volumes.list()])
      const before = await state()
      for (const [cause, source, into, point] of [
        ['bucket live exists', 'photos', 'live'],
        ['volume vm exists', 'vm', 'vm'],
        ['left out bucket live', 'live', 'back'],
        ['no bucket or volume', 'other', 'back'],
        ['no object', 'photos/z', 'back'],
        ['no point', 'photos', 'back', 'abc'],
        ['name', 'photos', '.volumes'],
        ['name', 'vm', 'vm/data'],
      ] as const) {
        expect((await cluster.get(source, into, point)).failure?.message).to.contain(cause)
      }
      expect(await state()).to.eql(before)
      const credentials = await store.access.users.add('ann', { policies: ['readwrite'] })
      const job = newGetJob('back', { archive: 'main', point: 'latest', source: 'photos', isVolume: false })
      const denied = cluster.client({ tls: true, credentials }).admin.jobs.create(job)
      expect(await denied.catch((error: unknown) => error)).to.include({ code: 'PERMISSION_DENIED' })
    }),
  )

  it(
    'brings an attached volume and its snapshot, which share their layers again',
    onArchive(async (cluster) => {
      const { volumes } = cluster.admin
      const size = 256 * 1024
      const read = async (name: string): Promise<string> => {
        const opened = await volumes.open(name)
        try {
          return sumOf(await opened.read(0, size))
        } finally {
          await opened.close()
        }
      }
      await volumes.create('vm', { size })
      const volume = await volumes.open('vm', { mode: 'write-through' })
      await volume.write(0, bytesOf(100_000))
      await volumes.snapshot('vm', 'monday')
      await volume.write(50_000, bytesOf(100_000, 'b'))
      const { image } = await cluster.point()
      const [now, monday] = [sumOf(await volume.read(0, size)), await read('vm@monday')]
      failOnce(cluster, 2, async () => {})
      expect((await cluster.get('vm', 'back')).done).to.eql({ items: 2, bytes: image.bytes })
      await cluster.get('vm@monday', 'old')
      expect([await read('back'), await read('back@monday'), await read('old')]).to.eql([now, monday, monday])
      expect(await volumes.info('old')).to.include({ readOnly: false })
      damagePack(cluster, 150_000)
      expect((await cluster.get('vm', 'part')).missing.join('\n')).to.match(/^vm: .*$/)
      expect((await volumes.list()).map(({ name }) => name))
        .to.contain('part@monday')
        .and.not.contain('part')
    }),
  )
})
