/** `holdfast fsck` on stripes: a missing member is not a lost chunk, and below k members the ranges are exact. */

import { expect } from 'chai'
import { type StripeRecord, stripeRecord } from '../../../../src/core/meta/stripes/schema.ts'
import { nodeCrypto } from '../../../../src/drivers/system/crypto.ts'
import { formatChunkId } from '../../../../src/model/ids.ts'
import type { LostRange } from '../../../../src/sdk/api/maintenance-types.ts'
import { bucket, chunkBytes, onStripes, type StripeCluster } from '../../../support/stripes.ts'
import { crash, fsckOf, holdfast, idAt, nodeAt, oneStripe, pauseRepair, rot } from './stripes-kit.ts'

interface Stored {
  readonly key: string
  readonly bytes: Uint8Array
  readonly options?: { readonly versionId?: string | undefined; readonly customerKey?: Uint8Array }
}

/** One object of each kind, with chunks of several lengths. */
async function storeEachKind(cluster: StripeCluster): Promise<Stored[]> {
  const { store } = cluster
  await store.buckets.configure(bucket, { versioning: 'Enabled' })
  const customerKey = cluster.content(32)
  const [old, secret] = [cluster.content(4 * chunkBytes), cluster.content(5 * chunkBytes + 99)]
  const { versionId } = await store.put(bucket, 'versions', old)
  await store.put(bucket, 'secret', secret, { encryption: { customerKey } })
  const upload = await store.uploads.create(bucket, 'parts')
  const bodies = [1, 2, 3, 4].map(() => cluster.content(chunkBytes * 1.25))
  const parts = await Promise.all(bodies.map((body, i) => store.uploads.putPart(upload, i + 1, body)))
  await store.uploads.complete(upload, parts, { partBytesMin: 0 })
  return [
    { key: 'plain', bytes: await cluster.put('plain', 7.5) },
    { key: 'versions', bytes: old, options: { versionId } },
    { key: 'versions', bytes: await cluster.put('versions', 4) },
    { key: 'secret', bytes: secret, options: { customerKey } },
    { key: 'parts', bytes: Buffer.concat(bodies) },
  ]
}

/** Both ends of each range must be unreadable, and all bytes between the ranges must be right. */
async function expectExact(cluster: StripeCluster, { key, bytes, options }: Stored, all: readonly LostRange[]) {
  const ranges = all.filter((lost) => lost.key === key && lost.versionId === options?.versionId)
  expect(ranges, `the ranges of ${key}`).not.to.have.length(0)
  const reader = cluster.client(`reader of ${key} ${options?.versionId}`, { retryMs: 500 })
  const read = async (first: number, last: number): Promise<Uint8Array> =>
    (await reader.get(bucket, key, { ...options, range: [first, last] })).bytes()
  let at = 0
  for (const [first, last] of [...ranges.map(({ range }) => range), [bytes.length, 0] as const]) {
    if (first > at) expect(Buffer.from(await read(at, first - 1)).equals(bytes.subarray(at, first))).to.equal(true)
    for (const end of first < bytes.length ? [first, last] : []) {
      const code = await read(end, end).catch((error: { code: string }) => error.code)
      expect(code, `byte ${end} of ${key}`).to.be.oneOf(['DATA_LOST', 'UNAVAILABLE'])
    }
    at = last + 1
  }
  await reader.close()
}

describe('fsck of stripes', () => {
  it(
    'counts m missing members as under-replicated, and a third loss as the ranges of the missing data (erasure rule 10)',
    onStripes({}, async (cluster) => {
      const stripe = await oneStripe(cluster)
      const whole = { code: 0, verdict: 'whole', stripes: 1, chunks: 6, parityChunks: 2, bytes: 4 * chunkBytes }
      expect(await fsckOf(cluster, '--deep')).to.include({ ...whole, short: 0, copiesRead: 6 })
      await crash(cluster, nodeAt(stripe, 1), nodeAt(stripe, 4))
      for (const flags of [[], ['--deep']]) {
        const found = await fsckOf(cluster, ...flags)
        expect(found).to.deep.include({ code: 0, verdict: 'degraded', short: 2, lost: 0, lostRanges: [] })
      }
      await crash(cluster, nodeAt(stripe, 3))
      const found = await fsckOf(cluster)
      expect(found).to.include({ code: 6, verdict: 'lost', lost: 2, ruined: 0, short: 1 })
      expect(found.lostRanges.map(({ key, range, chunks, ruined }) => [key, range, chunks, ruined])).to.deep.equal(
        [1, 3].map((i) => ['cat', [i * chunkBytes, (i + 1) * chunkBytes - 1], [formatChunkId(idAt(stripe, i))], 0]),
      )
      // The first range was lost only with the third node.
      expect(found.lostRanges[0]?.sinceMs).to.equal(found.lostRanges[1]?.sinceMs)
      const { code, out } = await holdfast(cluster, 'fsck')
      expect(code).to.equal(6)
      expect(out).to.match(/^unavailable: .* cannot be decoded: bring nodes back/)
      expect(out).to.match(/photos\/cat +65536-131071 .* readable\n/)
      cluster.node(nodeAt(stripe, 4)).start()
      await cluster.until('a parity chunk restores the data', async () => (await fsckOf(cluster)).code === 0)
    }),
  )

  it(
    'names exactly the unreadable bytes of plain, multipart and encrypted objects, and of old versions',
    onStripes({ env: (env) => ({ ...env, crypto: nodeCrypto }) }, async (cluster) => {
      const stored = await storeEachKind(cluster)
      await cluster.convert()
      await pauseRepair(cluster)
      await crash(cluster, 's1', 's2', 's3')
      const { lostRanges } = await fsckOf(cluster)
      for (const object of stored) await expectExact(cluster, object, lostRanges)
    }),
  )

  it(
    'says which ranges a returning disk restores',
    onStripes({}, async (cluster) => {
      const stripe = await oneStripe(cluster)
      const ruinedOf = async (): Promise<number[]> => {
        const { ruined, lostRanges } = await fsckOf(cluster, '--deep')
        return [ruined, ...lostRanges.map((lost) => lost.ruined)]
      }
      rot(cluster, stripe, 0)
      rot(cluster, stripe, 4)
      await crash(cluster, nodeAt(stripe, 2))
      // The return of member 2 would also let the corrupt member 0 be decoded.
      expect(await ruinedOf()).to.deep.equal([0, 0, 0])
      rot(cluster, stripe, 5)
      expect(await ruinedOf()).to.deep.equal([1, 1, 0])
      expect((await holdfast(cluster, 'fsck')).out).to.match(/ 0-65535 .* still lost\n.* 131072-196607 .* readable\n/)
    }),
  )

  it(
    'ignores the data and parity of a deleted object',
    onStripes({ config: (config) => ({ ...config, gcGraceMs: 600_000 }) }, async (cluster) => {
      const stripe = await oneStripe(cluster)
      await cluster.store.delete(bucket, 'cat')
      rot(cluster, stripe, 5)
      await crash(cluster, nodeAt(stripe, 0), nodeAt(stripe, 1), nodeAt(stripe, 4))
      expect(await fsckOf(cluster, '--deep')).to.deep.include({ code: 0, short: 0, lost: 0, badCopies: [] })
    }),
  )

  for (const finder of ['fsck --deep', 'the scrub']) {
    it(
      `rebuilds the corrupt data and parity that ${finder} finds`,
      onStripes({ nodes: 7 }, async (cluster) => {
        const { admin } = cluster.store
        const stripe = await oneStripe(cluster)
        const ids = [2, 5].map((position) => formatChunkId(idAt(stripe, position)))
        rot(cluster, stripe, 2)
        rot(cluster, stripe, 5)
        const states = async (): Promise<string[]> =>
          (await admin.scrub.status()).findings.map(({ chunk, state }) => `${chunk} ${state}`).sort()
        if (finder === 'the scrub') {
          await admin.scrub.start()
          await cluster.until('both are found', async () => (await states()).length === 2, 600_000, 1000)
        }
        const found = await fsckOf(cluster, '--deep')
        expect(found).to.include({ code: 6, verdict: 'corrupt', lost: 0, short: 2 })
        const bad = found.badCopies.map(({ chunk, parity, objects }) => [chunk, parity, objects.map(({ key }) => key)])
        expect(bad).to.have.deep.members([
          [ids[0], undefined, ['cat']],
          [ids[1], true, ['cat']],
        ])
        expect((await holdfast(cluster, 'fsck', '--deep')).out).to.match(/corrupt parity +photos\/cat/)
        await admin.repair.resume()
        const repaired = ids.map((id) => `${id} repaired`).sort()
        await cluster.until('both are repaired', async () => (await states()).join() === repaired.join())
        expect(await fsckOf(cluster, '--deep')).to.include({ code: 0, verdict: 'whole', copiesRead: 6 })
      }),
    )
  }

  it(
    'reports a stripe record that contradicts the chunk records',
    onStripes({}, async (cluster) => {
      const stripe = await oneStripe(cluster)
      const data = stripe.record.data.map((member, i) => ({
        ...member,
        ...(i === 0 && { length: 5 }),
        ...(i === 1 && { id: 7 }),
      }))
      const record: StripeRecord = { ...stripe.record, data }
      const { points, queries } = cluster.leadership.context
      const get = points.records.get.bind(points.records) as (key: Uint8Array, schema: unknown) => unknown
      Object.assign(points.records, {
        get: (key: Uint8Array, schema: unknown) => (schema === stripeRecord ? record : get(key, schema)),
      })
      Object.assign(queries, { stripesFrom: async () => [{ id: stripe.id, record }] })
      const found = await fsckOf(cluster)
      expect(found).to.include({ code: 6, verdict: 'corrupt', lost: 0 })
      expect(found.badStripes.map(({ chunk, problem }) => [chunk, problem])).to.deep.include.members([
        [formatChunkId(idAt(stripe, 0)), 'the member has 65536 bytes instead of 5'],
        [formatChunkId(7), 'the member has no chunk record'],
        [formatChunkId(idAt(stripe, 1)), 'the chunk names a stripe that does not list it'],
      ])
      expect((await holdfast(cluster, 'fsck')).out).to.match(/^corrupt: the records of some stripes/)
    }),
  )

  it(
    'counts each stripe once across the pages of a deep check',
    onStripes({}, async (cluster) => {
      await cluster.put('cat', 100)
      await cluster.convert()
      const found = await fsckOf(cluster, '--deep')
      expect(found).to.include({ verdict: 'whole', stripes: 25, parityChunks: 50, copiesRead: 150 })
    }),
  )
})
