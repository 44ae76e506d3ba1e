/** Every kind of event has its client's address, and passes the parser of Powertools for AWS Lambda. */

import { execFileSync, spawnSync } from 'node:child_process'
import { expect } from 'chai'
import { eventTypes } from '../../../src/model/replication/webhooks.ts'
import { eventBody, gapBody } from '../../../src/replication/webhook/bodies.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { type GatewayKit, useGateway } from '../../support/s3/gateway.ts'
import type { Message } from '../../support/webhook-receiver.ts'

const python = process.env['TEST_POWERTOOLS_PYTHON'] ?? 'python3'
const parser = `import sys
from aws_lambda_powertools.utilities.parser.models import S3Model
print(sum(len(S3Model.model_validate_json(line).Records) for line in sys.stdin))`
const audience = { rules: [{ id: 'all', arn: '', events: eventTypes }], region: 'us-east-1', owner: '' }
const crowd = Array.from({ length: 20 }, (_, at) => `198.51.100.${at}`)

async function causeEvents(kit: GatewayKit): Promise<string[]> {
  const { store } = kit
  const bucket = await kit.bucket()
  const send = async (from: string, method: string, path: string, body = '', more = {}): Promise<string> => {
    const headers = { 'x-forwarded-for': from, ...more }
    const reply = await kit.send({ method, path: `/${bucket}/${path}`, headers, body })
    expect(reply.status, reply.text).to.be.below(300)
    return reply.text
  }
  const lifecycle = [{ id: 'r', enabled: true, filter: { prefix: 'native' }, expireDays: 1, noncurrentDays: 1 }]
  const feed = { maxAgeMs: 86_400_000, maxChanges: 1000 }
  await store.buckets.configure(bucket, { feed, versioning: 'Enabled', lifecycle })
  await store.put(bucket, 'native', '')
  await Promise.all(crowd.map((sourceIp) => store.put(bucket, sourceIp, 'in a shared commit', { sourceIp })))
  await store.put(bucket, 'invalid', 'x', { sourceIp: 'unknown' })
  await store.put(bucket, 'mapped', 'x', { sourceIp: '::ffff:192.0.2.9' })
  await store.update(bucket, 'mapped', { tags: { causes: 'no event' } })
  await store.delete(bucket, 'mapped')
  await send('192.0.2.1', 'PUT', 'put', 'hello')
  await send('2001:db8::2', 'PUT', 'copy', '', { 'x-amz-copy-source': `${bucket}/put` })
  const upload = await store.uploads.create(bucket, 'parts')
  const { s3Etag } = await store.uploads.putPart(upload, 1, 'part', { md5: true })
  const list = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${s3Etag}</ETag></Part></CompleteMultipartUpload>`
  await send('192.0.2.3', 'POST', `parts?uploadId=${upload.uploadId}`, list)
  await send('192.0.2.4', 'DELETE', 'put')
  await send('192.0.2.5', 'DELETE', `copy?versionId=${(await store.head(bucket, 'copy')).versionId}`)
  const bodies = async (): Promise<string[]> =>
    (await store.changes(bucket, { after: 'start' })).changes.flatMap((change) => eventBody(change, audience) ?? [])
  await until('the expiry', async () => (await bodies()).join().includes('"LifecycleExpiration:Delete"'))
  return bodies()
}

describe('events for the parsers of AWS', () => {
  const kit = useGateway({ metaFlags: { 'lifecycle-day': '1s' }, settings: { trustedProxies: ['127.0.0.1'] } })
  let bodies: string[]
  before(async () => {
    bodies = await causeEvents(kit)
  })

  it("have the client's address, or else the unspecified one", () => {
    const events = bodies
      .flatMap((body) => (JSON.parse(body) as Message).Records)
      .map(
        ({ eventName, s3, requestParameters }) => `${eventName} ${s3.object.key} ${requestParameters.sourceIPAddress}`,
      )
    expect([...new Set(events)]).to.have.members([
      ...crowd.map((address) => `ObjectCreated:Put ${address} ${address}`),
      'ObjectCreated:Put native 127.0.0.1',
      'ObjectCreated:Put invalid 0.0.0.0',
      'ObjectCreated:Put mapped 192.0.2.9',
      'ObjectRemoved:DeleteMarkerCreated mapped 127.0.0.1',
      'ObjectCreated:Put put 192.0.2.1',
      'ObjectCreated:Copy copy 2001:db8::2',
      'ObjectCreated:CompleteMultipartUpload parts 192.0.2.3',
      'ObjectRemoved:DeleteMarkerCreated put 192.0.2.4',
      'ObjectRemoved:Delete copy 192.0.2.5',
      'LifecycleExpiration:DeleteMarkerCreated native 0.0.0.0',
      'LifecycleExpiration:Delete native 0.0.0.0',
    ])
  })

  requires({ 'aws-lambda-powertools': spawnSync(python, ['-c', parser]).status === 0 }).it('pass S3Model', () => {
    const input = [...bodies, gapBody({ bucket: 'photos', reason: 'trimmed', fromMs: 0 })].join('\n')
    expect(Number(execFileSync(python, ['-c', parser], { input }))).to.equal(bodies.length)
  })
})
