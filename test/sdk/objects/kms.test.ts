/** The names of KMS keys in the SDK, on a simulated secure cluster. */

import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { kmsNameOf, kmsNamesMax } from '../../../src/model/objects/kms.ts'
import type { KmsKey } from '../../../src/sdk/api/object-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { failureOf } from '../../support/outcomes.ts'
import { mark, rewind, weekMs } from '../rewind/kit.ts'
import { simulated } from './kit.ts'

const [app, logs] = [{ keyId: 'app' }, { keyId: 'alias/logs', bucketKey: true }]

async function putInParts(store: Store, bucket: string, key: string, kms?: KmsKey): Promise<KmsKey | undefined> {
  const upload = await store.uploads.create(bucket, key, { encryption: kms && { kms } })
  return (await store.uploads.complete(upload, [await store.uploads.putPart(upload, 1, 'part')])).kms
}

describe('the id of a KMS key', () => {
  it('has one name in all its forms, and that name fits into a header', () => {
    const random = new Prng(1)
    const pieces = ['alias/', 'key/', 'arn:aws:kms:', 'r:1:', 'a', 'B-2', '.', '/', '_', ' ', '\n', ':', 'é', 'aws/s3']
    let valid = 0
    for (let run = 0; run < 5000; run++) {
      const id = Array.from({ length: 1 + random.below(4) }, () => pieces[random.below(pieces.length)]).join('')
      const name = kmsNameOf(id)
      if (name === undefined) continue
      valid++
      expect(id).to.match(/^[!-~]+$/)
      for (const prefix of ['', 'alias/', 'arn:aws:kms:', 'arn:aws-cn:kms:r:1:key/', 'arn:aws:kms:r:1:alias/'])
        expect(kmsNameOf(prefix + name), id).to.equal(name)
    }
    expect(valid).to.be.within(300, 4000)
  })
})

describe('objects with a KMS key', () => {
  const test = simulated('required')
  const declared: typeof test = (body) =>
    test(async (given) => {
      await given.store.admin.defaults.set({ kmsKeys: ['logs', 'app'] })
      await body(given)
    })

  it(
    'keep it in a copy and in a revert, whatever the default of the bucket',
    declared(async ({ store, bucket }) => {
      await store.admin.undo.set({ bucket, periodMs: weekMs })
      for (const key of ['deleted', 'renamed']) await store.put(bucket, key, 'text', { encryption: { kms: logs } })
      const at = await mark(store, bucket)
      await store.buckets.configure(bucket, { kms: app })
      const renamed = { bucket, key: 'renamed' }
      expect((await store.copy(renamed, { bucket, key: 'copy' })).kms).to.eql(logs)
      expect((await store.copy(renamed, renamed, { encryption: { kms: app } })).kms).to.eql(app)
      await store.delete(bucket, 'deleted')
      expect(await rewind(store, bucket, at)).to.eql({ copy: 'newer', deleted: 'restore', renamed: 'restore' })
      for (const key of ['deleted', 'renamed']) {
        const object = await store.get(bucket, key)
        expect([object.head.kms, await object.text()]).to.eql([logs, 'text'])
      }
      expect(await rewind(store, bucket, at)).to.eql({ copy: 'newer' })
    }),
  )

  it(
    'are judged by a policy on the key id',
    declared(async ({ cluster, store, bucket }) => {
      const credentials = await store.access.users.add('ann', { policies: ['readwrite'] })
      const ann = cluster.client({ tls: true, credentials })
      const Condition = { StringNotEquals: { 's3:x-amz-server-side-encryption-aws-kms-key-id': 'app' } }
      const deny = { Effect: 'Deny', Principal: '*', Action: 's3:PutObject', Resource: `arn:aws:s3:::${bucket}/*` }
      const policy = JSON.stringify({ Version: '2012-10-17', Statement: [{ ...deny, Condition }] })
      await store.buckets.configure(bucket, { policy })
      for (const encryption of [undefined, 'cluster', { kms: logs }] as const)
        expect((await failureOf(ann.put(bucket, 'a', 'text', { encryption }))).code).to.equal('PERMISSION_DENIED')
      expect((await ann.put(bucket, 'a', 'text', { encryption: { kms: app } })).kms).to.eql(app)
      expect(await putInParts(ann, bucket, 'b', app)).to.eql(app)
    }),
  )

  it(
    'lose an undeclared one in an import, which the defaults report until it is declared',
    declared(async ({ store, bucket }) => {
      const id = 'a'.repeat(32)
      await store.replica.pair(bucket, { id, side: 1, role: 'replica', prefix: '', twoWay: false, peer: 'there' })
      const session = await store.replica.open(bucket, { id, generation: 1 })
      const content = { versionId: 'null', updated: 0, isDeleteMarker: false, size: 4, etag: '', modifiedMs: 1 }
      let sequence = 0
      for (const keyId of ['app', 'alias/other']) {
        for (const key of ['whole', 'parts']) {
          const own = { key, sequence: ++sequence, s3Etag: 'f'.repeat(32), isEncrypted: true, kms: { keyId } }
          const object = { version: { ...content, ...own }, contentType: '', metadata: {} }
          await (key === 'whole' ? session.put(object, 'text') : session.putParts(object, [{ size: 4, body: 'text' }]))
          const { encryption, kms } = await store.head(bucket, key)
          expect([encryption, kms]).to.eql(['cluster', keyId === 'app' ? app : undefined])
        }
      }
      expect((await store.admin.defaults.get()).undeclaredKmsKeys).to.eql(['other'])
      expect((await store.admin.defaults.set({ kmsKeys: ['other'] })).undeclaredKmsKeys).to.eql([])
    }),
  )

  it(
    'are refused with a bad or undeclared name, and so are too many names',
    declared(async ({ store, bucket }) => {
      const { defaults } = store.admin
      const before = await defaults.get()
      const calls = [
        ...['unknown', '', 'name:c2VjcmV0'].map((keyId) =>
          store.put(bucket, 'a', '', { encryption: { kms: { keyId } } }),
        ),
        putInParts(store, bucket, 'a', { keyId: 'unknown' }),
        store.buckets.configure(bucket, { kms: { keyId: 'unknown' } }),
        store.buckets.configure(bucket, { kms: app, encryption: null }),
        defaults.set({ kmsKeys: ['good', 'name:c2VjcmV0'] }),
        defaults.set({ kmsKeys: Array.from({ length: kmsNamesMax }, (_, at) => `key-${at}`) }),
      ]
      for (const { code, message } of await Promise.all(calls.map(failureOf)))
        expect([code, message.includes('c2VjcmV0')], message).to.eql(['INVALID_ARGUMENT', false])
      expect(await defaults.get()).to.eql(before)
    }),
  )
})
