/** What the gateway stores only from a certain cluster version. */

import { expect } from 'chai'
import type { S3Error } from '../../../src/core/s3/errors.ts'
import type { S3Call } from '../../../src/gateway/s3/call.ts'
import { authorizeNewObject } from '../../../src/gateway/s3/objects/shared/new-object.ts'
import { metaMethods as meta } from '../../../src/wire/methods.ts'
import { bucket, VersionKit } from '../../meta/rpc/data/version-kit.ts'
import { failureOf } from '../../support/outcomes.ts'

describe('S3 below cluster version 4', () => {
  it('refuses a storage class and a redirect until the upgrade, and then stops asking for the version', async () => {
    let [clusterVersion, reads] = [3, 0]
    const status = async () => {
      reads++
      return { clusterVersion }
    }
    const call = { store: { admin: { status } }, authorize: async () => {}, bucket: async () => ({ config: {} }) }
    const create = (headers: S3Call['headers']): Promise<unknown> =>
      authorizeNewObject({ ...call, headers } as unknown as S3Call).then(
        (object) => object.headers,
        (error: S3Error) => error.code,
      )
    const labels = [{ 'x-amz-storage-class': 'STANDARD_IA' }, { 'x-amz-website-redirect-location': '/a' }]
    expect([await create({ 'x-amz-storage-class': 'STANDARD' }), reads]).to.deep.equal([undefined, 0])
    expect(await Promise.all(labels.map(create))).to.deep.equal(['InvalidStorageClass', 'NotImplemented'])
    clusterVersion = 4
    for (const label of labels) expect(await create(label)).to.deep.equal(label)
    expect(reads).to.equal(3)
  })

  it('proposes no change that names the bucket key', async () => {
    const [old, current] = [await VersionKit.open(3), await VersionKit.open(4)]
    for (const bucketKey of [true, null]) {
      const request = { name: bucket, change: JSON.stringify({ bucketKey }) }
      expect((await failureOf(old.meta.call(meta.configureBucket, request))).message).to.include('holdfast upgrade')
      await current.meta.call(meta.configureBucket, request)
    }
  })
})

describe('a cluster at version 6', () => {
  it('proposes nothing that names a KMS key', async () => {
    const old = await VersionKit.open(6)
    const attributes = { encryption: { kind: 'cluster', data: new Uint8Array(32), kms: { keyId: 'default' } } }
    const refusals = [
      old.meta.call(meta.setDefaults, { kmsKeys: ['app'] }),
      ...[{}, null].map((kms) =>
        old.meta.call(meta.configureBucket, { name: bucket, change: JSON.stringify({ kms }) }),
      ),
      old.put('a', 10, { attributes }),
      old.meta.call(meta.createUpload, { bucket, key: 'a', commitId: old.newId(), attributes }),
    ]
    for (const { message } of await Promise.all(refusals.map(failureOf))) expect(message).to.include('holdfast upgrade')
  })
})

describe('a cluster at version 4', () => {
  it('proposes no change that names MinIO compatibility', async () => {
    const old = await VersionKit.open(4)
    for (const minioCompatible of [true, null]) {
      const request = { name: bucket, change: JSON.stringify({ minioCompatible }) }
      expect((await failureOf(old.meta.call(meta.configureBucket, request))).message).to.include('holdfast upgrade')
    }
  })
})
