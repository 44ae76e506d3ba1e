/** The four services of a secure cluster, with certificates that are renewed and then expire while they run. */

import { copyFileSync, readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { expect } from 'chai'
import { issueNodeFiles, type NodeFiles } from '../../../src/main/certs/directory.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { Client, cmd, exportQuery, opt, rep } from '../../gateway/nbd/client.ts'
import { TestCluster } from '../../support/cluster.ts'
import { stopUp } from '../../support/local-cluster.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'
import { sendRaw, signedHeaders } from '../../support/s3/requests.ts'

/** Enough to start the services on a loaded machine. */
const leftMs = 45_000
const names = ['s3', 'nbd', 'replicator', 'console'] as const
type Name = (typeof names)[number]

interface Ready {
  readonly admin: string
  readonly endpoint: string
  readonly uri: string
  readonly url: string
}

describe('the certificates of services', function () {
  this.timeout(240_000)
  const started: Running[] = []
  const ready = {} as Record<Name, Ready>
  let cluster: TestCluster
  let store: Store
  let ca: string
  let key: Credentials
  let client: NodeFiles

  const issue = (node: string, validity: object = {}): Promise<NodeFiles> =>
    issueNodeFiles(
      cluster.certificates,
      { role: 'gateway', node, hosts: ['127.0.0.1', 'localhost'], ...validity },
      { replace: true },
    )
  const start = async (args: readonly string[]): Promise<Ready & Running> => {
    const running = spawnCli([...args, '--meta', cluster.meta.join(','), '--ca', cluster.security.ca ?? '', '--json'])
    started.push(running)
    const line = await until(`${args[0]} is ready`, () => /^\{"ready".*/m.exec(running.output())?.[0])
    return { ...running, ...(JSON.parse(line) as Ready) }
  }
  const lineOf = async (code: string): Promise<string | undefined> =>
    (await cluster.run(['status'])).stdout.split('\n').find((line) => line.includes(code))
  const expiriesOf = async (name: Name): Promise<number[]> => {
    const { text } = await sendRaw(ready[name].admin.replace('https', 'http'), { path: '/metrics' })
    return [...text.matchAll(/^holdfast_certificate_expiry_timestamp_seconds\S* (\d+)$/gm)].map(
      ([, at]) => Number(at) * 1000,
    )
  }
  const attach = async (volume: string): Promise<Client> => {
    const nbd = await new Client(connect(Number(new URL(ready.nbd.uri).port), '127.0.0.1')).greet()
    await nbd.startTls({ ca, cert: readFileSync(client.cert), key: readFileSync(client.key) })
    expect(await nbd.verdict(opt.go, exportQuery(volume))).to.equal(rep.ack)
    return nbd
  }
  const put = async (name: string): Promise<number> => {
    const request = { method: 'PUT', path: `/photos/${name}`, body: 'hello' }
    const headers = await signedHeaders(ready.s3.endpoint, key, request)
    return (await sendRaw(ready.s3.endpoint, { ...request, headers }, ca)).status
  }

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 3, secure: true })
    store = await cluster.connect()
    ca = readFileSync(cluster.security.ca ?? '', 'utf8')
    key = cluster.security.credentials as Credentials
    client = await issue('client')
    await store.buckets.create('photos')
    for (const volume of ['early', 'late']) await cluster.ok(['volume', 'create', volume, '--size', '1MiB'])
  })
  after(async () => {
    await Promise.all(started.map(stopUp))
    await store?.close()
    await cluster?.stop()
  })

  it('are reported before they expire, and are replaced without a restart or a failed request', async () => {
    const expiresMs = Math.floor((Date.now() + leftMs) / 1000) * 1000
    const clientCa = join(cluster.directory, 'clients.pem')
    copyFileSync(client.ca, clientCa)
    const own: Record<Name, string[]> = {
      s3: ['--id', 'g1', '--listen', '127.0.0.1:0', '--workers', '2'],
      nbd: ['--listen', '127.0.0.1:0', '--tls-client-ca', clientCa],
      replicator: [],
      console: ['--port', '0'],
    }
    await Promise.all(
      names.map(async (name, at) => {
        const files = await issue(name, { notBeforeMs: expiresMs - 600_000 - at * 1000, notAfterMs: expiresMs })
        const flags = ['--cert', files.cert, '--cert-key', files.key, '--tls-cert', files.cert, '--tls-key', files.key]
        ready[name] = await start([name, ...own[name], ...flags, '--admin-port', '0'])
      }),
    )
    const early = await attach('early')
    expect(await early.write(0, 'before')).to.equal(0)
    expect((await early.call(cmd.flush)).error).to.equal(0)
    expect([await put('a'), await put('b')]).to.deep.equal([200, 200])
    expect(await lineOf('CERT_EXPIRING'))
      .to.include('gateway g1')
      .and.include('gateway replicator at 127.0.0.1')
    for (const name of names) {
      expect(await expiriesOf(name), name).to.deep.equal(name === 's3' ? [expiresMs, expiresMs] : [expiresMs])
    }

    await Promise.all(names.map((name) => issue(name)))
    for (const name of names)
      await until(`${name} reloads`, async () => Math.min(...(await expiriesOf(name))) > expiresMs)
    const statuses = new Set<number>()
    await until('the old certificates have expired', async () => {
      statuses.add(await put('c'))
      return Date.now() > expiresMs + 3000
    })
    expect([...statuses]).to.deep.equal([200])

    for (const nbd of [early, await attach('late')]) {
      expect(await nbd.write(0, 'after')).to.equal(0)
      expect((await nbd.call(cmd.flush)).error).to.equal(0)
      await nbd.disconnect()
    }
    const login = { method: 'POST', path: '/api/login', headers: { 'content-type': 'application/json' } }
    expect((await sendRaw(ready.console.url, { ...login, body: JSON.stringify(key) }, ca)).status).to.equal(200)
    for (const name of names)
      expect((await sendRaw(ready[name].admin, { path: '/readyz' }, ca)).status, name).to.equal(200)
    await until('the code clears', async () => (await lineOf('CERT_EXPIRING')) === undefined, 20_000)
    expect((await store.admin.status()).incidents).to.deep.equal([])
    expect(started.map((one) => one.output()).join('')).not.to.match(/lost the cluster|is cut off|request failed/)
    const { text } = await sendRaw(ready.nbd.admin, { path: '/metrics' }, ca)
    expect(text).to.include('holdfast_nbd_written_bytes_total 16\n')
    expect(text).to.include('holdfast_nbd_request_seconds_count{command="flush"} 3\n')
  })

  it('name a gateway with plain HTTP beyond loopback, unless that is intended or a proxy is in front', async () => {
    const { cert, key: certKey } = await issue('plain')
    const cases = { open: [], meant: ['--allow-plain-text'], proxied: ['--trusted-proxy', '10.0.0.0/8'] }
    for (const [id, flags] of Object.entries(cases)) {
      const args = [
        's3',
        '--id',
        id,
        '--listen',
        '0.0.0.0:0',
        '--admin-port',
        'off',
        '--cert',
        cert,
        '--cert-key',
        certKey,
      ]
      const gateway = await start([...args, ...flags])
      await until(`${id} warns`, () => gateway.output().includes('serves plain HTTP beyond loopback'), 10_000)
    }
    expect(await lineOf('GATEWAY_PLAIN_HTTP')).to.include('gateway open serves plain HTTP')
  })
})
