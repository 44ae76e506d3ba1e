/** `holdfast s3` and the gateway of `holdfast up`, as real processes. */

import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { Agent } from 'node:https'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CreateBucketCommand, GetObjectCommand, PutObjectCommand, type S3Client } from '@aws-sdk/client-s3'
import { credentials, Client as GrpcClient, Metadata } from '@grpc/grpc-js'
import { expect } from 'chai'
import { type ClusterFile, readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { accessKeyHeader, secretKeyHeader } from '../../../src/model/access/security.ts'
import { objectsMethods } from '../../../src/wire/objects-methods.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { freePort, type Running, runCli, spawnCli, until } from '../../support/processes.ts'
import { s3Client, sendRaw } from '../../support/s3/requests.ts'

describe('the S3 gateway as a process', function () {
  this.timeout(120_000)
  const shape = ['--meta', '1', '--storage', '3', '--console', 'off']
  const object = { Bucket: 'photos', Key: 'a' }
  const started: Running[] = []
  let dir: string
  let up: Running | undefined
  const file = (): ClusterFile => readClusterFile(dir)!
  const read = async (client: S3Client): Promise<string | undefined> =>
    (await client.send(new GetObjectCommand(object))).Body?.transformToString()

  before(async () => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-gateway-'))
    up = await startUp(dir, shape)
    const s3 = file().s3!
    const client = s3Client(s3.endpoint, s3)
    await client.send(new CreateBucketCommand({ Bucket: 'photos' }))
    await client.send(new PutObjectCommand({ ...object, Body: 'hello' }))
  })
  after(async () => {
    await Promise.all([up, ...started].map(stopUp))
    rmSync(dir, { recursive: true, force: true })
  })

  it('is started by up, which shows its endpoint and keeps its key private', async () => {
    const s3 = file().s3!
    expect(up!.output()).to.include(`S3 is at ${s3.endpoint}`).and.not.include(s3.secretAccessKey)
    expect(statSync(join(dir, 'cluster.json')).mode & 0o777).to.equal(0o600)
    const log = (): string => readFileSync(join(dir, 'logs', 'gateway.log'), 'utf8')
    await until('the put is in the access log', () => log().includes('"operation":"PutObject"'))
    expect(log()).to.not.include(s3.secretAccessKey)
  })

  it('serves the Objects service at the address in cluster.json', async () => {
    const { grpc = '', accessKeyId, secretAccessKey } = file().s3!
    const client = new GrpcClient(grpc, credentials.createInsecure())
    const key = Metadata.fromHttp2Headers({ [accessKeyHeader]: accessKeyId, [secretKeyHeader]: secretAccessKey })
    const { path, encodeRequest, decodeReply } = objectsMethods.stat
    const name = Buffer.from(encodeRequest({ bucket: 'photos', key: 'a' }))
    const replies = await client
      .makeServerStreamRequest(path, () => name, decodeReply, {}, key)
      .toArray()
      .finally(() => client.close())
    expect(replies[0]).to.include({ size: 5 })
  })

  it('is reported when it dies, and restarted on SIGUSR2', async () => {
    const s3 = file().s3!
    process.kill(s3.pid, 'SIGKILL')
    await until('the death is reported', () => up!.output().includes(`the S3 gateway (pid ${s3.pid}) died`))
    expect(file().s3?.pid).to.equal(0)
    up!.child.kill('SIGUSR2')
    expect(await until('it serves again', () => read(s3Client(s3.endpoint, s3)))).to.equal('hello')
  })

  it('shares its port between workers, replaces a dead one, and ends them on SIGTERM', async () => {
    const gateway = spawnCli(['s3', '--dir', dir, '--listen', '127.0.0.1:0', '--workers', '2', '--json'])
    started.push(gateway)
    const line = await until('it is ready', () => /^\{"ready".*/m.exec(gateway.output())?.[0])
    const { endpoint, admin } = JSON.parse(line) as { endpoint: string; admin: string }
    const metrics = async (): Promise<string> => (await sendRaw(admin, { path: '/metrics' })).text
    await until('both workers have served', async () => {
      expect(await read(s3Client(endpoint, file().s3!))).to.equal('hello')
      return (await metrics()).match(/^holdfast_s3_requests_total\{worker="\d",operation="GetObject"/gm)?.length === 2
    })
    const workers = (): number[] =>
      readFileSync(`/proc/${gateway.pid}/task/${gateway.pid}/children`, 'utf8').trim().split(' ').map(Number)
    process.kill(workers()[0]!, 'SIGKILL')
    await until(
      'the worker is replaced',
      async () =>
        gateway.output().includes('is replaced') && (await metrics()).match(/^holdfast_s3_ready.* 1$/gm)?.length === 2,
    )
    expect((await sendRaw(admin, { path: '/readyz' })).status).to.equal(200)
    const pids = workers()
    gateway.child.kill('SIGTERM')
    expect((await gateway.ended).code).to.equal(0)
    for (const pid of pids) expect(() => process.kill(pid, 0)).to.throw('ESRCH')
  })

  it('outlives SIGHUP, and replaces a worker that hangs', async () => {
    const gateway = spawnCli(['s3', '--dir', dir, '--listen', '127.0.0.1:0', '--workers', '2', '--json'])
    started.push(gateway)
    const line = await until('it is ready', () => /^\{"ready".*/m.exec(gateway.output())?.[0])
    const { admin } = JSON.parse(line) as { admin: string }
    const workers = (): number[] =>
      readFileSync(`/proc/${gateway.pid}/task/${gateway.pid}/children`, 'utf8').trim().split(' ').map(Number)
    const [hung, other] = workers()
    for (const pid of [gateway.pid, ...workers()]) process.kill(pid, 'SIGHUP')
    process.kill(hung!, 'SIGSTOP')
    await until('the worker is killed', () => gateway.output().includes('hangs and is killed'), 60_000)
    await until('it is replaced', async () => {
      const { text } = await sendRaw(admin, { path: '/metrics' })
      return text.match(/^holdfast_s3_ready.* 1$/gm)?.length === 2
    })
    expect(workers()).to.include(other).and.not.include(hung)
  })

  for (const workers of ['1', '2']) {
    it(`serves during --drain-delay while /readyz fails, with ${workers} workers`, async () => {
      const flags = ['--listen', '127.0.0.1:0', '--workers', workers, '--drain-delay', '3s', '--json']
      const gateway = spawnCli(['s3', '--dir', dir, ...flags])
      started.push(gateway)
      const line = await until('it is ready', () => /^\{"ready".*/m.exec(gateway.output())?.[0])
      const { endpoint, admin } = JSON.parse(line) as { endpoint: string; admin: string }
      const probe = async (origin: string, path: string): Promise<unknown[]> => {
        const reply = await fetch(origin + path)
        await reply.text()
        return [reply.status, reply.headers.get('connection')]
      }
      expect(await probe(endpoint, '/readyz')).to.deep.equal([200, 'keep-alive'])
      gateway.child.kill('SIGTERM')
      await until('the drain begins', () => gateway.output().includes('s3 gateway drains'))
      expect((await probe(admin, '/readyz'))[0]).to.equal(503)
      await until('the S3 port is not ready', async () => (await probe(endpoint, '/readyz'))[0] === 503)
      // New connections go to the workers in turn.
      for (let round = 0; round < 4; round++) {
        expect(await read(s3Client(endpoint, file().s3!, { maxAttempts: 1 }))).to.equal('hello')
        expect(await probe(endpoint, '/livez')).to.deep.equal([200, 'close'])
      }
      expect((await gateway.ended).code).to.equal(0)
    })
  }

  it('refuses bad flags and a taken port', async () => {
    for (const flags of [
      ['--workers', '0'],
      ['--drain-delay', '5'],
      ['--domain', 'a:1'],
      ['--trusted-proxy', 'all'],
      ['--tls-cert', 'a.pem'],
    ]) {
      const { code, stderr } = await runCli(['s3', '--dir', dir, ...flags])
      expect([code, stderr.includes(flags[0]!)], stderr).to.deep.equal([2, true])
    }
    const listen = new URL(file().s3!.endpoint).host
    const { code, stderr } = await runCli([
      's3',
      '--dir',
      dir,
      '--listen',
      listen,
      '--admin-port',
      'off',
      '--workers',
      '2',
    ])
    expect([code, stderr.includes('the port is taken')], stderr).to.deep.equal([1, true])
  })

  it('is alive but not ready while it waits for the cluster', async () => {
    const port = await freePort()
    const gateway = spawnCli(['s3', '--meta', `127.0.0.1:${await freePort()}`, '--listen', `127.0.0.1:${port}`])
    started.push(gateway)
    await until(
      'it is alive',
      async () => (await sendRaw(`http://127.0.0.1:${port}`, { path: '/livez' })).status === 200,
    )
    expect((await sendRaw(`http://127.0.0.1:${port + 1000}`, { path: '/readyz' })).status).to.equal(503)
    gateway.child.kill('SIGTERM')
    expect((await gateway.ended).code).to.equal(0)
  })

  it('keeps its key when up restarts with --secure, and moves if its port is taken', async () => {
    const before = file().s3!
    await stopUp(up)
    const { port } = new URL(before.endpoint)
    const squatter = createServer().listen(Number(port), '127.0.0.1')
    up = await startUp(dir, [...shape, '--secure']).finally(() => squatter.close())
    const { s3, security } = file()
    expect(s3).to.include({ accessKeyId: before.accessKeyId, secretAccessKey: before.secretAccessKey })
    expect(s3!.endpoint)
      .to.match(/^https:/)
      .and.not.include(port)
    const httpsAgent = new Agent({ ca: readFileSync(security!.ca) })
    expect(await read(s3Client(s3!.endpoint, s3!, { requestHandler: { httpsAgent } }))).to.equal('hello')
    const { code, stderr } = await runCli(['s3', '--dir', dir, '--listen', '127.0.0.1:0'])
    expect([code, stderr.includes('gateway certificate')], stderr).to.deep.equal([7, true])
  })
})
