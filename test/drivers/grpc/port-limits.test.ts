/** The limits that a gRPC port puts on streams and on unread replies. */

import { connect as connectHttp2 } from 'node:http2'
import { expect } from 'chai'
import { createGrpcServer } from '../../../src/drivers/grpc/server.ts'
import { createTextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { failureOf } from '../../support/outcomes.ts'
import { bytesMethod, createKit, type Kit, until } from './kit.ts'

const echo = bytesMethod('/holdfast.test.One/Echo', 'unary')

describe('the limits of a port', () => {
  let kit: Kit
  beforeEach(() => {
    kit = createKit()
  })
  afterEach(() => kit.stop())

  it('refuse streams over the server-wide limit until others end', async () => {
    const server = createGrpcServer({ log: silentLog, metrics: createTextMetrics(), streamsMax: 4 })
    server.unary(echo, async (request) => request)
    server.stream(bytesMethod('/holdfast.test.One/Silent', 'stream'), () => undefined)
    const address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`
    const ask = () => failureOf(kit.client.call(address, echo, new Uint8Array(1), { timeoutMs: 20_000 }))
    const sessions = [1, 2].map(() => connectHttp2(`http://${address}`))
    try {
      const path = '/holdfast.test.One/Silent'
      const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' }
      for (const session of sessions) {
        session.on('error', () => undefined)
        for (const stream of [session.request(headers), session.request(headers)]) {
          stream.on('error', () => undefined)
          await new Promise((resolve) => stream.once('response', resolve))
        }
      }
      expect((await ask()).code).to.equal('UNAVAILABLE')
      sessions[0]?.destroy()
      let answered = false
      const again = (): void => {
        const answer = kit.client.call(address, echo, new Uint8Array(1), { timeoutMs: 20_000 })
        answer.then(() => (answered = true), again)
      }
      again()
      await until(() => answered, 'its streams are over')
    } finally {
      for (const session of sessions) session.destroy()
      await server.close(0)
    }
  })

  it('disconnect only the client that reads no replies when too many bytes are queued', async () => {
    const metrics = createTextMetrics()
    const server = createGrpcServer({ log: silentLog, metrics, unreadBytesMax: 4 * 1024 * 1024 })
    const reply = new Uint8Array(1000 * 1024)
    server.unary(echo, () => Promise.resolve(reply))
    const address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`
    const read = async (): Promise<void> => {
      const { length } = await kit.client.call(address, echo, new Uint8Array(1), { timeoutMs: 20_000 })
      expect(length).to.equal(reply.length)
    }
    const silent = connectHttp2(`http://${address}`, { settings: { initialWindowSize: 0 } })
    try {
      silent.on('error', () => undefined)
      const ask = (): void => {
        const headers = { ':method': 'POST', ':path': echo.path, 'content-type': 'application/grpc', te: 'trailers' }
        const stream = silent.request(headers)
        stream.on('error', () => undefined)
        stream.end(Buffer.from([0, 0, 0, 0, 1, 7]))
      }
      for (let i = 0; i < 3; i++) ask()
      for (let i = 0; i < 10; i++) await read()
      expect(silent.destroyed).to.equal(false)
      for (let i = 0; i < 3; i++) ask()
      await until(() => silent.destroyed, 'it is cut off')
      await read()
    } finally {
      silent.destroy()
      await server.close(0)
    }
  })
})
