/** Encrypted objects through the SDK, on a simulated cluster with a master key. */

import { createHash, randomBytes } from 'node:crypto'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { concatBytes } from '../../../src/base/bytes.ts'
import { encryptedLength, plainBlockBytes } from '../../../src/core/object/encrypted-size.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { withDataKey, wrapClusterKey } from '../../../src/meta/state/object-keys.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { HeadOptions } from '../../../src/sdk/api/object-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { encryptBlocks } from '../../../src/sdk/encryption/encrypt.ts'
import { content } from '../../support/content.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { collect, simulated, streamOf } from './kit.ts'
import { KeyRing } from '../../../src/meta/keys/ring.ts'
import { accessDefault } from '../../../src/core/meta/schema/access-records.ts'

const customerKey = content(101, 32)
const otherKey = content(102, 32)

async function read(store: Store, bucket: string, key: string, options?: HeadOptions): Promise<Uint8Array> {
  return (await store.get(bucket, key, options)).bytes()
}

async function chunkIds(store: Store, bucket: string, key: string): Promise<string[]> {
  return (await store.stat(bucket, key)).chunks.map(({ id }) => id)
}

/** Offsets up to `size`, mostly next to a block boundary. */
function offsets(size: number): fc.Arbitrary<number> {
  const near = fc.tuple(fc.nat(Math.ceil(size / plainBlockBytes)), fc.integer({ min: -1, max: 1 }))
  return fc
    .oneof(
      fc.nat(size),
      near.map(([block, more]) => block * plainBlockBytes + more),
    )
    .map((at) => Math.max(0, Math.min(size - 1, at)))
}

describe('encrypted objects', () => {
  const on = simulated('permissive')

  it(
    'shows plain sizes and stores only cipher text',
    on(async ({ store, bucket }) => {
      for (const size of [0, 1, plainBlockBytes, plainBlockBytes + 1, 3 * plainBlockBytes]) {
        const body = content(size, size)
        let progress = 0
        const onProgress = (bytes: number): number => (progress = bytes)
        const put = await store.put(bucket, 'a', streamOf(body), { encryption: 'cluster', md5: true, onProgress })
        expect(put).to.include({ size, encryption: 'cluster', s3Etag: createHash('md5').update(body).digest('hex') })
        expect([progress, (await store.listPage(bucket)).entries[0]?.size]).to.deep.equal([size, size])
        expect(await read(store, bucket, 'a')).to.deep.equal(body)
        const stored = concatBytes(
          await Promise.all((await chunkIds(store, bucket, 'a')).map((id) => store.chunks.get(id))),
        )
        expect(stored.length).to.equal(encryptedLength(size))
        if (size > 16) expect(Buffer.from(stored).includes(Buffer.from(body.subarray(0, 16)))).to.equal(false)
      }
    }),
  )

  it(
    'reads any range, whatever the chunk size',
    on(async ({ client, bucket }) => {
      const body = content(1, 7 * plainBlockBytes + 100)
      for (const chunkBytes of [64 * 1024, 140_000, 200_000]) {
        const store = client({ chunkBytes })
        await store.put(bucket, 'a', body, { encryption: { customerKey } })
        const object = await store.get(bucket, 'a', { customerKey })
        const ranges = fc.property(offsets(body.length), offsets(body.length), async (a, b) => {
          const [first, last] = [Math.min(a, b), Math.max(a, b)]
          expect(await collect(object.range(first, last).stream({ lend: true }))).to.deep.equal(
            body.subarray(first, last + 1),
          )
        })
        await fc.assert(ranges, { numRuns: 25 })
      }
    }),
  )

  it(
    'rejects a body of another size than was declared',
    on(async ({ store, bucket }) => {
      for (const size of [99_999, 100_001]) {
        const error = await failureOf(
          store.put(bucket, 'a', streamOf(content(1, 100_000)), { size, encryption: 'cluster' }),
        )
        expect(error.message).to.contain(`but ${size} were announced`)
      }
    }),
  )

  it(
    'tells a missing customer key from a wrong one, also for a cached object',
    on(async ({ store, bucket }) => {
      await store.put(bucket, 'a', 'text', { encryption: { customerKey } })
      await store.put(bucket, 'plain', 'text')
      await store.get(bucket, 'a', { customerKey })
      expect((await failureOf(store.get(bucket, 'a'))).details.reason).to.equal('key-required')
      expect((await failureOf(store.get(bucket, 'a', { customerKey: otherKey }))).details.reason).to.equal('wrong-key')
      expect((await failureOf(store.head(bucket, 'a', { customerKey: otherKey }))).details.reason).to.equal('wrong-key')
      expect(await store.head(bucket, 'a')).to.include({ encryption: 'customer', size: 4 })
      expect(await codeOf(store.get(bucket, 'plain', { customerKey }))).to.equal('INVALID_ARGUMENT')
      const short = { encryption: { customerKey: content(1, 31) } }
      expect(await codeOf(store.put(bucket, 'b', 'text', short))).to.equal('INVALID_ARGUMENT')
    }),
  )

  it(
    "follows the bucket's default as soon as it changes, for every kind of body",
    on(async ({ store, client, bucket }) => {
      const [small, large] = [content(1, 1000), content(2, 200_000)]
      for (const [body, bytes] of [
        ['', content(0, 0)],
        [small, small],
        [streamOf(small), small],
        [streamOf(large), large],
      ] as const) {
        const writer = client()
        await writer.put(bucket, 'before', 'text')
        await store.buckets.configure(bucket, { encryption: 'cluster' })
        const s3Etag = createHash('md5').update(bytes).digest('hex')
        expect(await writer.put(bucket, 'a', body, { md5: true })).to.include({ encryption: 'cluster', s3Etag })
        expect(await read(store, bucket, 'a')).to.deep.equal(bytes)
        await store.buckets.configure(bucket, { encryption: null })
        expect((await writer.put(bucket, 'after', 'text')).encryption).to.equal(undefined)
      }
    }),
  )

  it(
    "applies each bucket's default in an atomic commit",
    on(async ({ store, client, bucket }) => {
      await store.buckets.configure(bucket, { encryption: 'cluster' })
      const puts = ['photos', bucket].map((name) => ({
        put: { bucket: name, key: 'a', body: streamOf(content(1, 99)) },
      }))
      expect((await client().commit(puts)).map((result) => result?.encryption)).to.deep.equal([undefined, 'cluster'])
      for (const name of ['photos', bucket]) expect(await read(store, name, 'a')).to.deep.equal(content(1, 99))
    }),
  )

  it(
    'copies between encrypted objects by reference, and otherwise by value',
    on(async ({ store, bucket }) => {
      const body = content(1, 100_000)
      const at = (key: string): { bucket: string; key: string } => ({ bucket, key })
      await store.put(bucket, 'plain', body, { tags: { a: 'b' }, contentType: 'a/b' })
      await store.copy(at('plain'), at('cluster'), { encryption: 'cluster' })
      await store.copy(at('cluster'), at('kept'))
      await store.copy(at('kept'), at('customer'), { encryption: { customerKey } })
      await store.copy({ ...at('customer'), customerKey }, at('other'), { encryption: { customerKey: otherKey } })
      await store.copy({ ...at('other'), customerKey: otherKey }, at('decrypted'))
      const ids = await chunkIds(store, bucket, 'cluster')
      for (const key of ['kept', 'customer', 'other']) expect(await chunkIds(store, bucket, key)).to.deep.equal(ids)
      expect(await read(store, bucket, 'kept')).to.deep.equal(body)
      expect(await read(store, bucket, 'other', { customerKey: otherKey })).to.deep.equal(body)
      expect(await read(store, bucket, 'decrypted')).to.deep.equal(body)
      const expected = { encryption: undefined, tags: { a: 'b' }, contentType: 'a/b' }
      expect(await store.head(bucket, 'decrypted')).to.deep.include(expected)
      await store.buckets.configure(bucket, { encryption: 'cluster' })
      expect((await store.copy(at('plain'), at('default'))).encryption).to.equal('cluster')
    }),
  )

  it(
    'never pairs the key of one version with the chunks of another',
    on(async ({ store, client, cluster, bucket }) => {
      const writer = client()
      const put = (): Promise<unknown> => writer.put(bucket, 'a', 'same text', { encryption: 'cluster', md5: true })
      await put()
      const codes = new Set<string>()
      for (let delayMs = 0; delayMs < 12; delayMs += 0.25) {
        const copy = (): Promise<unknown> =>
          store.copy({ bucket, key: 'a' }, { bucket, key: 'b' }, { encryption: { customerKey } })
        const [code] = await Promise.all([codeOf(cluster.sleep(delayMs).then(copy)), put()])
        codes.add(code)
        if (code === 'none') expect(await (await store.get(bucket, 'b', { customerKey })).text()).to.equal('same text')
      }
      expect([...codes]).to.have.members(['none', 'CHANGED'])
    }),
  )

  it('uses a new block key for each put of a part', async () => {
    const env = { crypto: nodeCrypto, entropy: { bytes: (length: number) => randomBytes(length), unit: () => 0 } }
    const cipherText = async (): Promise<number[]> => {
      const blocks = [{ bytes: content(1, 100), recycle: () => undefined }]
      const source = { next: () => Promise.resolve(blocks.pop()) }
      const stored = []
      for await (const piece of encryptBlocks(env, { dataKey: otherKey, part: 1 }, source)) stored.push(...piece)
      // The 24 bytes before the cipher text are the block's header.
      return stored.slice(24, 124)
    }
    expect(await cipherText()).to.not.deep.equal(await cipherText())
  })

  it('reports an object under a replaced master key as lost', () => {
    const under = (seed: number): KeyRing =>
      new KeyRing({ crypto: nodeCrypto, masterKey: content(seed, 32) }, { access: () => accessDefault })
    const encryption = { kind: 'cluster', data: otherKey }
    wrapClusterKey(under(1), encryption)
    expect(Buffer.from(encryption.data).includes(Buffer.from(otherKey))).to.equal(false)
    expect([...(withDataKey(under(1), { encryption }).encryption?.data ?? [])]).to.deep.equal([...otherKey])
    expect(() => withDataKey(under(2), { encryption }))
      .to.throw(StoreError, 'replaced')
      .with.property('code', 'DATA_LOST')
  })
})
