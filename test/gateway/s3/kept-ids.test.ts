/** The S3 gateway never shows what undo keeps. This cluster has no security, so it would answer the gateway. */

import { expect } from 'chai'
import { keptVersion } from '../../sdk/rewind/kit.ts'
import { useGateway } from '../../support/s3/gateway.ts'
import type { RawRequest } from '../../support/s3/requests.ts'

describe('the id of a kept version in S3', () => {
  const kit = useGateway()

  it('is refused like any invalid id, also for an administrator', async () => {
    const { bucket, key, versionId } = await keptVersion(kit.store, await kit.bucket())
    const { uploadId } = await kit.store.uploads.create(bucket, 'copy')
    const id = versionId.replace('!', '%21')
    const path = `/${bucket}/${key}?versionId=${id}`
    const headers = { 'x-amz-copy-source': path }
    const requests: RawRequest[] = [
      ...['GET', 'HEAD', 'DELETE'].map((method) => ({ method, path })),
      ...['tagging', 'acl', 'partNumber=1'].map((more) => ({ method: 'GET', path: `${path}&${more}` })),
      { method: 'GET', path: `${path}&attributes`, headers: { 'x-amz-object-attributes': 'ObjectSize' } },
      { method: 'DELETE', path: `${path}&tagging` },
      { method: 'PUT', path: `/${bucket}/copy`, headers },
      { method: 'PUT', path: `/${bucket}/copy?partNumber=1&uploadId=${uploadId}`, headers },
      { method: 'GET', path: `/${bucket}?versions&key-marker=${key}&version-id-marker=${id}` },
    ]
    for (const request of requests) {
      const { status, text } = await kit.send({ ...request, as: 'admin' })
      expect(status, JSON.stringify(request)).to.equal(400)
      if (request.method !== 'HEAD') expect(text, JSON.stringify(request)).to.include('InvalidArgument')
    }
    const listed = await kit.send({ method: 'GET', path: `/${bucket}?versions`, as: 'admin' })
    expect(listed.text).to.include('ListVersionsResult').and.not.include(key)
    expect(await (await kit.store.get(bucket, key, { versionId })).text()).to.equal('secret')
  })
})
