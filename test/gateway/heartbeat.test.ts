/** A gateway's default id, and its heartbeat to a leader that does or does not list it. */

import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import { createGrpcServer } from '../../src/drivers/grpc/server.ts'
import { createNodeEnv } from '../../src/main/compose.ts'
import { Heartbeat } from '../../src/sdk/admin/gateway-heartbeat.ts'
import { defaultGatewayId } from '../../src/main/gateway/identity.ts'
import { gatewayTimes } from '../../src/model/gateways/gateways.ts'
import { isNodeId } from '../../src/model/ids.ts'
import { MetaClient } from '../../src/sdk/meta/session.ts'
import { metaMethods } from '../../src/wire/methods.ts'
import { silentLog } from '../support/fakes/sinks.ts'
import { until } from '../support/processes.ts'
import { useGateway } from '../support/s3/gateway.ts'

const identity = { id: 'g1', address: 'http://127.0.0.1:7480', version: '1.0.0', startedMs: 1 }
const { signal } = new AbortController()

describe('the heartbeat of a gateway', () => {
  const kit = useGateway({ storage: 1 })
  const listed = async (): Promise<string[]> => (await kit.store.admin.gateways.list()).map(({ id }) => id)

  it('has a valid default id on any host', () => {
    expect(defaultGatewayId('Web1.example.com', 7480)).to.equal('web1-7480')
    for (const host of ['', '_x', 'bücher laptop', `${'a-'.repeat(40)}x7k2p`]) {
      expect(isNodeId(defaultGatewayId(host, 80)), host).to.equal(true)
    }
  })

  it('lists a gateway from its start to its stop, and a second one with its id serves unlisted', async () => {
    const first = await kit.addGateway({ settings: { id: 'twin' } })
    const second = await kit.addGateway({ settings: { id: 'twin' } })
    expect(second.notReady()).to.equal(undefined)
    await second.stop()
    const { gateways } = await kit.store.admin.status()
    expect(gateways.find(({ id }) => id === 'twin')).to.include({ address: first.endpoint, state: 'up' })
    await first.stop()
    expect(await listed()).to.not.include('twin')
  })

  it('names a proxy that is not trusted and forwards signed requests', async () => {
    const trusting = await kit.addGateway({ settings: { id: 'trusting', trustedProxies: ['127.0.0.1'] } })
    const request = { path: '/', headers: { 'x-forwarded-for': '192.0.2.7' } }
    const notice = async (): Promise<string | undefined> =>
      (await kit.store.admin.status()).notices.find(({ code }) => code === 'PROXY_UNTRUSTED')?.summary
    await kit.send({ ...request, endpoint: trusting.endpoint })
    await kit.send({ ...request, as: 'anonymous' })
    // Nothing shows that a heartbeat without a proxy has arrived.
    await sleep(1.5 * gatewayTimes.heartbeatMs)
    expect(await notice()).to.equal(undefined)
    await kit.send(request)
    expect(await until('the proxy is reported', notice)).to.match(/^127\.0\.0\.1 forwards S3 requests/)
    await trusting.stop()
  })

  it('is refused if a field is malformed', async () => {
    const env = await createNodeEnv({ level: 'error' })
    const meta = new MetaClient(env, [kit.cluster.meta])
    for (const bad of [{ id: 'A b' }, { address: 'x\u001b[2J' }, { address: 'x'.repeat(301) }, { version: '' }]) {
      const error = await meta.call('announceGateway', { ...identity, ...bad }, { signal }).catch((one: unknown) => one)
      expect(error).to.include({ code: 'INVALID_ARGUMENT' })
    }
    meta.close()
    expect(await listed()).to.not.include('g1')
  })

  it('still reaches a leader that does not know the call', async () => {
    const env = { ...(await createNodeEnv({ level: 'error' })), log: silentLog }
    const server = createGrpcServer({ log: silentLog, metrics: env.metrics })
    const calls: unknown[] = []
    server.stream(metaMethods.session, (stream) => {
      stream.onClose(() => undefined)
      stream.onMessage(({ call, body }) => {
        if (body !== undefined) calls.push(body)
        const error = { code: 'INVALID_ARGUMENT', message: 'a session request without a known call', definite: true }
        stream.send(body === 'versionStatus' ? { call, versionStatus: {} } : { call, error })
      })
    })
    const heartbeat = new Heartbeat(env, [`127.0.0.1:${await server.listen('127.0.0.1:0')}`], identity, () => undefined)
    try {
      await heartbeat.send(true, signal)
    } finally {
      await heartbeat.leave()
      await server.close(0)
    }
    expect(calls).to.deep.equal(['announceGateway', 'versionStatus'])
  })
})
