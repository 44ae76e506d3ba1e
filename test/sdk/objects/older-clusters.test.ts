/** A leader of version 0.2 drops fields that it does not know, so the SDK must not send them. */

import { Readable } from 'node:stream'
import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { failureOf } from '../../support/outcomes.ts'
import { createFakeCluster } from '../fakes/cluster.ts'

describe('a cluster below version 3', () => {
  it('fails every call that uses a new field, names the upgrade and changes nothing', async () => {
    const { env, meta } = await createFakeCluster(3)
    meta.before = ({ body }) => (body === 'whoAmI' ? new StoreError('INVALID_ARGUMENT', 'unknown call') : undefined)
    const store = createClient(env, { meta: ['meta:7400'] })
    const name = { bucket: 'photos', key: 'a' }
    const { s3Etag } = await store.put('photos', 'a', 'text')
    expect((await store.head('photos', 'a')).s3Etag).to.equal(s3Etag)
    expect(meta.calls).to.not.include('whoAmI')
    const stream = Readable.from(['text'])
    const errors = await Promise.all(
      [
        store.put('photos', 'a', stream, { encryption: 'cluster' }),
        store.put('photos', 'a', 'text', { ifS3Match: '*' }),
        store.put('photos', 'a', 'text', { legalHold: false }),
        store.commit([{ put: { ...name, body: 'text', md5: true } }]),
        store.copy(name, name, { metadata: {} }),
        store.copy({ ...name, versionId: 'null' }, name),
        store.get('photos', 'a', { versionId: 'null' }),
        store.head('photos', 'a', { versionId: 'null' }),
        store.update('photos', 'a', { tags: {} }),
        store.remove('photos', [{ key: 'a' }]),
        store.listPage('photos'),
        store.listVersions('photos'),
      ].map(failureOf),
    )
    for (const error of errors) {
      expect(error).to.include({ code: 'INCOMPATIBLE_VERSION', outcome: 'definite' })
      expect(error.message).to.contain('holdfast upgrade')
    }
    expect([meta.commitRequests.length, stream.destroyed]).to.deep.equal([1, true])
    await store.close()
  })
})
