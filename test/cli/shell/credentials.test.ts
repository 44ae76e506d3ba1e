/** Which CA and which identity a command uses, and what a profile stores. */

import { cpSync, mkdirSync, mkdtempSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import type { Environment } from '../../../src/config/environment.ts'
import { findConnection } from '../../../src/main/find-cluster.ts'
import { connect } from '../../../src/main/index.ts'
import { writeClusterFile } from '../../../src/main/local/cluster-file.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { createFakeCluster } from '../../sdk/fakes/cluster.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'

describe("a client's security settings", () => {
  const startDirectory = process.cwd()
  const envKey = { HOLDFAST_ACCESS_KEY: 'ENV', HOLDFAST_SECRET_KEY: 'env-secret' }
  let home: string

  /** `used` has the address, CA and identity of each client that the command opened. */
  async function run(
    line: string,
    variables: Environment = {},
    further: Partial<Surroundings> = {},
  ): Promise<Said & { used: string[] }> {
    const environment = { HOME: home, ...variables }
    const used: string[] = []
    const open: Surroundings['connect'] = async (options) => {
      const { meta, ca = '-', credentials, certificate } = findConnection(options, environment)
      used.push(`${meta[0]} ${ca.replace(`${home}/`, '')} ${credentials?.secretAccessKey ?? certificate?.cert ?? '-'}`)
      return createClient((await createFakeCluster(1)).env, { meta: ['meta:7400'] })
    }
    return { ...(await runHoldfast(line.split(' '), { connect: open, environment, ...further })), used }
  }

  function typed(...pieces: string[]): Partial<Surroundings> {
    const stdin = (async function* () {
      yield* pieces
    })()
    return { stdin }
  }

  beforeEach(async () => {
    home = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-credentials-')))
    process.chdir(home)
    mkdirSync('.holdfast/security/certs', { recursive: true })
    const ca = join(home, '.holdfast/security/certs/ca.pem')
    for (const path of [ca, 'prod.pem']) writeFileSync(path, '-----BEGIN CERTIFICATE-----\n')
    writeFileSync('.holdfast/security/admin-key.json', '{"accessKeyId":"ADMIN","secretAccessKey":"admin-secret"}')
    const meta = [{ id: 'm1', address: 'local:7400', pid: 0 }]
    writeClusterFile('.holdfast', { clusterId: '', meta, storage: [], security: { ca } })
    await run('profile add prod --meta prod --ca prod.pem --access-key PROD', {}, typed('prod-', 'secret\r\nmore'))
    await run('profile add open --meta open')
  })

  afterEach(() => {
    process.chdir(startDirectory)
    rmSync(home, { recursive: true, force: true })
  })

  const localCa = '.holdfast/security/certs/ca.pem'
  const cases: readonly (readonly [string, Environment, ...string[]])[] = [
    ['ls', {}, `local:7400 ${localCa} admin-secret`],
    ['ls', envKey, `local:7400 ${localCa} env-secret`],
    ['ls', { HOLDFAST_CA: 'env.pem' }, 'local:7400 env.pem admin-secret'],
    ['ls --ca flag.pem --cert c --cert-key k', { ...envKey, HOLDFAST_CA: 'env.pem' }, 'local:7400 flag.pem c'],
    ['ls --profile prod', {}, 'prod:7400 prod.pem prod-secret'],
    ['ls --profile prod', envKey, 'prod:7400 prod.pem env-secret'],
    ['ls --profile open', {}, 'open:7400 - -'],
    ['ls --meta local', { HOLDFAST_CA: 'env.pem' }, 'local:7400 env.pem -'],
    ['ls --meta prod', { HOLDFAST_PROFILE: 'prod' }, 'prod:7400 - -'],
    ['ls --meta local --dir .holdfast', {}, `local:7400 ${localCa} admin-secret`],
    ['ls --meta local,other --dir .holdfast', {}, 'local:7400 - -'],
    ['sync photos/a holdfast://other/photos/b', {}, `local:7400 ${localCa} admin-secret`, 'other:7400 - -'],
    [
      'sync photos/a holdfast://@prod/photos/b --ca flag.pem',
      envKey,
      'local:7400 flag.pem env-secret',
      'prod:7400 prod.pem prod-secret',
    ],
    [
      'sync holdfast://@open/photos/a holdfast://other/photos/b --ca flag.pem',
      envKey,
      'open:7400 - -',
      'other:7400 flag.pem env-secret',
    ],
  ]
  for (const [line, variables, ...expected] of cases) {
    it(`are chosen by rank for "${[...Object.keys(variables), line].join(' ')}"`, async () => {
      const { used, err } = await run(line, variables)
      expect(used, err).to.deep.equal(expected)
      expect(err).not.to.include('unknown environment variable')
    })
  }

  it('follow a directory that was copied', async () => {
    cpSync('.holdfast', 'copy', { recursive: true })
    expect((await run('ls --dir copy')).used).to.deep.equal(['local:7400 copy/security/certs/ca.pem admin-secret'])
  })

  it('name the missing half of a pair, and fall back to no stored key', async () => {
    for (const [line, variables, code, text] of [
      ['ls', { HOLDFAST_ACCESS_KEY: 'ENV' }, 7, 'HOLDFAST_SECRET_KEY is missing'],
      ['ls', { HOLDFAST_SECRET_KEY: 'hidden' }, 7, 'HOLDFAST_ACCESS_KEY is missing'],
      ['ls', { ...envKey, HOLDFAST_SECRET_KEY: 'hidden\nline' }, 7, 'HOLDFAST_SECRET_KEY is not valid'],
      ['ls --cert c', {}, 2, '--cert-key is missing'],
      ['ls --ca=', {}, 2, '--ca is missing or empty'],
      ['profile add x --meta x --access-key X', {}, 7, 'the secret (HOLDFAST_SECRET_KEY or stdin) is missing'],
      ['profile add x --meta x --ca none.pem', {}, 2, 'cannot use none.pem as the CA'],
    ] as const) {
      const said = await run(line, variables)
      expect(said).to.deep.include({ code, used: [] })
      expect(said.err).to.include(text).and.not.include('hidden')
    }
    const half = connect({ meta: 'localhost', credentials: { accessKeyId: 'A' } as never })
    expect(await half.catch(String)).to.include('credentials.secretAccessKey is missing')
  })

  it('do not quote a damaged key file, and do not need it when another key is given', async () => {
    writeFileSync('.holdfast/security/admin-key.json', 'hidden')
    const said = await run('ls --verbose')
    expect(said.code).to.equal(7)
    expect(said.err).to.include('admin-key.json (it is not JSON)').and.not.include('hidden')
    expect((await run('ls', envKey)).code).to.equal(0)
  })

  it("take a profile's secret from the environment or a prompt, but not the secret of another key", async () => {
    const prompt = { promptSecret: async () => 'typed-secret' }
    for (const [flags, variables, secret] of [
      ['', envKey, 'env-secret'],
      [' --access-key X', { HOLDFAST_SECRET_KEY: 'only-secret' }, 'only-secret'],
      [' --access-key X', envKey, 'typed-secret'],
    ] as const) {
      const { out } = await run(`profile add x --replace --meta x${flags}`, variables, prompt)
      expect(out).to.include('access key').and.not.include(secret)
      expect((await run('ls --profile x')).used).to.deep.equal([`x:7400 - ${secret}`])
    }
  })

  it('are stored with mode 0600, and never listed with the secret (security rule 7)', async () => {
    for (const path of ['.config/holdfast/profiles/prod.json', '.holdfast/cluster.json']) {
      expect(statSync(path).mode & 0o777, path).to.equal(0o600)
    }
    for (const line of ['profile ls', 'profile ls --json']) {
      expect((await run(line)).out)
        .to.include('PROD')
        .and.include('prod.pem')
        .and.not.include('prod-secret')
    }
  })
})
