/** Native clients with a token file, on a secure cluster with three meta nodes. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type ConnectOptions, type Store } from '../../src/main/index.ts'
import { createNodeEnv } from '../../src/main/compose.ts'
import { loadClientSecurity } from '../../src/main/open-store.ts'
import { MetaClient } from '../../src/sdk/meta/session.ts'
import { TestCluster } from '../support/cluster.ts'
import { codeOf, failureOf } from '../support/outcomes.ts'
import { type Ended, spawnCli, until } from '../support/processes.ts'
import { TestIssuer } from '../support/web-identity/issuer.ts'

describe('web identity for native clients', () => {
  const issuer = new TestIssuer()
  const stores: Store[] = []
  let cluster: TestCluster
  let tokenFile: string
  let stranger: Store

  async function open(options: ConnectOptions): Promise<Store> {
    const store = await connect({
      meta: cluster.meta,
      ca: cluster.security.ca,
      securityFromEnvironment: false,
      ...options,
    })
    stores.push(store)
    return store
  }
  const putRole = (name: string, flags: string): Promise<string> =>
    cluster.ok(['role', 'put', name, '--issuer', issuer.url, '--audience', 'holdfast', ...flags.split(' ')])

  before(async () => {
    await issuer.start()
    cluster = await TestCluster.start({ secure: true, storage: 1 })
    tokenFile = join(cluster.directory, 'token')
    for (const line of ['mb data', 'user add ci --no-key --policy readwrite', 'group add dev'])
      await cluster.ok(line.split(' '))
    await putRole('ci', '--condition sub=job:* --user ci')
    stranger = await open({})
  })

  beforeEach(() => writeFileSync(tokenFile, `${issuer.token()}\n`))

  after(async () => {
    await Promise.all(stores.map((store) => store.close()))
    issuer.stop()
    await cluster?.stop()
  })

  it('runs a command without a key, and reports a bad token in one line', async () => {
    const run = (file: string): Promise<Ended> => {
      const env = {
        HOLDFAST_CA: cluster.security.ca ?? '',
        HOLDFAST_WEB_IDENTITY_TOKEN_FILE: file,
        HOLDFAST_ROLE_ARN: 'ci',
      }
      return spawnCli(['whoami', '--meta', cluster.meta.join()], { env }).ended
    }
    const ended = await run(tokenFile)
    expect(ended).to.include({ code: 0, stderr: '' })
    expect(ended.stdout).to.include('user ci')
    writeFileSync(tokenFile, issuer.token({ exp: 1 }))
    for (const [file, cause] of [
      [tokenFile, 'expired at'],
      [`${tokenFile}-missing`, 'ENOENT'],
    ] as const) {
      const { code, stderr } = await run(file)
      expect(code).to.equal(7)
      expect(stderr.trim()).to.include(cause).and.not.include('\n')
    }
  })

  it('answers only the exchange without a credential, and audits it without a token', async () => {
    const token = issuer.token({ sub: 'job:audited' })
    const client = { sourceIp: 'claimed-address', isTls: true }
    const { credentials } = await stranger.access.roles.exchange(token, { role: 'ci', client })
    expect(await codeOf(stranger.access.roles.list())).to.equal('UNAUTHENTICATED')
    const file = join(cluster.node(await cluster.leader()).directory, 'audit.log')
    await until('the exchange is audited', () => readFileSync(file, 'utf8').includes('role/ci job:audited'), 10_000)
    const audit = readFileSync(file, 'utf8')
    for (const text of [token, credentials.sessionToken, credentials.secretAccessKey, client.sourceIp])
      expect(audit).to.not.include(text)
  })

  it('lets only the sessions of a role for console logins create keys', async () => {
    const token = issuer.token({ groups: 'cn=eng,dc=example', email: 'ann@example.com' })
    for (const [flag, code] of [
      ['', 'PERMISSION_DENIED'],
      [' --console-login', 'none'],
    ]) {
      await putRole('staff', `--group cn=eng,dc=example=dev${flag}`)
      const { credentials, user } = await stranger.access.roles.exchange(token, { role: 'staff' })
      const { keys } = (await open({ credentials })).access
      expect(await codeOf(keys.add(user, { expiresMs: Date.now() + 60_000 }))).to.equal(code)
    }
    expect(await cluster.ok(['user', 'ls'])).to.match(/sso-\w+ <ann@example.com>/)
    expect(await cluster.ok(['role', 'get', 'staff'])).to.include('groups = cn=eng,dc=example gives dev')
    expect(await cluster.ok(['role', 'ls'])).to.match(/staff .* groups dev/)
  })

  it('passes a lease only to the next key of the same client (identity rule 3)', async () => {
    const call = { signal: new AbortController().signal }
    async function as<T>(sub: string, renewalSecret: string, work: (meta: MetaClient) => Promise<T>): Promise<T> {
      const { credentials } = await stranger.access.roles.exchange(issuer.token({ sub }), { role: 'ci', renewalSecret })
      const env = await createNodeEnv({
        clientSecurity: await loadClientSecurity({ ...cluster.security, credentials }),
      })
      const meta = new MetaClient(env, cluster.meta)
      try {
        return await work(meta)
      } finally {
        meta.close()
        await env.net.close()
      }
    }
    const cases = [
      ['a', 'job:1', 'a', 'none'],
      ['a', 'job:1', 'b', 'PERMISSION_DENIED'],
      ['a', 'job:2', 'a', 'PERMISSION_DENIED'],
      ['', 'job:1', '', 'PERMISSION_DENIED'],
    ] as const
    for (const [first, sub, second, code] of cases) {
      const { id, ttlMs } = await as('job:1', first, (meta) => meta.call('grantLease', { ttlMs: 60_000 }, call))
      expect(await as(sub, second, (meta) => codeOf(meta.call('renewLease', { id, ttlMs }, call)))).to.equal(code)
    }
  })

  it('gets a new key after a change of the role, and none after its removal', async () => {
    const store = await open({ webIdentity: { tokenFile, role: 'changing' }, reads: 'any' })
    for (const pattern of ['job:*', 'job:d*']) {
      const said = await putRole('changing', `--condition sub=${pattern} --user ci`)
      expect(said.includes('have ended')).to.equal(pattern === 'job:d*')
      expect(await store.buckets.list()).to.have.length(1)
    }
    await cluster.ok(['role', 'rm', 'changing'])
    expect((await failureOf(store.buckets.list())).message).to.include('does not admit')
  })

  it('finishes one upload across the expiry of its key and token, and a change of leader', async () => {
    await putRole('short', '--condition sub=job:* --user ci --max-session 5s')
    writeFileSync(tokenFile, issuer.token({ exp: Date.now() / 1000 + 5 }))
    const store = await open({ webIdentity: { tokenFile, role: 'short' } })
    const expiresMs = (await store.access.whoAmI()).limits?.expiresMs ?? Number.NaN
    writeFileSync(tokenFile, issuer.token())
    const half = new Uint8Array(9 * 2 ** 20).fill(7)
    async function* body(): AsyncGenerator<Uint8Array> {
      yield half
      await cluster.kill(await cluster.leader())
      await until('the first key has expired', () => Date.now() > expiresMs + 500)
      yield half
    }
    await store.put('data', 'slow', body(), { replicas: 1 })
    const read = await (await store.get('data', 'slow')).bytes()
    expect(Buffer.concat([half, half]).equals(read)).to.equal(true)
  })
})
