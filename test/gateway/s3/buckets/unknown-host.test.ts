/** Requests for a bucket under a host name that the gateway does not know. */

import { ListBucketsCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../../support/s3/gateway.ts'
import { sendRaw, signedHeaders } from '../../../support/s3/requests.ts'

describe('S3: a bucket in an unknown host name', () => {
  const kit = useGateway({ storage: 1, settings: { domains: ['photos.known.test'] } })
  const host = 'photos.unknown.test'

  before(() => kit.store.buckets.create('photos'))

  async function send(name: string, path: string, method = 'GET', more: Record<string, string> = {}) {
    const request = { method, path }
    const headers = await signedHeaders(`http://${name}`, kit.keys.admin, request)
    return sendRaw(kit.endpoint, { ...request, headers: { ...headers, host: name, ...more } })
  }

  it('answers no listing of objects with the list of buckets', async () => {
    const queries = ['list-type=2', 'marker=a', 'encoding-type=url', 'x-id=ListObjects']
    for (const [name, path] of [
      [host, '/'],
      [`${host}:9000`, '/?prefix=a'],
      [host, '/?delimiter=%2F'],
      [host, '/?max-keys=1'],
      ...queries.map((query) => ['typo.unknown.test', `/?${query}`] as const),
    ] as const) {
      const { status, text } = await send(name, path)
      expect([status, text.includes('no bucket in its host name')], path).to.eql([400, true])
    }
  })

  it('names that cause for the other requests to a bucket', async () => {
    for (const [method, path, status] of [
      ['GET', '/?versions', 400],
      ['GET', '/?uploads', 400],
      ['GET', '/?location', 400],
      ['PUT', '/?versioning', 400],
      ['POST', '/?delete', 400],
      ['PUT', '/', 405],
      ['DELETE', '/', 405],
    ] as const) {
      const answer = await send(host, path, method)
      expect([answer.status, answer.text.includes('no bucket in its host name')], path).to.eql([status, true])
    }
  })

  it('still lists buckets', async () => {
    for (const [name, path, agent = ''] of [
      ['s3.unknown.test', '/'],
      ['s3.unknown.test', '/?prefix=ph'],
      ['s3.unknown.test', '/?max-keys=1&delimiter=%2F'],
      ['127.0.0.1:9000', '/?max-keys=1&encoding-type=url'],
      ['nas', '/?marker='],
      ['photos.known.test', '/?encoding-type=url'],
      ['photos.known.test', '/'],
      [host, '/?x-id=ListBuckets&prefix=ph'],
      [host, '/?max-buckets=5'],
      [host, '/?bucket-region=us-east-1'],
      [host, '/?continuation-token=a'],
      [host, '/', 'Boto3/1.35.0'],
    ] as const) {
      const { text } = await send(name, path, 'GET', { 'user-agent': agent })
      expect(text, `${name}${path}`).to.include('<Name>photos</Name>')
    }
    expect((await kit.admin.send(new ListBucketsCommand({ Prefix: 'ph' }))).Buckets).to.have.length(1)
  })
})
