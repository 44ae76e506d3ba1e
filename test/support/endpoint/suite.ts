/** The tests that both balancers must pass. They check correctness and recovery; bench/endpoint.ts measures the outages. */

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import { content } from '../content.ts'
import { until } from '../processes.ts'
import { requires } from '../requires.ts'
import { s3Client, signedHeaders } from '../s3/requests.ts'
import { type BalancerKind, requirementsOf } from './balancer.ts'
import { type Client, type Reply, replyOf, type Request } from './client.ts'
import { type Fault, faults, killAndRestart, restart, underLoad } from './faults.ts'
import { bucket, clientAddress, plainEndpoint, Site, tlsEndpoint } from './site.ts'

/** A client needs a timeout where its balancer goes silent. A request at a silent gateway is for the balancer to end. */
const shortTimeoutMs = 1500
const longTimeoutMs = 90_000

interface Target extends Pick<Site, 'key'> {
  client(endpoint: string): Client
}

async function signAll(site: Target, request: Request, endpoint = plainEndpoint): Promise<Request> {
  return { ...request, headers: await signedHeaders(endpoint, site.key, request) }
}

/** Signs every header with the AWS SDK. */
export async function call(site: Target, request: Request, endpoint: string = plainEndpoint): Promise<Reply> {
  return site.client(endpoint).send(await signAll(site, request, endpoint))
}

export function textOf({ status, bytes }: Reply): string {
  expect(status, bytes.toString()).to.equal(200)
  return bytes.toString()
}

/** What a balancer must leave as it is. */
export function passThroughTests(site: Target, kind: BalancerKind, endpoints: readonly [string, ...string[]]): void {
  const [first] = endpoints
  const send = (request: Request): Promise<Reply> => call(site, request, first)

  it('passes odd keys unchanged', async () => {
    const paths = [
      'a//b',
      '/a',
      'a/../b',
      'a/./b/',
      '..',
      'a%2Fb%2F%2Fc',
      'a%20b%2B%25%3F%23%3B',
      '%E2%82%AC'.repeat(340),
    ]
    for (const path of paths) textOf(await send({ method: 'PUT', path: `/${bucket}/odd/${path}`, body: path }))
    for (const path of paths) {
      expect(textOf(await send({ method: 'GET', path: `/${bucket}/odd/${path}` }))).to.equal(path)
    }
    const listing = textOf(await send({ method: 'GET', path: `/${bucket}?list-type=2&prefix=odd%2F` }))
    expect(listing.match(/(?<=<Key>odd\/)[^<]*/g)).to.have.members(paths.map(decodeURIComponent))
    // The manual names this limit of nginx.
    const aboveRoot = await send({ method: 'PUT', path: `/${bucket}/../../x`, body: 'x' })
    expect(aboveRoot.status).to.equal(kind === 'nginx' ? 400 : 200)
  })

  it('passes signed headers unchanged: with underscores and dots, many, and long', async () => {
    const many = Object.fromEntries(Array.from({ length: 120 }, (_, i) => [`x-amz-meta-${i}`, 'x']))
    const metadata = { 'x-amz-meta-snake_case': 'a', 'x-amz-meta-with.dot': 'b', ...many }
    const path = `/${bucket}/headers`
    textOf(await send({ method: 'PUT', path, headers: { ...metadata, 'x-long': 'x'.repeat(24_000) }, body: 'x' }))
    expect((await send({ method: 'HEAD', path })).headers).to.include(metadata)
  })

  it('serves presigned URLs, also over TLS', async () => {
    for (const endpoint of endpoints) {
      const s3 = s3Client(endpoint, site.key, { requestChecksumCalculation: 'WHEN_REQUIRED' })
      const object = { Bucket: bucket, Key: 'presigned//a b+c' }
      const put = (await getSignedUrl(s3, new PutObjectCommand(object))).slice(endpoint.length)
      const get = (await getSignedUrl(s3, new GetObjectCommand(object))).slice(endpoint.length)
      textOf(await site.client(endpoint).send({ method: 'PUT', path: put, body: endpoint }))
      expect(textOf(await site.client(endpoint).send({ method: 'GET', path: get }))).to.equal(endpoint)
    }
  })

  it('answers a signed Expect: 100-continue', async () => {
    const { host, hostname, protocol } = new URL(first)
    const headers = { host, expect: '100-continue', 'content-length': '4', 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
    const request = { method: 'PUT', path: `/${bucket}/expect`, hostname, protocol, headers }
    const signer = await s3Client(first, site.key).config.signer()
    const { headers: signed } = await signer.sign(request, { signableHeaders: new Set(['expect']) })
    expect(signed['authorization']).to.include(';expect;')
    const { sent, answer } = site.client(first).open({ ...request, headers: signed })
    await once(sent, 'continue')
    sent.end('body')
    textOf(await replyOf(await answer))
  })
}

function forwardingTests(site: Site): void {
  it("gives the gateway the client's address and scheme, and not those that the client claims", async () => {
    const object = { method: 'GET', path: '/guarded/object' }
    const Condition = { IpAddress: { 'aws:SourceIp': clientAddress }, Bool: { 'aws:SecureTransport': 'true' } }
    const allow = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::guarded/*' }
    const policy = JSON.stringify({ Version: '2012-10-17', Statement: [{ ...allow, Condition }] })
    textOf(await call(site, { method: 'PUT', path: '/guarded' }))
    textOf(await call(site, { ...object, method: 'PUT', body: 'text' }))
    expect((await call(site, { method: 'PUT', path: '/guarded?policy', body: policy })).status).to.equal(204)

    const claims = { 'x-forwarded-for': '10.0.0.99', 'x-forwarded-proto': 'https', 'x-forwarded-host': 'other.test' }
    const statusAt = async (endpoint: string): Promise<number> =>
      (await site.client(endpoint).send({ ...object, headers: claims })).status
    await until('the policy admits the client', async () => (await statusAt(tlsEndpoint)) === 200, 20_000)
    expect(await statusAt(plainEndpoint)).to.equal(403)
    // The signature would be wrong for the claimed host.
    textOf(await site.client().send(site.signed({ ...object, headers: claims })))
  })
}

function streamingTests(site: Site): void {
  const mebibyte = 1 << 20
  const pieces = 64

  it('streams a large body in both directions', async () => {
    const path = `/${bucket}/large`
    const headers = { 'content-length': String(pieces * mebibyte) }
    const client = site.client(tlsEndpoint)
    const upload = client.open(await signAll(site, { method: 'PUT', path, headers }, tlsEndpoint))
    const written = createHash('sha256')
    const before = await site.bytesAtGateways()
    for (let i = 1; i <= pieces; i++) {
      const piece = content(i, mebibyte)
      written.update(piece)
      if (!upload.sent.write(piece)) await once(upload.sent, 'drain')
      if (i !== 2) continue
      const hasArrived = async (): Promise<boolean> => (await site.bytesAtGateways()).in - before.in > mebibyte
      await until('a gateway gets the start of the body before its end is sent', hasArrived, 20_000)
    }
    upload.sent.end()
    textOf(await replyOf(await upload.answer))

    const download = client.open(await signAll(site, { method: 'GET', path }, tlsEndpoint))
    download.sent.end()
    const response = await download.answer
    // A balancer that buffers would fetch the whole object meanwhile. Socket buffers take only a part.
    await pause(1000)
    expect((await site.bytesAtGateways()).out - before.out).to.be.below(pieces * mebibyte)
    const read = createHash('sha256')
    for await (const piece of response) read.update(piece as Buffer)
    expect(read.digest('hex')).to.equal(written.digest('hex'))
  })

  it('admits a body of 5 GiB', async () => {
    const headers = { 'content-length': String(5 * 2 ** 30), expect: '100-continue' }
    const { sent, answer } = site.client().open(site.signed({ method: 'PUT', path: `/${bucket}/huge`, headers }))
    const first = await Promise.race([once(sent, 'continue').then(() => 100), answer.then((one) => one.statusCode)])
    sent.destroy()
    expect(first).to.equal(100)
  })
}

/** Sends requests until the first gateway holds one unread, then kills it. Returns the statuses; 0 is a broken connection. */
async function interrupt(site: Site, requestOf: (number: number) => Request): Promise<number[]> {
  const gateway = site.gateways[0]!
  const client = site.client()
  const statuses: Promise<number>[] = []
  const sendOne = (): number =>
    statuses.push(
      client.send(site.signed(requestOf(statuses.length))).then(
        ({ status }) => status,
        () => 0,
      ),
    )
  await until('the gateway holds a request', async () => {
    // A gateway that has been stopped for long gets no requests, so it runs between the attempts.
    gateway.program.signal('SIGSTOP')
    for (let i = 0; i < 12; i++) sendOne()
    await pause(100)
    if ((await gateway.unreadRequests()) > 0) return true
    gateway.program.signal('SIGCONT')
    await Promise.all(statuses)
    return false
  })
  await killAndRestart(gateway, () => Promise.all(statuses))
  return Promise.all(statuses)
}

/** Restarts the gateways in turn. Slow uploads are in progress, and continue after the first has closed its port. */
const restartDuringUploads: Fault = async (site) => {
  const [first, ...others] = site.gateways
  const headers = { 'content-length': '2' }
  const uploads = Array.from({ length: 16 }, (_, i) =>
    site.client().open(site.signed({ method: 'PUT', path: `/${bucket}/slow/${i}`, headers })),
  )
  for (const { sent } of uploads) sent.write('a')
  await pause(200)
  await restart(first!, async () => {
    // Long enough for a check of the closed port to fail twice.
    await pause(1000)
    for (const { sent } of uploads) sent.end('b')
    for (const { answer } of uploads) textOf(await replyOf(await answer))
  })
  for (const gateway of others) await restart(gateway)
}

function failureTests(site: Site): void {
  it('fails no request while all gateways restart in turn', async () => {
    const { failures, lost } = await underLoad(site, restartDuringUploads, longTimeoutMs)
    expect({ failures, lost }).to.deep.equal({ failures: [], lost: [] })
  })

  it('repeats a read that a dying gateway holds, but no write', async () => {
    const object = { method: 'GET', path: `/${bucket}/read` }
    textOf(await call(site, { ...object, method: 'PUT', body: 'x' }))
    const writes = await interrupt(site, (number) => ({ method: 'PUT', path: `/${bucket}/once/${number}`, body: 'x' }))
    expect(writes.filter((status) => status !== 200)).not.to.have.length(0)
    expect(new Set(await interrupt(site, () => object))).to.deep.equal(new Set([200]))
  })

  const cases: readonly (readonly [string, keyof typeof faults, number])[] = [
    ['a gateway is killed', 'kill-gateway', longTimeoutMs],
    ['a gateway hangs', 'hang-gateway', longTimeoutMs],
    ["a gateway's machine dies", 'lose-gateway-machine', longTimeoutMs],
    ['the active balancer is killed', 'kill-balancer', shortTimeoutMs],
    ['the active balancer hangs', 'hang-balancer', shortTimeoutMs],
    ["the active balancer's machine dies", 'lose-balancer-machine', shortTimeoutMs],
    ['the link between the balancers is cut and restored', 'split-balancers', shortTimeoutMs],
  ]
  for (const [title, name, timeoutMs] of cases) {
    it(`serves every client again and loses no acknowledged write when ${title}`, async () => {
      expect((await underLoad(site, faults[name], timeoutMs)).lost).to.deep.equal([])
    })
  }
}

export function describeEndpoint(kind: BalancerKind): void {
  requires(...requirementsOf(kind)).describe(`long: an endpoint of ${kind} and keepalived`, () => {
    const site = new Site(kind)
    let directory = ''
    before(async () => {
      directory = mkdtempSync(join(tmpdir(), 'holdfast-endpoint-'))
      await site.start(directory, ['--single']).catch((cause: Error) => {
        throw new Error(`${cause.message}\n${site.logs()}`, { cause })
      })
    })
    afterEach(function () {
      if (this.currentTest?.state === 'failed') console.log(site.logs())
    })
    after(async () => {
      await site.stop()
      rmSync(directory, { recursive: true, force: true })
    })
    passThroughTests(site, kind, [plainEndpoint, tlsEndpoint])
    forwardingTests(site)
    streamingTests(site)
    failureTests(site)
  })
}
