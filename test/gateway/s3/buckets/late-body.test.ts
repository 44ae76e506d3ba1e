/** A request names its bucket by name, and that name can pass to another user while the body is on its way. */

import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { CreateBucketCommand, DeleteBucketCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { useGateway } from '../../../support/s3/gateway.ts'
import { signedHeaders } from '../../../support/s3/requests.ts'

describe('a body that arrives after another user has made a bucket of the same name', () => {
  const kit = useGateway()

  async function statusOfLatePut(Bucket: string, path: string, body: string): Promise<number | undefined> {
    const head = { method: 'PUT', path: `/${Bucket}${path}` }
    const headers = { ...(await signedHeaders(kit.endpoint, kit.keys.main, head)), expect: '100-continue' }
    const sent = request(kit.endpoint, { ...head, headers, agent: false })
    await once(sent, 'continue')
    await kit.main.send(new DeleteBucketCommand({ Bucket }))
    await kit.alt.send(new CreateBucketCommand({ Bucket }))
    const [response] = (await once(sent.end(body), 'response')) as [IncomingMessage]
    return response.resume().statusCode
  }

  it('sets no policy', async () => {
    const name = await kit.bucket()
    const Statement = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${name}/*` }
    expect(await statusOfLatePut(name, '?policy', JSON.stringify({ Statement }))).to.equal(403)
    expect((await kit.store.buckets.get(name)).config.policy).to.equal(undefined)
  })

  it('stores no object', async () => {
    const name = await kit.bucket()
    expect(await statusOfLatePut(name, '/key', 'late')).to.equal(403)
    expect((await kit.store.listPage(name)).entries).to.deep.equal([])
  })
})
