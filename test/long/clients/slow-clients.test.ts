/** Clients at 8 kB/s against gateways with default timeouts. All run at once, for longer than each timeout. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type ClientRequest, type IncomingMessage, request as requestHttp } from 'node:http'
import { request as requestHttps } from 'node:https'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'chai'
import { testAuthority } from '../../support/certificates.ts'
import { content } from '../../support/content.ts'
import { cliPath, until } from '../../support/processes.ts'
import { useGateway } from '../../support/s3/gateway.ts'
import { signedHeaders } from '../../support/s3/requests.ts'

const slowMs = 75_000
const bytesPerMs = 8
const object = Buffer.from(content(1, 64 << 20))

/** Reads `fastBytes` at full speed, which grows the socket buffers, then slowly for `slowMs`, and then the rest. */
async function readSlowly(pieces: AsyncIterable<Uint8Array>, fastBytes = 0): Promise<void> {
  let [at, leftMs] = [0, slowMs]
  for await (const piece of pieces) {
    expect(object.subarray(at, at + piece.length).equals(piece)).to.equal(true)
    at += piece.length
    const ms = at > fastBytes ? Math.min(leftMs, piece.length / bytesPerMs) : 0
    leftMs -= ms
    if (ms > 0) await pause(ms)
  }
  expect(at).to.equal(object.length)
}

describe('long: slow clients', () => {
  const kit = useGateway()
  let ca = ''

  async function open(endpoint: string, method: string, path: string, length = 0): Promise<ClientRequest> {
    const unsigned = { 'content-length': String(length) }
    const headers = await signedHeaders(endpoint, kit.keys.admin, { method, path, headers: unsigned })
    return (endpoint.startsWith('https') ? requestHttps : requestHttp)(endpoint + path, {
      method,
      headers,
      ca,
      agent: false,
    })
  }

  const answerOf = async (sent: ClientRequest): Promise<IncomingMessage> => (await once(sent, 'response'))[0]
  const get = async (endpoint: string): Promise<IncomingMessage> =>
    answerOf((await open(endpoint, 'GET', '/slow/large')).end())

  async function putSlowly(endpoint: string, path: string, body: Buffer): Promise<void> {
    const sent = await open(endpoint, 'PUT', path, body.length)
    const answer = answerOf(sent)
    const step = 1000 * bytesPerMs
    for (let at = 0; at < body.length; at += step) await pause(1000, sent.write(body.subarray(at, at + step)))
    sent.end()
    expect((await answer).resume().statusCode, path).to.equal(200)
  }

  async function readNothing(): Promise<void> {
    const gateway = await kit.addGateway()
    const response = await get(gateway.endpoint)
    const isClosed = async (): Promise<boolean> =>
      /^holdfast_s3_connections 0$/m.test(await pause(1000, gateway.metrics()))
    await until('the client that reads nothing is closed', isClosed, 240_000)
    response.destroy()
  }

  async function readFromCli(): Promise<void> {
    const child = spawn(process.execPath, [cliPath, 'get', 'slow/large', '-', '--meta', kit.cluster.meta])
    await readSlowly(child.stdout).finally(() => child.kill())
  }

  it('serves steady downloads and uploads, and closes a client that reads nothing', async () => {
    const issued = await (await testAuthority()).issue('gateway', 'g1')
    const tls = { cert: join(kit.cluster.directory, 'g1.pem'), key: join(kit.cluster.directory, 'g1.key') }
    writeFileSync(tls.cert, issued.cert)
    writeFileSync(tls.key, issued.key, { mode: 0o600 })
    ca = issued.ca
    const { port } = await kit.addGateway({ settings: { tls } })
    await kit.store.buckets.create('slow')
    await kit.store.put('slow', 'large', object)
    const tags = Buffer.from(`<Tagging>${' '.repeat(200_000)}<TagSet/></Tagging>`)
    const transfers = [kit.endpoint, `https://127.0.0.1:${port}`].flatMap((endpoint) => [
      ...[0, 16 << 20].map(async (fastBytes) => readSlowly(await get(endpoint), fastBytes)),
      putSlowly(endpoint, '/slow/uploaded', object.subarray(0, slowMs * bytesPerMs)),
      putSlowly(endpoint, '/slow/large?tagging', tags),
    ])
    await Promise.all([...transfers, readFromCli(), readNothing()])
  })
})
