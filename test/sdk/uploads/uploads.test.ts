/** `store.uploads` on simulated clusters: reading composites, listing, access, failures and garbage collection. */

import { expect } from 'chai'
import { concatBytes } from '../../../src/base/bytes.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { PartEntry, PutPartOptions, UploadName } from '../../../src/sdk/api/upload-types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { content } from '../../support/content.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { chunkBytes, identityOf, SecureCluster } from '../../storage/access/kit.ts'
import { simulated, streamOf } from '../objects/kit.ts'

/** Stores the bodies as the parts 2, 4, 6 and so on. */
async function putParts(store: Store, upload: UploadName, bodies: readonly Uint8Array[], options?: PutPartOptions) {
  const parts: PartEntry[] = []
  for (const [i, body] of bodies.entries()) parts.push(await store.uploads.putPart(upload, 2 * i + 2, body, options))
  return parts
}

async function read(store: Store, { bucket, key }: Pick<UploadName, 'bucket' | 'key'>): Promise<Uint8Array> {
  return (await store.get(bucket, key)).bytes()
}

describe('multipart uploads', () => {
  const on = simulated('permissive')

  for (const encryption of [undefined, 'cluster'] as const) {
    it(
      `locates only the chunks of a range beyond the first page${encryption ? ', if encrypted' : ''}`,
      on(async ({ store, bucket, cluster }) => {
        const bodies = [3, 530 * chunkBytes + 5, chunkBytes, 9, 2 * chunkBytes + 1].map((size, i) => content(i, size))
        const whole = concatBytes(bodies)
        const upload = await store.uploads.create(bucket, 'parts', { encryption })
        await store.uploads.complete(upload, await putParts(store, upload, bodies, { replicas: 1 }))
        await store.put(bucket, 'plain', whole, { replicas: 1, encryption })
        const located: number[] = []
        const env = cluster.process({ tls: true, node: identityOf('meta', 'm1') })
        const open: typeof env.net.open = (address, method) =>
          env.net.open(address, {
            ...method,
            decodeReply: (bytes) => {
              const reply = method.decodeReply(bytes)
              const { manifestPage } = reply as holdfast.v1.MetaReply
              if (manifestPage) located.push(manifestPage.chunks.length)
              return reply
            },
          })
        const reader = createClient(
          { ...env, net: { ...env.net, open } },
          { meta: cluster.metas.map((one) => one.address) },
        )
        for (const key of ['parts', 'plain']) {
          const object = await reader.get(bucket, key)
          for (let first = 511 * chunkBytes; first < whole.length; first += chunkBytes / 2 + 1) {
            const wanted = whole.subarray(first, first + chunkBytes)
            const got = await object.range(first, first + chunkBytes - 1).bytes()
            expect(Buffer.compare(got, wanted), `${key} at ${first}`).to.equal(0)
            const [calls, pieces] = [located.length, [] as Uint8Array[]]
            for await (const piece of object.range(first, first + chunkBytes - 1).stream()) pieces.push(piece)
            expect(Buffer.compare(concatBytes(pieces), wanted), `${key} streamed at ${first}`).to.equal(0)
            expect(located.length - calls).to.be.at.most(2)
          }
        }
        expect(Math.max(...located)).to.be.within(1, 4)
        await reader.close()
      }),
    )
  }

  it(
    'reads a composite of several pages, with a staged part, whole and by range',
    on(async ({ store, bucket }) => {
      const sizes = [3, chunkBytes + 1, 0, 513 * chunkBytes + 5, 7, 0]
      const bodies = sizes.map((size, i) => content(i + 1, size))
      const whole = concatBytes(bodies)
      const upload = await store.uploads.create(bucket, 'a', { contentType: 'text/x', metadata: { by: 'me' } })
      await store.uploads.complete(upload, await putParts(store, upload, bodies, { replicas: 1 }))
      const object = await store.get(bucket, 'a')
      expect(object.head).to.deep.include({
        size: whole.length,
        parts: 6,
        contentType: 'text/x',
        metadata: { by: 'me' },
      })
      expect(Buffer.compare(await object.bytes(), whole)).to.equal(0)
      expect((await store.stat(bucket, 'a')).chunks).to.have.length(518)
      for (const first of [
        0,
        2,
        chunkBytes + 3,
        510 * chunkBytes,
        whole.length - 13,
        whole.length - 7,
        whole.length - 1,
      ]) {
        const last = Math.min(whole.length - 1, first + 9)
        expect(await object.range(first, last).bytes(), `from ${first}`).to.deep.equal(whole.subarray(first, last + 1))
      }
      const { parts, hasMore } = await store.uploads.partsOf(bucket, 'a', { after: 2, limit: 3 })
      const start = chunkBytes + 4
      expect(parts.map(({ number, offset }) => [number, offset])).to.deep.equal([
        [3, start],
        [4, start],
        [5, whole.length - 7],
      ])
      expect(hasMore).to.equal(true)
    }),
  )

  it(
    'makes an empty object from an empty part',
    on(async ({ store, bucket }) => {
      const upload = await store.uploads.create(bucket, 'a', { encryption: 'cluster' })
      await store.uploads.complete(upload, await putParts(store, upload, [new Uint8Array(0)]))
      expect(await read(store, upload)).to.have.length(0)
      expect((await store.uploads.partsOf(bucket, 'a')).parts).to.have.length(1)
    }),
  )

  it(
    "encrypts parts with the upload's key, also by the bucket's default",
    on(async ({ store, bucket }) => {
      const bodies = [content(1, 70_000), content(2, 1), content(3, 140_000)]
      const whole = concatBytes(bodies)
      const customerKey = content(9, 32)
      const own = await store.uploads.create(bucket, 'own', { encryption: { customerKey } })
      const refused = (options: PutPartOptions) => failureOf(store.uploads.putPart(own, 1, streamOf(whole), options))
      expect((await refused({})).details.reason).to.equal('key-required')
      expect((await refused({ customerKey: content(8, 32) })).details.reason).to.equal('wrong-key')
      await store.uploads.complete(own, await putParts(store, own, bodies, { customerKey }))
      const object = await store.get(bucket, 'own', { customerKey })
      expect(await object.bytes()).to.deep.equal(whole)
      expect(await object.range(69_999, 70_002).bytes()).to.deep.equal(whole.subarray(69_999, 70_003))

      await store.buckets.configure(bucket, { encryption: 'cluster' })
      const upload = await store.uploads.create(bucket, 'default')
      const result = await store.uploads.complete(upload, await putParts(store, upload, bodies))
      expect(result).to.include({ size: whole.length, encryption: 'cluster' })
      expect(await read(store, upload)).to.deep.equal(whole)
    }),
  )

  it(
    'changes nothing if the digests refuse the parts, and repeats its answer without them',
    on(async ({ store, bucket }) => {
      const upload = await store.uploads.create(bucket, 'a')
      const parts = await putParts(store, upload, [content(1, 10)], { md5: true })
      const refuse = (): never => {
        throw new Error('no')
      }
      expect(await codeOf(store.uploads.complete(upload, parts, { digests: refuse }))).to.equal('INVALID_ARGUMENT')
      const s3Etag = `${'a'.repeat(32)}-1`
      const first = await store.uploads.complete(upload, parts, { digests: () => ({ s3Etag }) })
      expect(first.s3Etag).to.equal(s3Etag)
      expect(await store.uploads.complete(upload, parts, { digests: refuse })).to.deep.equal(first)
    }),
  )

  it(
    'lists uploads by key and age, and parts by number, in pages',
    on(async ({ store, bucket }) => {
      const made: UploadName[] = []
      for (const key of ['b', 'a/1', 'b', 'a/2', 'c', 'b']) made.push(await store.uploads.create(bucket, key))
      const seen: string[] = []
      for (let next: { after: string; id?: string | undefined } | undefined = { after: '' }; next !== undefined;) {
        const page = await store.uploads.list(bucket, {
          delimiter: '/',
          limit: 1,
          after: next.after,
          afterUploadId: next.id,
        })
        seen.push(...page.prefixes, ...page.entries.map(({ uploadId }) => uploadId))
        next = page.next as typeof next
      }
      expect(seen).to.deep.equal(['a/', ...[0, 2, 5, 4].map((i) => made[i]!.uploadId)])
      expect((await store.uploads.list(bucket, { prefix: 'a/2' })).entries).to.deep.equal([made[3]])
      expect((await store.uploads.list(bucket, { after: 'b' })).entries).to.deep.equal([made[4]])

      for (const number of [10_000, 64, 1, 65]) await store.uploads.putPart(made[0]!, number, 'x')
      const page = await store.uploads.parts(made[0]!, { after: 1, limit: 2 })
      expect([page.parts.map(({ number }) => number), page.hasMore]).to.deep.equal([[64, 65], true])
    }),
  )

  it(
    'asks for the rights of S3, and reads the parts of an object only for its readers',
    on(async ({ cluster, store, bucket }) => {
      const user = async (name: string, policy: string): Promise<Store> =>
        cluster.client({ tls: true, credentials: await store.access.users.add(name, { policies: [policy] }) })
      const [writer, reader] = [await user('writer', 'writeonly'), await user('reader', 'readonly')]
      const upload = await writer.uploads.create(bucket, 'a')
      expect(upload.owner?.name).to.equal('writer')
      const parts = await putParts(writer, upload, [content(1, 10)])
      const denied = [
        () => reader.uploads.create(bucket, 'a'),
        () => reader.uploads.get(upload),
        () => reader.uploads.putPart(upload, 1, 'x'),
        () => reader.uploads.complete(upload, parts),
        () => reader.uploads.abort(upload),
        () => writer.uploads.list(bucket),
        () => writer.uploads.complete(upload, parts, { ifS3Match: '*' }),
        () => writer.uploads.partsOf(bucket, 'a'),
      ]
      for (const call of denied) expect(await codeOf(call()), String(call)).to.equal('PERMISSION_DENIED')
      await writer.uploads.complete(upload, parts)
      expect((await reader.uploads.partsOf(bucket, 'a')).parts).to.have.length(1)
      expect(await read(reader, upload)).to.deep.equal(content(1, 10))
    }),
  )
})

describe('multipart uploads under failures', () => {
  const graceMs = 10_000
  const bodies = [content(1, 100), content(2, chunkBytes + 1)]

  async function started(metas = 1, gcGraceMs = graceMs) {
    const cluster = new SecureCluster('off', metas, { gcGraceMs })
    return { cluster, store: await cluster.start() }
  }

  it('continues an upload after its client and the meta leader have died', async () => {
    const { cluster, store } = await started(3)
    const first = cluster.client({ tls: false })
    const upload = await cluster.run(first.uploads.create('photos', 'a'))
    await cluster.run(putParts(first, upload, bodies))
    await cluster.run(first.close())
    cluster.metas.find((meta) => meta.node?.status().role === 'leader')!.crash()
    await cluster.pass(20_000)
    const { entries } = await cluster.run(store.uploads.list('photos'))
    const { parts } = await cluster.run(store.uploads.parts(entries[0]!))
    await cluster.run(store.uploads.complete(upload, parts))
    expect(await cluster.run(read(store, upload))).to.deep.equal(concatBytes(bodies))
  })

  it('keeps a composite for its copy and for a reader of the old version, and then frees every chunk', async () => {
    const { cluster, store } = await started()
    const chunks = async (): Promise<number> => (await cluster.run(store.admin.fsck())).chunks
    const upload = await cluster.run(store.uploads.create('photos', 'a'))
    const parts = await cluster.run(putParts(store, upload, [...bodies, content(3, 5)]))
    await cluster.run(store.uploads.complete(upload, parts.slice(0, 2)))
    const copy = { bucket: 'photos', key: 'b' }
    await cluster.run(store.copy(upload, copy))
    await cluster.run(store.delete('photos', 'a'))
    await cluster.pass(2 * graceMs)
    expect(await chunks()).to.equal(3)
    const old = await cluster.run(store.get('photos', 'b'))
    await cluster.run(store.put('photos', 'b', ''))
    await cluster.pass(graceMs / 2)
    expect(await cluster.run(old.bytes())).to.deep.equal(concatBytes(bodies))
    await cluster.pass(graceMs)
    expect(await chunks()).to.equal(0)
    expect(cluster.metas[0]!.peek()?.(keys.manifest(upload.uploadId))).to.equal(undefined)
  })

  it('aborts the uploads of a deleted bucket', async () => {
    const { cluster, store } = await started()
    await cluster.run(putParts(store, await cluster.run(store.uploads.create('photos', 'a')), bodies))
    await cluster.run(store.buckets.delete('photos'))
    await cluster.pass(2 * graceMs)
    expect((await cluster.run(store.admin.fsck())).chunks).to.equal(0)
    expect((await cluster.run(store.admin.status())).bytes).to.equal(0)
  })

  it('names lost parts and composites in fsck, but not the parts that were dropped', async () => {
    const { cluster, store } = await started(1, 600_000)
    const uploads = []
    for (const key of ['open', 'done', 'aborted']) {
      const upload = await cluster.run(store.uploads.create('photos', key))
      uploads.push({ upload, parts: await cluster.run(putParts(store, upload, bodies)) })
    }
    const [open, done, aborted] = uploads
    for (const storage of cluster.storages) storage.crash()
    await cluster.pass(10_000)
    await cluster.run(store.uploads.complete(done!.upload, done!.parts.slice(1)))
    await cluster.run(store.uploads.abort(aborted!.upload))
    const found = await cluster.run(store.admin.fsck())
    expect(found).to.include({ lost: 5, objects: 1 })
    const { uploadId } = open!.upload
    expect(found.lostRanges.map(({ key, part, range }) => [key, part, range])).to.deep.equal([
      ['done', undefined, [0, chunkBytes]],
      ['open', { uploadId, number: 2 }, [0, 99]],
      ['open', { uploadId, number: 4 }, [0, chunkBytes]],
    ])
  })
})
