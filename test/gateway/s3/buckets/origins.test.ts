/** What a gateway answers to browsers: the limit of MinIO's variable, and the header that keeps caches apart. */

import { GetObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import { minioOriginTest } from '../../../../src/core/s3/buckets/cors.ts'
import { minioOriginsOf, ruleAllowing } from '../../../../src/model/objects/origins.ts'
import { until } from '../../../support/processes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'

describe('S3: the origins of browsers', () => {
  const [own, other] = ['https://app.example', 'https://other.example']
  const kit = useGateway({ storage: 1, settings: { defaultOrigins: [own] } })

  before(async () => {
    await kit.store.admin.defaults.set({ replicas: 'grow' })
    await kit.store.buckets.create('minio', { config: { minioCompatible: true } })
    await kit.store.buckets.create('ruled', { config: { minioCompatible: true, cors: [ruleAllowing([other])] } })
    await kit.store.buckets.create('plain')
    for (const bucket of ['minio', 'plain']) await kit.store.put(bucket, 'cat', 'a cat')
  })

  /** For the preflight request, and for the read. */
  async function allowed(bucket: string, origin: string): Promise<unknown[]> {
    const [path, headers] = [`/${bucket}/cat`, { origin, 'access-control-request-method': 'GET' }]
    const answers = [
      await kit.send({ as: 'anonymous', method: 'OPTIONS', path, headers }),
      await kit.send({ as: 'admin', path, headers: { origin } }),
    ]
    return answers.map((answer) => answer.headers['access-control-allow-origin'])
  }

  it("reads lists and wildcards of MinIO's variable", () => {
    for (const text of [undefined, '', '*', `${own},*`]) expect(minioOriginsOf(text), text).to.equal(undefined)
    expect(minioOriginsOf(',')).to.eql([])
    const allows = minioOriginTest(minioOriginsOf(`${own}, http*://*.a.example,http://b?.example,$\{x`) ?? [])
    for (const origin of [own, 'http://x.y.a.example', 'https://x.a.example', 'http://b1.example'])
      expect(allows(origin), origin).to.equal(true)
    for (const origin of [`${own}.other`, `${own}:8443`, 'https://a.example', 'http://b12.example', 'null', ''])
      expect(allows(origin), origin).to.equal(false)
  })

  it('allows only the named origins where it would allow all, and says which setting refuses', async () => {
    expect(await allowed('minio', own)).to.eql([own, own])
    expect(await allowed('minio', other)).to.eql([undefined, undefined])
    expect(await allowed('ruled', other)).to.eql([other, other])
    const { reason, command } = await until('the refusal', async () =>
      (await kit.store.usage.refusals()).find(({ bucket, code }) => bucket === 'minio' && code === 'Cors'),
    )
    expect([reason.includes('MINIO_API_CORS_ALLOW_ORIGIN'), command]).to.eql([true, ''])
    expect(await allowed('plain', own)).to.eql([undefined, undefined])
  })

  it('lets every answer vary by origin, also for a request without one', async () => {
    for (const bucket of ['minio', 'plain']) {
      const path = `/${bucket}/cat`
      const etag = String((await kit.send({ as: 'admin', path })).headers.etag)
      for (const origin of [{}, { origin: own }, { origin: other }]) {
        for (const [status, request] of [
          [200, { path }],
          [200, { path, method: 'HEAD' }],
          [200, { path: `/${bucket}` }],
          [206, { path, headers: { range: 'bytes=0-1' } }],
          [304, { path, headers: { 'if-none-match': etag } }],
          [404, { path: `${path}s` }],
          [403, { path, as: 'anonymous' }],
        ] as const) {
          const headers = { ...('headers' in request && request.headers), ...origin }
          const answer = await kit.send({ as: 'admin', ...request, headers })
          expect([answer.status, String(answer.headers.vary).split(',')[0]]).to.eql([status, 'Origin'])
        }
      }
      const link = await fetch(await getSignedUrl(kit.admin, new GetObjectCommand({ Bucket: bucket, Key: 'cat' })))
      expect([await link.text(), link.headers.get('vary')]).to.eql(['a cat', 'Origin'])
    }
  })
})
