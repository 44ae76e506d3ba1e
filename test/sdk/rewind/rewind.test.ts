/** `store.rewind` on a simulated cluster: against a model, and with each feature of a bucket. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { type Simulated, simulated } from '../objects/kit.ts'
import { contents, finish, mark, refusal, rewind, versions } from './kit.ts'

const change = fc.record({
  key: fc.constantFrom('a', 'a/b', 'ab', 'é/c'),
  text: fc.constantFrom('', 'x', 'y', undefined),
})
const changes = fc.array(change, { maxLength: 8 })
const scenario = fc.record({
  unversioned: changes,
  early: changes,
  late: changes,
  deleteNewer: fc.boolean(),
  limit: fc.integer({ min: 1, max: 5 }),
})

describe('store.rewind', () => {
  const test = simulated('required')
  const versioned = (body: (given: Simulated) => Promise<void>) =>
    test(async (given) => {
      await given.store.buckets.configure(given.bucket, { versioning: 'Enabled' })
      await body(given)
    })

  it(
    'lists, plans, rewinds, repeats and undoes as a model does',
    test(async ({ store }) => {
      let runs = 0
      const property = fc.property(scenario, async ({ unversioned, early, late, ...options }) => {
        const bucket = `model-${runs++}`
        const model = new Map<string, string>()
        const play = async (all: typeof early): Promise<Record<string, string>> => {
          for (const { key, text } of all) {
            await (text === undefined ? store.remove(bucket, [{ key }]) : store.put(bucket, key, text))
            if (text === undefined) model.delete(key)
            else model.set(key, text)
          }
          return Object.fromEntries(model)
        }
        await store.buckets.create(bucket)
        await play(unversioned)
        await store.buckets.configure(bucket, { versioning: 'Enabled' })
        const [past, at, present] = [await play(early), await mark(store, bucket), await play(late)]
        const before = await versions(store, bucket)
        const start = await store.rewind.begin(bucket, { at })
        const listed = []
        for await (const { key } of store.rewind.list(start, { delimiter: '/' })) listed.push(key)
        expect(listed).to.deep.equal(
          Object.keys(past)
            .map((key) => key.replace(/\/.*/, '/'))
            .sort(),
        )
        const plan = await finish(store, start, { ...options, dryRun: true })
        expect(await versions(store, bucket)).to.deep.equal(before)
        expect(await finish(store, start, options)).to.deep.equal(plan)
        expect(await contents(store, bucket)).to.deep.equal(options.deleteNewer ? past : { ...present, ...past })
        const after = await versions(store, bucket)
        expect(after).to.include.members(before)
        await rewind(store, bucket, at, options)
        expect(await versions(store, bucket)).to.deep.equal(after)
        await rewind(store, bucket, start.startedMs, { deleteNewer: true })
        expect(await contents(store, bucket)).to.deep.equal(present)
      })
      await fc.assert(property, { numRuns: 20 })
    }),
  )

  it(
    'removes no null version, and skips keys whose history has a gap',
    test(async ({ store, bucket }) => {
      expect(await refusal(mark(store, bucket))).to.include('has no versioning')
      for (const key of ['null', 'gap', 'kept']) await store.put(bucket, key, 'first')
      await store.buckets.configure(bucket, { versioning: 'Enabled' })
      const { versionId } = await store.put(bucket, 'gap', 'second')
      const at = await mark(store, bucket)
      for (const key of ['gap', 'kept']) await store.put(bucket, key, 'late')
      await store.remove(bucket, [{ key: 'gap', versionId }])
      const start = await store.rewind.begin(bucket, { at })
      await store.buckets.configure(bucket, { versioning: 'Suspended' })
      expect(await refusal(finish(store, start))).to.include('is not enabled')
      expect(await refusal(mark(store, bucket))).to.include('is suspended')
      await store.put(bucket, 'null', 'late')
      await store.buckets.configure(bucket, { versioning: 'Enabled' })
      expect(await rewind(store, bucket, at, { deleteNewer: true })).to.deep.equal({
        gap: 'unknown',
        kept: 'restore',
        null: 'unknown',
      })
    }),
  )

  it(
    'restores attributes and encryption, also if the content is the same',
    versioned(async ({ store, bucket }) => {
      const [customerKey, other] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]
      const attributes = {
        tags: { a: 'b' },
        metadata: { c: 'd' },
        acl: [{ grantee: 'AllUsers', permission: 'READ' }],
      } as const
      await store.put(bucket, 'plain', 'text', attributes)
      await store.put(bucket, 'cluster', 'text', { encryption: 'cluster' })
      await store.put(bucket, 'customer', 'text', { encryption: { customerKey } })
      const at = await mark(store, bucket)
      await store.put(bucket, 'plain', 'text')
      for (const from of [
        { bucket, key: 'cluster' },
        { bucket, key: 'customer', customerKey },
      ]) {
        await store.copy(from, from, { encryption: { customerKey: other } })
      }
      expect(Object.values(await rewind(store, bucket, at))).to.deep.equal(['restore', 'restore', 'restore'])
      expect(await rewind(store, bucket, at)).to.deep.equal({})
      expect(await store.head(bucket, 'plain')).to.deep.include(attributes)
      expect(await (await store.get(bucket, 'cluster')).text()).to.equal('text')
      expect(await (await store.get(bucket, 'customer', { customerKey })).text()).to.equal('text')
    }),
  )

  it(
    "obeys the bucket's later settings",
    versioned(async ({ store, bucket }) => {
      await store.put(bucket, 'a', 'text', { md5: true, acl: [{ grantee: 'AllUsers', permission: 'READ' }] })
      const at = await mark(store, bucket)
      await store.delete(bucket, 'a')
      await store.buckets.configure(bucket, {
        encryption: 'cluster',
        ownership: 'BucketOwnerEnforced',
        objectLock: { defaultRetention: { mode: 'COMPLIANCE', days: 1 } },
        lifecycle: [{ id: 'old', enabled: true, filter: { prefix: 'logs/' }, noncurrentDays: 1 }],
      })
      const warned = async (age: string, prefix = '') =>
        (await store.rewind.begin(bucket, { at: age, prefix })).warnings.join()
      expect(await warned('2d')).to.match(/logs\/. may have removed.*default retention/)
      expect((await warned('2h')) + (await warned('2d', 'other/'))).not.to.include('may have removed')
      const start = await store.rewind.begin(bucket, { at })
      expect((await store.rewind.step(start)).outcomes[0]?.note).to.include('without its ACL')
      expect(await store.head(bucket, 'a')).to.nested.include({ encryption: 'cluster', 'retention.mode': 'COMPLIANCE' })
      expect(await rewind(store, bucket, at)).to.deep.equal({})
      expect(await rewind(store, bucket, start.startedMs, { deleteNewer: true })).to.deep.equal({ a: 'delete' })
    }),
  )

  it(
    'dates a multipart object by its completion',
    versioned(async ({ store, bucket }) => {
      const upload = await store.uploads.create(bucket, 'a')
      const part = await store.uploads.putPart(upload, 1, 'part')
      const open = await mark(store, bucket)
      const { s3Etag } = await store.uploads.complete(upload, [part])
      const complete = await mark(store, bucket)
      expect(await rewind(store, bucket, open, { deleteNewer: true })).to.deep.equal({ a: 'delete' })
      await rewind(store, bucket, complete)
      expect(await store.head(bucket, 'a')).to.include({ s3Etag, parts: 1 })
    }),
  )

  it(
    'dates imported versions by their source, and changes no replica',
    versioned(async ({ store, bucket }) => {
      const id = 'ab'.repeat(16)
      await store.replica.pair(bucket, { id, side: 1, role: 'replica', prefix: '', twoWay: false, peer: 'minio/b' })
      const session = await store.replica.open(bucket, { id, generation: 1 })
      for (const ms of [5000, 7000]) {
        const place = {
          key: 'a',
          versionId: `${id}-${ms}`,
          isForeign: true,
          sequence: ms * 1024,
          modifiedMs: ms,
          updated: 0,
        }
        const version = { ...place, size: 4, etag: '', s3Etag: id, isDeleteMarker: false, isEncrypted: false }
        await session.put({ version, contentType: 'text/plain', metadata: {} }, String(ms), { keepsAge: true })
      }
      expect(await rewind(store, bucket, 6000)).to.deep.equal({ a: 'failed' })
      await store.replica.unpair(bucket)
      await rewind(store, bucket, 6000)
      expect(await contents(store, bucket)).to.deep.equal({ a: '5000' })
    }),
  )
})
