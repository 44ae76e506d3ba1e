/** A user's first hour with `holdfast up --secure`. The tests share one cluster and build on each other. */

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type NewKey, type Store, type StoreError } from '../../src/main/index.ts'
import { type ClusterFile, readClusterFile } from '../../src/main/local/cluster-file.ts'
import { readAdminKey, securityFiles } from '../../src/main/local/security-files.ts'
import type { Credentials } from '../../src/model/access/security.ts'
import { testAuthority } from '../support/certificates.ts'
import { startUp, stopUp } from '../support/local-cluster.ts'
import { type Ended, type Running, spawnCli, until } from '../support/processes.ts'

type Variables = Readonly<Record<string, string>>

function keyVariables({ accessKeyId, secretAccessKey }: Credentials): Variables {
  return { HOLDFAST_ACCESS_KEY: accessKeyId, HOLDFAST_SECRET_KEY: secretAccessKey }
}

function expectRefusal({ code, stdout, stderr }: Ended, cause: RegExp): void {
  expect({ code, stdout }, stderr).to.deep.equal({ code: 7, stdout: '' })
  expect(stderr)
    .to.match(/^holdfast: [^\n]+\n$/)
    .and.match(cause)
}

describe('real processes: a secure cluster', () => {
  let home: string
  let dir: string
  let up: Running | undefined
  let file: ClusterFile
  let admin: Store
  let ana: NewKey
  /** The variables of a client on another machine, without a key. */
  let remote: { HOLDFAST_META: string; HOLDFAST_CA: string }

  function run(line: string, variables: Variables = {}, input = ''): Promise<Ended> {
    const env = { XDG_CONFIG_HOME: join(home, 'config'), ...variables }
    return spawnCli(line.split(' '), { cwd: home, env, input }).ended
  }

  async function ok(line: string, variables: Variables = {}, input = ''): Promise<string> {
    const { code, stdout, stderr } = await run(line, variables, input)
    expect(code, `${line}: ${stderr}`).to.equal(0)
    return stdout
  }

  before(async () => {
    home = mkdtempSync(join(tmpdir(), 'holdfast-secure-'))
    dir = join(home, '.holdfast')
    mkdirSync(join(home, 'tree'))
    for (const name of ['a', 'b', 'c']) writeFileSync(join(home, 'tree', name), `content of ${name}`)
    up = await startUp(dir, ['--secure', '--meta', '1', '--storage', '2', '--console', '0'])
    file = readClusterFile(dir) as ClusterFile
    remote = { HOLDFAST_META: file.meta[0]?.address ?? '', HOLDFAST_CA: file.security?.ca ?? '' }
    admin = await connect({ dir, securityFromEnvironment: false })
  })

  after(async () => {
    await admin?.close()
    await stopUp(up)
    rmSync(home, { recursive: true, force: true })
  })

  it('says where the CA and the admin key are, and keeps every key private (security rule 7)', () => {
    const { adminKey, masterKey, certificates } = securityFiles(dir)
    expect(up?.output())
      .to.include(remote.HOLDFAST_CA)
      .and.include(adminKey)
      .and.not.include(readAdminKey(adminKey)?.secretAccessKey)
    const keys = readdirSync(certificates).flatMap((name) => (name.endsWith('.key') ? [join(certificates, name)] : []))
    // The CA, four nodes and the gateway.
    expect(keys).to.have.length(6)
    for (const path of [adminKey, masterKey, join(dir, 'cluster.json'), ...keys]) {
      expect(statSync(path).mode & 0o777, path).to.equal(0o600)
    }
  })

  it('serves a console that needs a login', async () => {
    const { console: url } = JSON.parse(readFileSync(join(dir, 'cluster.json'), 'utf8')) as ClusterFile
    expect((await fetch(`${url}api/buckets`)).status).to.equal(401)
  })

  it('puts, gets and syncs with the key in its directory', async () => {
    await Promise.all([admin.buckets.create('photos'), admin.buckets.create('payroll')])
    await Promise.all([ok('put - payroll/salaries', {}, 'confidential'), ok('sync ./tree photos/tree')])
    const [text] = await Promise.all([ok('get payroll/salaries -'), ok('sync photos/tree ./back')])
    expect([text, readFileSync(join(home, 'back/b'), 'utf8')]).to.deep.equal(['confidential', 'content of b'])
  })

  it('shows a second user only its bucket, with a key from the environment or a profile', async () => {
    ana = JSON.parse(await ok('user add ana --json')) as NewKey
    const add = `profile add ana --meta ${remote.HOLDFAST_META} --ca ${remote.HOLDFAST_CA} --access-key ${ana.accessKeyId}`
    await Promise.all([ok('grant ana write photos'), ok(add, {}, ana.secretAccessKey)])
    const asAna = { ...remote, ...keyVariables(ana) }
    const lists = await Promise.all([ok('ls', asAna), ok('ls --profile ana')])
    for (const list of lists) expect(list).to.include('photos').and.not.include('payroll')
    await ok('cp holdfast://@ana/photos/tree/a photos/copy', asAna)
    expect(await (await admin.get('photos', 'copy')).text()).to.equal('content of a')
    const denied = ['get payroll/salaries -', 'sync ./tree payroll/tree', 'rm -r payroll --yes', 'status']
    for (const ended of await Promise.all(denied.map((line) => run(line, asAna)))) expectRefusal(ended, /ana/)
  })

  it('stops a recursive command at the first denial', async () => {
    const reader = await admin.access.users.add('reader', { policies: ['readonly'] })
    expectRefusal(await run('sync ./tree photos/more', keyVariables(reader)), /s3:PutObject/)
  })

  it('copies and searches trees for users who may not list the whole bucket', async () => {
    const [limited, writer] = await Promise.all([
      admin.access.users.add('limited'),
      admin.access.users.add('writer', { policies: ['writeonly'] }),
    ])
    await admin.access.grant('limited', 'write', 'photos/mine/')
    await Promise.all([
      ok('sync ./tree photos/mine', keyVariables(limited)),
      ok('cp -r ./tree photos/dropped', keyVariables(writer)),
    ])
    expect(await ok('find photos/mine', keyVariables(limited))).to.contain('photos/mine/a\n')
  })

  it('refuses each bad credential with exit code 7 and one line', async () => {
    const expiresMs = Date.now() + 1000
    const expiring = await admin.access.keys.add('ana', { expiresMs })
    const key = keyVariables(ana)
    writeFileSync(join(home, 'foreign.pem'), (await testAuthority()).ca)
    // Another spelling of 127.0.0.1, which the certificates do not list.
    const unlisted = remote.HOLDFAST_META.replace('127.0.0.1', '[::ffff:127.0.0.1]')
    const cases: readonly (readonly [Variables, RegExp])[] = [
      [remote, /access key/],
      [{ ...remote, ...key, HOLDFAST_SECRET_KEY: 'x'.repeat(40) }, /secret/],
      [{ ...remote, ...key, HOLDFAST_CA: 'foreign.pem' }, /CA/],
      [{ ...remote, ...key, HOLDFAST_META: unlisted }, /certificate/],
      [{ HOLDFAST_META: remote.HOLDFAST_META }, /requires TLS/],
    ]
    await Promise.all(cases.map(async ([variables, cause]) => expectRefusal(await run('ls', variables), cause)))
    await until('the key has expired', () => Date.now() > expiresMs)
    expectRefusal(await run('ls', keyVariables(expiring)), /expired/)
  })

  it('refuses a revoked key, also on an open connection', async () => {
    const store = await connect({ dir, credentials: ana })
    try {
      await store.put('photos', 'before', 'x')
      await ok(`key revoke ${ana.accessKeyId}`)
      const failure = await store.put('photos', 'after', 'x').catch((error: StoreError) => error.code)
      expect(failure).to.equal('UNAUTHENTICATED')
    } finally {
      await store.close()
    }
    expectRefusal(await run('ls --profile ana'), /revoked/)
  })

  it('records admin calls and denials in the audit log, without secrets', async () => {
    const read = (): string => readFileSync(join(dir, 'm1/audit.log'), 'utf8')
    const has = (who: string, result: string): boolean =>
      read()
        .split('\n')
        .some((line) => line.includes(`"who":"${who}"`) && line.includes(`"result":"${result}"`))
    await until('the entries are written', () => has('user:admin', 'ok') && has('user:ana', 'PERMISSION_DENIED'))
    expect(read()).to.not.include(ana.secretAccessKey)
  })
})
