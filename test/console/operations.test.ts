/** The console's routes for machines, copies and the history, over a fake cluster. Nothing here opens a connection. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { commandRun, type Remotes } from '../../src/console/operations/commands.ts'
import type { HistoryPage, JoinToken } from '../../src/console/protocol.ts'
import { StoreError } from '../../src/model/errors.ts'
import { fakeStore, LoginKit } from '../support/console.ts'
import { until } from '../support/processes.ts'

const pem = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
const key = { accessKeyId: 'HFREMOTEREMOTEREMOTE', secretAccessKey: 'the-secret-of-the-remote-store' }
const cluster = { kind: 'cluster', bucket: 'photos', address: 'localhost', remoteBucket: 'copy' }
const offsite = { kind: 's3', bucket: 'photos', url: 'https://localhost/copy', ...key }

describe('console: operations', () => {
  let kit: LoginKit
  let directory: string
  let opened: unknown[]
  let onCall: LoginKit['onCall']
  const variables = { ...process.env }
  const stop = (what: unknown): never => {
    opened.push(what)
    throw new StoreError('CONDITION_FAILED', 'the test ends the command here')
  }
  const remotes: Remotes = {
    connect: async (remote) => stop(remote),
    s3Env: async () => stop('s3'),
  }
  const post = async (path: string, body: object): Promise<string> => {
    const answer = await kit.page('POST', path, { body })
    return `${answer.status} ${String(answer.body)}`
  }

  beforeEach(() => {
    opened = []
    const store = fakeStore((name, ...parameters) => onCall(name, ...parameters))
    const status = { nodes: [], chunks: {}, repair: {}, meta: [] }
    onCall = async (name) => (name === 'admin.status' ? status : {})
    kit = new LoginKit({ cluster: { store, readOnly: false, remotes } })
    directory = mkdtempSync(join(tmpdir(), 'holdfast-console-'))
    mkdirSync(join(directory, '.aws'))
    writeFileSync(join(directory, 'ca.crt'), pem)
    writeFileSync(join(directory, '.aws/credentials'), '[own]\naws_access_key_id=OWN\naws_secret_access_key=own\n')
    Object.assign(process.env, {
      HOME: directory,
      AWS_PROFILE: 'own',
      AWS_ACCESS_KEY_ID: 'OWN',
      AWS_SECRET_ACCESS_KEY: 'own',
    })
  })

  afterEach(async () => {
    for (const name of ['HOME', 'AWS_PROFILE', 'AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY']) delete process.env[name]
    Object.assign(process.env, variables)
    rmSync(directory, { recursive: true })
    await kit.console.close()
  })

  it('reaches another cluster with exactly the key and the CA of the form, and takes no name for a profile', async () => {
    expect(await post('/api/rule/add', { ...cluster, ...key, ca: pem })).not.to.include(key.secretAccessKey)
    await post('/api/rule/add', cluster)
    expect(opened).to.deep.equal([
      { meta: ['localhost:7400'], ca: pem, credentials: key },
      { meta: ['localhost:7400'], ca: undefined, credentials: undefined },
    ])
  })

  it('refuses a path as the CA, in a form and in a stored rule', async () => {
    const ca = join(directory, 'ca.crt')
    for (const [path, body] of [
      ['/api/rule/add', cluster],
      ['/api/rule/add', offsite],
      ['/api/migration/plan', offsite],
      ['/api/migration/start', offsite],
    ] as const) {
      expect(await post(path, { ...body, ca })).to.match(/^400 .*paste its PEM text/)
    }
    const io = { signal: new AbortController().signal, print: () => undefined, showProgress: () => undefined }
    const { surroundings } = commandRun(fakeStore(stop), remotes, io)
    expect(() => surroundings.connect({ meta: 'localhost:7400', ca })).to.throw('paste its PEM text')
    expect(opened).to.deep.equal([])
  })

  it("never uses the S3 key of the console's environment or files", async () => {
    for (const accessKeyId of ['', ' ']) {
      const answer = await post('/api/rule/add', { ...offsite, accessKeyId, awsProfile: 'own' })
      expect(answer).to.match(/^400 /)
    }
    expect(opened).to.deep.equal([])
    await post('/api/rule/add', offsite)
    expect(opened).to.deep.equal(['s3'])
  })

  it('refuses a malformed destination before it connects, without repeating a key in it', async () => {
    for (const body of [
      { ...offsite, url: 'backup/photos' },
      { ...offsite, url: `https://id:${key.secretAccessKey}@localhost/copy` },
      { ...offsite, region: 'a\r\nb' },
      { ...cluster, address: 'https://localhost' },
      { ...cluster, address: ',' },
      { ...cluster, remoteBucket: 'a/b' },
    ]) {
      expect(await post('/api/rule/add', body))
        .to.match(/^400 /)
        .and.not.include(key.secretAccessKey)
    }
    expect(await post('/api/rule/add', { ...cluster, ca: pem.repeat(2000) })).to.match(/^413 /)
    expect(opened).to.deep.equal([])
  })

  it('quotes the address in the join command, which does not hold the token', async () => {
    const meta = [{ role: 'leader', address: "a';$(id):7400" }]
    onCall = async (name) =>
      name === 'admin.status' ? { nodes: [], chunks: {}, repair: {}, meta } : { token: 'TOKEN' }
    const { body } = await kit.page('POST', '/api/token/create', { body: { role: 'storage', ttl: '1h' } })
    expect(JSON.parse(String(body)) as JoinToken).to.deep.equal({
      token: 'TOKEN',
      command: `holdfast server --join 'a'\\'';$(id)' --token-file FILE --data DIR --disk DIR`,
    })
  })

  it('says that no machine can join a server on loopback', async () => {
    const meta = [{ role: 'leader', address: '127.0.0.1:7400' }]
    onCall = async (name) =>
      name === 'admin.status' ? { nodes: [], chunks: {}, repair: {}, meta } : { token: 'TOKEN' }
    const { body } = await kit.page('POST', '/api/token/create', { body: { role: 'server', ttl: '1h' } })
    expect(JSON.parse(String(body)) as JoinToken).to.include({ isClosed: true })
  })

  it('shows a task only to its session, and stops it at the logout', async () => {
    const secure = new LoginKit()
    let signal: AbortSignal | undefined
    secure.onCall = (_name, _machine, options) => {
      signal = (options as { signal: AbortSignal }).signal
      return new Promise((_resolve, reject) => signal?.addEventListener('abort', () => reject(signal?.reason)))
    }
    const [ann, bob] = [await secure.login('ann', ['holdfast:Membership']), await secure.login('bob')]
    const removing = secure.page('POST', '/api/machine/remove', { ...ann, body: { machine: 'b' } })
    await until('it runs', () => signal !== undefined)
    await secure.page('POST', '/api/task/remove', { ...bob, body: { task: '1' } })
    expect((await secure.page('GET', '/api/tasks', bob)).body).to.equal('[]')
    expect((await secure.page('GET', '/api/tasks', ann)).body).to.include('"state":"running"')
    await secure.page('POST', '/api/logout', ann)
    expect([(await removing).status, signal?.aborted]).to.deep.equal([401, true])
    await secure.console.close()
  })

  it("gives a new session the cluster's history, on the console's clock", async () => {
    const secure = new LoginKit()
    secure.onCall = () => ({
      recent: [{ ageMs: 3_000_000, storedBytes: 2, underReplicated: 7, service: null }],
      growth: [9_000_000, 1000].map((ageMs) => ({ ageMs, storedBytes: 1 })),
    })
    const { body } = await secure.page('GET', '/api/history', await secure.login('ann', ['holdfast:Monitor']))
    const { points, growth } = JSON.parse(String(body)) as HistoryPage
    const atMs = points[0]?.atMs ?? 0
    expect(Date.now() - atMs).to.be.within(3_000_000, 3_060_000)
    expect(points[0]).to.include({ short: 7 })
    expect(growth).to.deep.equal([
      { atMs: atMs - 6_000_000, bytes: 1 },
      { atMs, bytes: 2 },
    ])
    await secure.console.close()
  })
})
