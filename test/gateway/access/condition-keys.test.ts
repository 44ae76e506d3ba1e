/** The condition keys that the gateway derives from a request. */

import { expect } from 'chai'
import { requestAliases, type RequestFacts } from '../../../src/gateway/access/condition-keys.ts'

describe('the spellings of a copy source', () => {
  for (const versionId of ['0000000000000021', '0d3c7c5e-0a54-4a0e-9d0b-6f1f0a9f3b11', '3/L4kqtJl40Nr8X8+rmSp.d_']) {
    it(`include the plain name with the version id ${versionId}, so that a Deny on it applies`, () => {
      const request: RequestFacts = {
        bucketName: 'photos',
        key: 'copy',
        headers: { 'x-amz-copy-source': `/photos/a.txt?versionId=${encodeURIComponent(versionId)}` },
        query: new Map(),
        isTls: true,
        nowMs: 0,
        sourceIp: undefined,
      }
      expect(requestAliases(request)?.['s3:x-amz-copy-source']).to.include.members([
        'photos/a.txt',
        `photos/a.txt?versionId=${versionId}`,
      ])
    })
  }
})
