/** Attributes, digests, versions and pages through the SDK, on a simulated cluster. */

import { createHash } from 'node:crypto'
import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import type { AttributeOptions } from '../../../src/sdk/api/object-types.ts'
import { content } from '../../support/content.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { simulated, streamOf } from './kit.ts'

const md5Of = (bytes: Uint8Array | string): string => createHash('md5').update(bytes).digest('hex')
const checksum = { algorithm: 'CRC32', type: 'FULL_OBJECT', value: 'AAAAAA==' } as const
const attributes = {
  headers: { 'cache-control': 'no-store' },
  tags: { team: 'web' },
  owner: { name: 'ana', number: 7 },
  acl: [{ grantee: 'AllUsers', permission: 'READ' }],
} as const satisfies AttributeOptions

describe('attributes and versions in the SDK', () => {
  const on = simulated('off')

  it(
    'stores attributes and digests, and shows them in head, get and pages',
    on(async ({ store, bucket }) => {
      const body = content(1, 150_000)
      const put = await store.put(bucket, 'a', streamOf(body), {
        ...attributes,
        md5: true,
        digests: () => ({ checksum }),
      })
      const head = await store.head(bucket, 'a')
      expect(put.s3Etag).to.equal(md5Of(body))
      expect(head).to.deep.include({ ...attributes, checksum, s3Etag: put.s3Etag, size: body.length })
      expect((await store.get(bucket, 'a')).head).to.deep.equal(head)
      expect((await store.listPage(bucket)).entries[0]).to.deep.include({ s3Etag: put.s3Etag, checksum })
      expect((await store.put(bucket, 'empty', '', { md5: true })).s3Etag).to.equal(md5Of(''))
    }),
  )

  it(
    'stores nothing if the digests hook throws, and keeps its error as a cause',
    on(async ({ store, bucket }) => {
      const refusal = new Error('bad digest')
      const error = await failureOf(store.put(bucket, 'a', 'text', { digests: () => Promise.reject(refusal) }))
      expect(error).to.include({ code: 'INVALID_ARGUMENT', outcome: 'definite', cause: refusal })
      expect((await failureOf(store.head(bucket, 'a'))).details.reason).to.equal('no-key')
      expect((await failureOf(store.head('missing', 'a'))).details.reason).to.equal('no-bucket')
    }),
  )

  it(
    'shares the commits of concurrent puts, and fails only the refused ones',
    on(async ({ store, bucket }) => {
      // Empty puts become ready in the same turn, once an earlier put has checked the bucket.
      await store.put(bucket, 'first', '')
      const bad = [{ legalHold: true }, { tags: { a: 'x'.repeat(300) } }, { tags: { a: 1 as unknown as string } }]
      const options = [...bad, ...Array.from({ length: 20 }, () => attributes)]
      const codes = await Promise.all(options.map((one, i) => codeOf(store.put(bucket, `k${i}`, '', one))))
      expect(codes.slice(0, 3)).to.not.include('none')
      expect(new Set(codes.slice(3))).to.deep.equal(new Set(['none']))
      await store.put(bucket, 'second', '')
      const puts = await Promise.all(options.slice(3).map((one, i) => store.put(bucket, `k${i}`, '', one)))
      // The puts of one commit have the same version.
      expect(new Set(puts.map(({ version }) => version)).size).to.be.below(puts.length)
    }),
  )

  it(
    'checks ifS3Match in puts, copies and atomic commits',
    on(async ({ store, bucket }) => {
      expect(await codeOf(store.put(bucket, 'a', '1', { ifS3Match: '*' }))).to.equal('NOT_FOUND')
      const { s3Etag } = await store.put(bucket, 'a', '1')
      expect(await codeOf(store.put(bucket, 'a', '2', { ifS3Match: '' }))).to.equal('INVALID_ARGUMENT')
      const name = { bucket, key: 'a' }
      expect(await codeOf(store.copy(name, name, { ifS3Match: md5Of('') }))).to.equal('CONDITION_FAILED')
      const commit = (ifS3Match: string): Promise<unknown> =>
        store.commit([{ put: { ...name, body: '2', ifS3Match } }, { put: { bucket, key: 'b', body: '3', md5: true } }])
      expect(await codeOf(commit(md5Of('')))).to.equal('CONDITION_FAILED')
      expect(await codeOf(store.head(bucket, 'b'))).to.equal('NOT_FOUND')
      await commit(s3Etag)
      expect((await store.head(bucket, 'b')).s3Etag).to.equal(md5Of('3'))
    }),
  )

  it(
    'never serves cached attributes that another client has changed',
    on(async ({ store, bucket, client }) => {
      const other = client()
      await store.put(bucket, 'a', 'text', attributes)
      Object.assign((await store.get(bucket, 'a')).head.tags ?? {}, { team: 'changed by the caller' })
      expect((await store.get(bucket, 'a')).head.tags).to.deep.equal(attributes.tags)
      await other.update(bucket, 'a', { tags: {} })
      expect((await store.get(bucket, 'a')).head.tags ?? {}).to.deep.equal({})
      await other.buckets.configure(bucket, { versioning: 'Enabled' })
      expect((await store.get(bucket, 'a')).head.versionId).to.equal('null')
    }),
  )

  it(
    'replaces what a copy is given, and inherits no rights',
    on(async ({ store, bucket }) => {
      await store.put(bucket, 'a', 'text', { ...attributes, metadata: { m: '1' } })
      await store.copy({ bucket, key: 'a' }, { bucket, key: 'b' }, { metadata: {}, contentType: 'a/b' })
      const expected = { metadata: {}, contentType: 'a/b', tags: attributes.tags, acl: undefined, owner: undefined }
      expect(await store.head(bucket, 'b')).to.deep.include(expected)
    }),
  )

  it(
    'reads, pages and removes versions',
    on(async ({ store, bucket }) => {
      await store.buckets.configure(bucket, { versioning: 'Enabled' })
      const { versionId } = await store.put(bucket, 'a', 'first')
      const opened = await store.get(bucket, 'a', { range: [0, 0] })
      await store.put(bucket, 'a', 'second')
      expect([await opened.range(1, 2).text(), await opened.range(3).text()]).to.deep.equal(['ir', 'st'])
      expect(await (await store.get(bucket, 'a', { versionId })).text()).to.equal('first')
      expect(await (await store.get(bucket, 'a')).text()).to.equal('second')
      const outcomes = await store.remove(bucket, [{ key: 'a\0' }, { key: 'a' }, { key: 'a', versionId, ifSize: 1 }])
      const shown = outcomes.map((one) => (isStoreError(one) ? one.code : one.deleteMarker))
      expect(shown).to.deep.equal(['INVALID_ARGUMENT', true, 'CONDITION_FAILED'])
      const first = await store.listVersions(bucket, { limit: 2 })
      expect(first.entries.map(({ isLatest, isDeleteMarker }) => [isLatest, isDeleteMarker])).to.deep.equal([
        [true, true],
        [false, false],
      ])
      const rest = await store.listVersions(bucket, { after: first.next?.after, afterVersionId: first.next?.id })
      expect([rest.entries.map((one) => one.versionId), rest.next]).to.deep.equal([[versionId], undefined])
    }),
  )

  it(
    'stores and lists keys that are no clean paths',
    on(async ({ store, bucket }) => {
      const keys = ['../x', 'a//b', 'dir/']
      for (const key of keys) await store.put(bucket, key, key)
      const listed = []
      for await (const { key } of store.list(bucket)) listed.push(key)
      expect(listed).to.deep.equal(keys)
      const page = await store.listPage(bucket, { delimiter: '/', limit: 2 })
      expect(page).to.deep.equal({ entries: [], prefixes: ['../', 'a/'], next: { after: 'a/' } })
    }),
  )

  it(
    'refuses cluster encryption without a master key, and still takes a customer key',
    on(async ({ store, bucket }) => {
      const error = await failureOf(store.put(bucket, 'a', 'text', { encryption: 'cluster' }))
      expect(error).to.include({ code: 'USAGE', outcome: 'definite' })
      expect(error.message).to.contain('--master-key-file')
      await store.put(bucket, 'a', 'text', { encryption: { customerKey: content(1, 32) } })
    }),
  )
})
