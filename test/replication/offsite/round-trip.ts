/** A seeded history of a bucket, its off-site copy, and the restore. `HOLDFAST_SEED=n` runs the seeds from n on. */

import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { Seeded } from '../../../src/sim/world/seed.ts'
import { sha256 } from '../../support/content.ts'

export const firstSeed: number = Number(process.env['HOLDFAST_SEED'] ?? 1)

/** A bucket whose rule copies deletes. */
export interface Trip {
  readonly store: Store
  readonly bucket: string
  /** False for SeaweedFS, where a folder object has only its name. */
  readonly keepsFolders: boolean
  readonly largeBytes: number
  /** Waits until the rule has caught up, and returns the parked keys. */
  settle(): Promise<string[]>
  /** The keys that differ. */
  verify(): Promise<string[]>
  restore(into: string): Promise<void>
}

/** Every store can hold these. */
const plainKeys = [
  'a',
  'a b+c',
  'ü/日本',
  '100%',
  'x%3Ay',
  'q?a=b&c#d',
  `<"it's">`,
  'dir/b',
  'dir.txt',
  'dir-2',
  '😀',
  '\uFFFD',
]
/** A store may refuse these, or one of a pair. */
const oddKeys = [
  'dir/',
  'empty/',
  'data',
  'data/part-0',
  'data/x/y',
  'b//c',
  '/lead',
  'up/../x',
  'tab\t',
  'end ',
  'back\\slash',
  'n'.repeat(300),
]

async function put({ store, bucket }: Trip, random: Seeded, key: string, size: number): Promise<void> {
  const mark = String(random.below(1e9))
  await store.put(bucket, key, Buffer.alloc(key.endsWith('/') ? 0 : size, mark), {
    md5: random.chance(0.5),
    contentType: random.pick(['text/plain; charset=UTF-8', 'application/octet-stream', 'image/png']),
    ...(random.chance(0.4) && { encryption: 'cluster' }),
    ...(random.chance(0.5) && { metadata: { mark, note: 'grüße', blank: '', 'snowball-auto-extract': 'true' } }),
    ...(random.chance(0.3) && { tags: { mark, 'a b': 'c+d' } }),
    ...(random.chance(0.3) && {
      headers: {
        'cache-control': 'no-cache',
        'content-disposition': 'attachment',
        'content-language': 'de',
        'content-encoding': 'gzip',
        expires: random.pick(['0', 'Tue, 01 Jan 2030 00:00:00 GMT']),
        'x-amz-storage-class': 'ONEZONE_IA',
      },
    }),
  })
}

export async function objectsOf(store: Store, bucket: string, without: readonly string[] = []): Promise<object[]> {
  const objects: object[] = []
  for (const { key } of (await store.listPage(bucket)).entries) {
    if (without.includes(key)) continue
    const {
      versionId = 'null',
      modifiedMs,
      s3Etag,
      contentType,
      metadata,
      headers,
      tags = {},
      encryption,
      retention,
      legalHold,
      checksum,
    } = await store.head(bucket, key)
    const bytes = sha256(await (await store.get(bucket, key)).bytes())
    objects.push({
      key,
      versionId,
      modifiedMs,
      s3Etag,
      contentType,
      metadata,
      headers,
      tags,
      encryption,
      retention,
      legalHold,
      checksum,
      bytes,
    })
  }
  return objects
}

/** Every object is restored as it was, unless the rule has parked it and `verify` reports it. */
export async function checkRoundTrip(trip: Trip, random: Seeded): Promise<void> {
  const { store, bucket } = trip
  const isVersioned = random.chance(0.5)
  if (isVersioned) await store.buckets.configure(bucket, { versioning: 'Enabled' })
  await put(trip, random, 'large', trip.largeBytes)
  for (let round = 0; round < 3; round++) {
    for (const key of [...plainKeys, ...oddKeys]) {
      if (random.chance(0.5)) await put(trip, random, key, random.pick([0, 1, 100, 5000]))
      else if (random.chance(0.4)) await store.remove(bucket, [{ key }])
    }
    await trip.settle()
  }
  const parked = await trip.settle()
  const reported = await trip.verify()
  expect(parked, 'the parked keys').to.include.members(reported)
  expect(oddKeys).to.include.members(reported)
  const restored = `${bucket}-restored`
  await trip.restore(restored)
  const without = [...reported, ...oddKeys.filter((key) => key.endsWith('/') && !trip.keepsFolders)]
  expect(await objectsOf(store, restored, without)).to.deep.equal(await objectsOf(store, bucket, without))
  const keysOf = async (name: string): Promise<string[]> => (await store.listPage(name)).entries.map(({ key }) => key)
  expect([...(await keysOf(restored)), ...reported]).to.include.members(await keysOf(bucket))
  const { versioning, ...settings } = (await store.buckets.get(restored)).config
  expect(versioning === 'Enabled').to.equal(isVersioned)
  expect(Object.keys(settings).filter((name) => name !== 'owner')).to.deep.equal([])
}
