/** The S3 client of the drill kill-gateway, against real gateways. */

import { expect } from 'chai'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { BalancedClient } from '../../../src/drills/clients/balanced-client.ts'
import { until } from '../../support/processes.ts'
import { type TestGateway, useGateway } from '../../support/s3/gateway.ts'

describe('the balanced S3 client of drills', () => {
  const kit = useGateway()
  const body = Buffer.from('hello')
  let client: BalancedClient
  const open = (...gateways: TestGateway[]): void => {
    const endpoints = gateways.map(({ endpoint }) => endpoint)
    client = new BalancedClient(createNodeClock(), { endpoints, credentials: kit.keys.main })
  }
  const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error)
  const hasServed = async (gateway: TestGateway): Promise<boolean> =>
    (await gateway.metrics()).includes('operation="PutObject",status="200"')

  afterEach(() => client.close())

  it('uses every gateway, fails over, and returns to a gateway that is ready again', async () => {
    const bucket = await kit.bucket()
    const [first, second] = [await kit.addGateway(), await kit.addGateway()]
    open(first, second)
    for (const key of ['a', 'b']) await client.put(bucket, key, body, {})
    expect([await hasServed(first), await hasServed(second)]).to.deep.equal([true, true])
    await first.stop()
    for (const key of ['a', 'b']) expect(await client.get(bucket, key, {})).to.deep.equal(body)
    await client.delete(bucket, 'a', {})
    expect(await failure(client.get(bucket, 'a', {}))).to.include({ code: 'NOT_FOUND' })
    const again = await kit.addGateway({ settings: { port: first.port } })
    await until('it is used again', () => client.put(bucket, 'c', body, {}).then(() => hasServed(again)))
  })

  it('reports an unknown outcome when no gateway answers', async () => {
    const gateway = await kit.addGateway()
    open(gateway)
    await gateway.stop()
    expect(await failure(client.put('any', 'a', body, {}))).to.include({ code: 'UNAVAILABLE', outcome: 'unknown' })
  })
})
