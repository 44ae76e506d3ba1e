/** S3 transfers whose key is revoked, expires or cannot be looked up while their bytes flow. */

import { once } from 'node:events'
import { type ClientRequest, type IncomingMessage, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import { S3Error } from '../../../src/core/s3/errors.ts'
import { KeyWatch } from '../../../src/gateway/access/key-watch.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { useGateway } from '../../support/s3/gateway.ts'
import { signedHeaders } from '../../support/s3/requests.ts'

describe('an S3 transfer', () => {
  const kit = useGateway()
  const size = 48 << 20

  async function begin(key: Credentials, method: string, path: string, given = {}): Promise<ClientRequest> {
    const headers = await signedHeaders(kit.endpoint, key, { method, path, headers: given })
    const sent = request(kit.endpoint, { method, path, headers, agent: false })
    sent.on('error', () => undefined).flushHeaders()
    return sent
  }

  it('ends as an upload when its key is revoked, and stores nothing', async () => {
    const [bucket, key] = [await kit.bucket(), await kit.store.access.keys.add('main')]
    const sent = await begin(key, 'PUT', `/${bucket}/k`, { 'content-length': String(size), expect: '100-continue' })
    await once(sent, 'continue')
    await kit.store.access.keys.revoke(key.accessKeyId)
    const sending = setInterval(() => sent.write('x'), 20)
    const [reply] = (await once(sent, 'response').finally(() => clearInterval(sending))) as [IncomingMessage]
    sent.destroy()
    expect(reply.statusCode).to.equal(403)
    expect((await kit.send({ method: 'HEAD', path: `/${bucket}/k` })).status).to.equal(404)
  })

  it('ends as a download when its key is revoked', async () => {
    const [bucket, key] = [await kit.bucket(), await kit.store.access.keys.add('main')]
    await kit.store.put(bucket, 'k', new Uint8Array(size), { replicas: 1 })
    const [reply] = (await once((await begin(key, 'GET', `/${bucket}/k`)).end(), 'response')) as [IncomingMessage]
    expect(reply.statusCode).to.equal(200)
    await kit.store.access.keys.revoke(key.accessKeyId)
    const readSlowly = async (): Promise<string> => {
      // The whole object takes 10 s.
      for await (const piece of reply) await sleep((10_000 * (piece as Buffer).length) / size)
      return 'complete'
    }
    expect(await readSlowly().catch(String)).to.include('aborted')
  })
})

describe('the watch on the key of a transfer', () => {
  async function checkAfter(passedMs: number, failure: Error): Promise<unknown> {
    let nowMs = 0
    const after = (): object => ({ cancel: () => undefined })
    const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs, after } as unknown as Clock
    const watch = new KeyWatch(clock, 60_000, () => Promise.reject(failure))
    nowMs = passedMs
    return watch.check()?.catch((error: unknown) => error)
  }

  it('passes on a refusal, but neither an outage nor the expiry', async () => {
    const refusal = new S3Error('InvalidAccessKeyId', 'The access key is unknown or revoked.')
    expect(await checkAfter(2000, refusal)).to.equal(refusal)
    expect(await checkAfter(2000, new StoreError('NO_QUORUM', 'no leader'))).to.equal(undefined)
    expect(await checkAfter(2000, new S3Error('SlowDown', 'Try again.'))).to.equal(undefined)
    expect(await checkAfter(60_000, refusal)).to.equal(undefined)
  })
})
