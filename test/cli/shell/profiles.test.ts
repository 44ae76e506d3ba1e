/** Named profiles, and which cluster a command reaches. */

import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Environment } from '../../../src/config/environment.ts'
import type { Surroundings } from '../../../src/cli/context.ts'
import { writeClusterFile } from '../../../src/main/local/cluster-file.ts'
import { findCluster } from '../../../src/main/find-cluster.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { jsonOf, runHoldfast, type Said } from '../../support/command-line.ts'

describe('profiles', () => {
  const startDirectory = process.cwd()
  let home: string

  /** Nothing is contacted: the error of a command names the addresses that it would use. */
  function run(line: string, variables: Environment = {}): Promise<Said> {
    const environment = { HOME: home, ...variables }
    const connect: Surroundings['connect'] = async (options) => {
      throw new StoreError('UNAVAILABLE', `reached ${findCluster(options, environment).join(',')}`)
    }
    return runHoldfast(line.split(' '), { connect, environment })
  }

  async function reached(line: string, variables: Environment = {}): Promise<string> {
    return (await run(line, variables)).err.replace('holdfast: reached ', '').trim()
  }

  function localCluster(dir: string, address: string): void {
    mkdirSync(dir)
    writeClusterFile(dir, { clusterId: '', meta: [{ id: 'm1', address, pid: 0 }], storage: [] })
  }

  beforeEach(async () => {
    home = mkdtempSync(join(tmpdir(), 'holdfast-profiles-'))
    process.chdir(home)
    await run('profile add prod --meta p1,p2:7401')
    await run('profile add test --meta t1')
  })

  afterEach(() => {
    process.chdir(startDirectory)
    rmSync(home, { recursive: true, force: true })
  })

  it('adds, lists, replaces and removes profiles', async () => {
    expect((await run('profile add test --meta t2')).code).to.equal(4)
    await run('profile add test --meta ::1 --replace')
    await run('profile use prod')
    expect((await jsonOf(run('profile ls --json')))['profiles']).to.deep.equal([
      { name: 'prod', meta: ['p1:7400', 'p2:7401'], default: true },
      { name: 'test', meta: ['[::1]:7400'], default: false },
    ])
    await run('profile rm prod')
    expect((await run('profile ls')).out).to.equal('PROFILE  DEFAULT  META\ntest              [::1]:7400\n')
    expect(await reached('ls')).to.include('no cluster is named')
  })

  it('stores them for their owner only, under XDG_CONFIG_HOME when that is set', async () => {
    await run('profile add other --meta o1', { XDG_CONFIG_HOME: join(home, 'xdg') })
    const directory = join(home, 'xdg/holdfast/profiles')
    expect(readdirSync(directory)).to.deep.equal(['other.json'])
    expect([directory, join(directory, 'other.json')].map((path) => statSync(path).mode & 0o777)).to.deep.equal([
      0o700, 0o600,
    ])
  })

  it('refuses bad names and addresses', async () => {
    const lines = ['add ../x --meta a', 'add x', 'add x --meta a:b', 'rm nothing', 'use nothing', 'use']
    for (const line of lines) expect((await run(`profile ${line}`)).code, line).to.equal(2)
    expect((await run('profile add x --meta a', { HOME: undefined })).err).to.include('set HOME or XDG_CONFIG_HOME')
  })

  it('ranks flags, variables, --dir, ./.holdfast and the default profile', async () => {
    await run('profile use prod')
    localCluster('other', 'o1:1')
    expect(await reached('ls')).to.equal('p1:7400,p2:7401')
    expect(await reached('ls --dir other')).to.equal('o1:1')
    localCluster('.holdfast', 'l1:1')
    expect(await reached('ls')).to.match(/^holdfast: warning: .*not the default profile "prod".*\nl1:1$/)
    expect(await reached('ls', { HOLDFAST_PROFILE: 'test' })).to.equal('t1:7400')
    expect(await reached('ls --dir other', { HOLDFAST_PROFILE: 'test' })).to.equal('o1:1')
    expect(await reached('ls --dir other', { HOLDFAST_META: 'e1' })).to.equal('e1:7400')
    const both = { HOLDFAST_META: 'e1', HOLDFAST_PROFILE: 'prod' }
    expect(await reached('status --profile test', both)).to.equal('t1:7400')
    expect(await reached('ls --meta f1', both)).to.equal('f1:7400')
    await run('profile use --none')
    expect(await reached('ls')).to.equal('l1:1')
  })

  it('never falls back to another cluster than the one named', async () => {
    await run('profile use prod')
    expect(await reached('ls --dir nowhere')).to.include('no cluster is named')
    localCluster('.holdfast', 'l1:1')
    expect(await reached('ls --profile prd')).to.include('no profile "prd" (did you mean prod?)')
    expect(await reached('ls --profile=')).to.include('is not a profile name')
    expect(await reached('ls', { HOLDFAST_PROFILE: 'gone' })).to.include('no profile "gone"')
    for (const flag of ['--meta a', '--dir .holdfast']) {
      expect(await reached(`ls --profile test ${flag}`)).to.include('both name a cluster')
    }
    expect(await reached('ls', { HOLDFAST_META: 'a', HOLDFAST_PROFILE: 'test' })).to.include('both name a cluster')
  })

  it('takes a profile in the address of sync', async () => {
    expect(await reached('sync holdfast://@test/photos ./copy')).to.equal('t1:7400')
  })

  it('refuses a damaged profile, and still lists and removes', async () => {
    writeFileSync('.config/holdfast/profiles/test.json', '{"meta": ["t1"], "proxy": "x"}')
    expect(await reached('ls --profile test')).to.include('is not a valid profile')
    const { out, err } = await run('profile ls')
    expect([out.includes('prod'), err.includes('test.json')]).to.deep.equal([true, true])
    expect((await run('profile rm test')).code).to.equal(0)
  })
})
