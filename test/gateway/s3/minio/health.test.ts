/** MinIO's health routes. test/long/s3/mc.test.ts stops real machines. */

import { expect } from 'chai'
import { type GatewayKit, useGateway } from '../../../support/s3/gateway.ts'

const routes = ['live', 'ready', 'cluster', 'cluster/read', 'cluster?maintenance=true']

async function statuses(kit: GatewayKit, method = 'GET', endpoint = kit.endpoint): Promise<number[]> {
  const asked = routes.map((name) => kit.send({ method, endpoint, path: `/minio/health/${name}`, as: 'anonymous' }))
  return (await Promise.all(asked)).map(({ status }) => status)
}

describe("MinIO's health routes", () => {
  const kit = useGateway({ storage: 2 })

  it('answer GET and HEAD, and allow no maintenance of the only machine', async () => {
    for (const method of ['GET', 'HEAD']) expect(await statuses(kit, method)).to.deep.equal([200, 200, 200, 200, 412])
  })

  it('say that a stopping gateway is only alive', async () => {
    const gateway = await kit.addGateway()
    gateway.retire()
    expect(await statuses(kit, 'GET', gateway.endpoint)).to.deep.equal([200, 503, 503, 503, 412])
  })

  it('work beside a bucket named minio, and hide none of its objects', async () => {
    const path = '/minio/health/live'
    await kit.send({ method: 'PUT', path: '/minio' })
    expect((await kit.send({ path })).code).to.equal('NoSuchKey')
    await kit.send({ method: 'PUT', path, body: 'mine' })
    expect((await kit.send({ path })).text).to.equal('mine')
    expect(await kit.send({ path, as: 'anonymous' })).to.include({ status: 200, text: '' })
    const Statement = [{ Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::minio/*' }]
    await kit.send({ method: 'PUT', path: '/minio?policy', body: JSON.stringify({ Version: '2012-10-17', Statement }) })
    expect((await kit.send({ path, as: 'anonymous' })).text).to.equal('mine')
    expect(await statuses(kit)).to.deep.equal([200, 200, 200, 200, 412])
  })
})

describe("MinIO's health routes without a storage node", () => {
  const kit = useGateway({ storage: 0 })

  it('say that the cluster cannot write', async () => {
    expect(await statuses(kit)).to.deep.equal([200, 200, 503, 200, 412])
  })
})
