/** Invalid arguments from untyped callers are refused completely, with a definite outcome, before anything is sent. */

import { Readable } from 'node:stream'
import { expect } from 'chai'
import { isStoreError, type StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type {
  ByteRange,
  CallLimits,
  CommitOperation,
  ListEntry,
  ObjectEntry,
  Store,
} from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'

async function failureOf(work: () => Promise<unknown>): Promise<StoreError> {
  try {
    await work()
  } catch (error) {
    if (isStoreError(error)) return error
    throw error
  }
  throw new Error('it was accepted')
}

/** Never called: a compile-time check. */
export async function entriesHaveTheirTypes(store: Store): Promise<number> {
  let bytes = 0
  for await (const entry of store.list('photos')) bytes += entry.size
  for await (const entry of store.list('photos', { prefix: 'a' })) {
    const object: ObjectEntry = entry
    bytes += object.size
  }
  for await (const entry of store.list('photos', { delimiter: '/' })) {
    const either: ListEntry = entry
    // @ts-expect-error a common prefix has no size
    bytes += entry.size
    if (!either.isPrefix) bytes += either.size
  }
  return bytes
}

describe('malformed calls', () => {
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    cluster = await createFakeCluster(3)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 2000 })
  })

  afterEach(() => store.close())

  async function expectRefused(name: string, work: () => Promise<unknown>): Promise<void> {
    const { code, outcome } = await failureOf(work)
    expect({ code, outcome }, name).to.deep.equal({ code: 'INVALID_ARGUMENT', outcome: 'definite' })
    expect(cluster.meta.calls, name).to.deep.equal([])
  }

  const place = { bucket: 'photos', key: 'a' }
  const operations: readonly unknown[] = [
    undefined,
    null,
    'put',
    [],
    {},
    { putt: place },
    { put: undefined },
    { put: null },
    { put: 'photos/a' },
    { put: { key: 'a', body: 'x' } },
    { put: { bucket: 'photos', body: 'x' } },
    { put: { bucket: 7, key: 'a', body: 'x' } },
    { put: { bucket: 'photos', key: 7, body: 'x' } },
    { put: place },
    { put: { ...place, body: null } },
    { put: { ...place, body: 7 } },
    { put: { ...place, body: {} } },
    { put: { ...place, body: 'x', metadata: 'm' } },
    { put: { ...place, body: 'x', metadata: { m: 7 } } },
    { put: { ...place, body: 'x', metadata: { m: '\ud800' } } },
    { put: { ...place, body: 'x', metadata: { '\ud800': 'm' } } },
    { put: { ...place, body: 'x', contentType: 7 } },
    { put: { ...place, body: 'x', contentType: '\ud800' } },
    { put: { ...place, body: 'x', size: '7' } },
    { put: { ...place, body: 'x', ifMatch: {} } },
    { put: { ...place, body: 'x', onProgress: 7 } },
    { put: { ...place, body: 'x' }, delete: place },
    { delete: {} },
    { delete: { bucket: 'photos' } },
    { copy: place },
    { copy: { ...place, fromBucket: 'photos' } },
  ]

  it('refuses every malformed operation of a commit before anything is sent', async () => {
    for (const operation of operations) {
      const good: CommitOperation = { put: { ...place, body: 'x' } }
      const list = [good, operation] as CommitOperation[]
      await expectRefused(JSON.stringify(operation) ?? 'undefined', () => store.commit(list))
    }
    for (const list of [undefined, null, {}, 'put', []]) {
      await expectRefused(JSON.stringify(list) ?? 'undefined', () => store.commit(list as unknown as CommitOperation[]))
    }
  })

  it('refuses a commit with more metadata pairs than a node accepts, before a body is stored', async () => {
    const metadata = Object.fromEntries(Array.from({ length: 171 }, (_, i) => [`n${i}`, '']))
    const puts = Array.from({ length: 128 }, (_, i) => ({
      put: { bucket: 'photos', key: `k${i}`, body: 'x', metadata },
    }))
    await expectRefused('128 times 171 pairs', () => store.commit(puts))
  })

  it('refuses non-string names in every call', async () => {
    for (const bad of [undefined, null, 7, {}, ['photos']]) {
      const name = bad as unknown as string
      const calls: Record<string, () => Promise<unknown>> = {
        putBucket: () => store.put(name, 'a', 'x'),
        putKey: () => store.put('photos', name, 'x'),
        getBucket: () => store.get(name, 'a'),
        getKey: () => store.get('photos', name),
        stat: () => store.stat('photos', name),
        delete: () => store.delete('photos', name),
        copyFrom: () => store.copy({ bucket: 'photos', key: name }, place),
        copyTo: () => store.copy(place, bad as unknown as typeof place),
        list: () => store.list(name).next(),
        makeBucket: () => store.buckets.create(name),
        removeBucket: () => store.buckets.delete(name),
        chunkGet: () => store.chunks.get(name),
        chunkPut: () => store.chunks.put(bad as unknown as Uint8Array),
      }
      for (const [call, work] of Object.entries(calls)) await expectRefused(`${call} ${JSON.stringify(bad)}`, work)
    }
  })

  it('refuses invalid limits, names the option, and closes the given stream', async () => {
    for (const bad of [{ signal: {} }, { signal: null }, { signal: new AbortController() }, { timeoutMs: '5s' }]) {
      const limits = bad as unknown as CallLimits
      const [option = ''] = Object.keys(bad)
      const body = Readable.from(['x'])
      const calls: Record<string, () => Promise<unknown>> = {
        put: () => store.put('photos', 'a', body, limits),
        get: () => store.get('photos', 'a', limits),
        list: () => store.list('photos', limits).next(),
        makeBucket: () => store.buckets.create('photos', limits),
        chunkPut: () => store.chunks.put(new Uint8Array(1), limits),
        status: () => store.admin.status(limits),
      }
      for (const [call, work] of Object.entries(calls)) {
        await expectRefused(`${call} with ${option}`, work)
        expect((await failureOf(work)).message).to.include(`the option ${option} is`)
      }
      expect(body.destroyed).to.equal(true)
    }
  })

  it('refuses an invalid range and quotes it', async () => {
    await store.put('photos', 'a', 'x')
    for (const bad of ['0-5', [0], 5]) {
      const { code, message } = await failureOf(() => store.get('photos', 'a', { range: bad as unknown as ByteRange }))
      expect(code).to.equal('INVALID_ARGUMENT')
      expect(message).to.include(`range ${JSON.stringify(bad)} is not valid`)
    }
  })

  it('fails a call after close with a definite outcome', async () => {
    await store.close()
    for (const work of [() => store.get('photos', 'a'), () => store.put('photos', 'a', 'x')]) {
      const { code, outcome } = await failureOf(work)
      expect([code, outcome]).to.deep.equal(['CANCELLED', 'definite'])
    }
  })

  it('reports durable replicas only for newly stored data', async () => {
    expect((await store.put('photos', 'full', 'x')).durable).to.equal(3)
    expect(await store.put('photos', 'empty', '')).not.to.have.property('durable')
  })

  it('refuses an invalid address, such as one with a scheme', () => {
    for (const address of ['', 'meta', 'meta:0', 'meta:99999', 'http://meta:7400', 'meta:7400/']) {
      expect(() => createClient(cluster.env, { meta: [address] }), address).to.throw('is not host:port')
    }
  })
})
