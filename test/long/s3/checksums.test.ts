/** boto3 judges the extended checksums, also beside release 0.4.0. The tests are steps, in order. */

import { resolve } from 'node:path'
import { expect } from 'chai'
import { readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { raiseVersion, switchTo } from '../../compatibility/servers.ts'
import { withStore } from '../../compatibility/upgrade.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { cliPath, freePort, runCli, runCommand, spawnCli, until } from '../../support/processes.ts'
import { type Release, release040 } from '../../support/released.ts'
import { requires } from '../../support/requires.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

type Variables = Record<string, string>

const python = process.env['TEST_AWSCRT_PYTHON'] ?? 'python3'
const awscrt = (await runCommand('env', [python, '-c', 'import boto3, awscrt, xxhash'])).code === 0
/** That test/foreign/checksums.py leaves in its bucket. */
const objects = 50

async function variablesOf({ dir }: { readonly dir: string }): Promise<Variables> {
  return JSON.parse((await runCli(['env', '--json', '--dir', dir])).stdout)
}

async function judge(cluster: { readonly dir: string }, args: string, more: Variables = {}): Promise<void> {
  const variables = { ...(await variablesOf(cluster)), HOME: cluster.dir, AWS_EC2_METADATA_DISABLED: 'true', ...more }
  const settings = Object.entries(variables).map(([name, value]) => `${name}=${value}`)
  const program = [python, resolve('test/foreign/checksums.py'), ...args.split(' ')]
  const { code, output } = await runCommand(
    'env',
    ['-i', `PATH=${process.env['PATH']}`, ...settings, ...program],
    90_000,
  )
  expect(code, output).to.equal(0)
}

requires({ awscrt }).describe('SHA512, MD5 and xxHash checksums', function (this: Mocha.Suite) {
  this.timeout(120_000)
  const machine = testMachines()
  let release: Release
  let one: TestMachine
  let old: TestMachine

  async function run(at: TestMachine, args: string, env: Variables): Promise<void> {
    const { code, stdout, stderr } = await spawnCli([...args.split(' '), '--dir', at.dir], { env }).ended
    expect(code, stdout + stderr).to.equal(0)
  }

  async function replicate(from: string, to: string): Promise<void> {
    const home = { XDG_CONFIG_HOME: machine.path(to) }
    const { meta, security } = old.file
    const credentials = await old.withStore(({ access }) => access.users.add(to, { policies: ['admin'] }))
    const add = `profile add old --meta ${meta[0]?.address} --ca ${security?.ca} --access-key ${credentials.accessKeyId}`
    await spawnCli(add.split(' '), { env: home, input: credentials.secretAccessKey }).ended
    await old.ok(`mb ${to}`)
    await run(one, `replication add ${from} --to old/${to}`, home)
    await old.withStore(({ buckets }) =>
      until('all objects have arrived', async () =>
        (await buckets.list()).some((bucket) => bucket.name === to && bucket.objects === objects),
      ),
    )
    await run(one, `replication verify ${from}`, home)
  }

  async function migrate(at: TestMachine): Promise<void> {
    const source = await variablesOf(one)
    const from = `--from ${source['AWS_ENDPOINT_URL']}/sums --remote-ca ${source['AWS_CA_BUNDLE']}`
    const { AWS_ACCESS_KEY_ID = '', AWS_SECRET_ACCESS_KEY = '' } = source
    await run(at, `migrate start moved ${from} --wait`, { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY })
    await at.ok('migrate finish moved')
  }

  before(async () => {
    release = await release040()
    one = machine('one')
    old = machine('old')
    old.build = release.cli
    await Promise.all([one, old].map((each) => each.start(['--init', '--single'], { HOLDFAST_BUCKETS: 'sums' })))
  })

  it('are verified, stored and returned', () => judge(one, 'write sums stored'))

  it('are hidden from a client of 0.4.0, which could not read them', () =>
    withStore(release.connect({ dir: one.dir }), async (store) => {
      expect((await store.listPage('sums')).entries).to.have.length(objects)
      expect((await store.head('sums', 'SHA512/parts')).checksum).to.equal(undefined)
      expect((await store.uploads.partsOf('sums', 'SHA512/parts')).parts).to.have.length(2)
    }))

  it('are kept by a migration', async () => {
    await migrate(one)
    await judge(one, 'read moved stored')
  })

  it('do not stop replication to a site of 0.4.0', async () => {
    await replicate('sums', 'before')
    await judge(old, 'read before dropped')
  })

  it('are verified at cluster version 4, which can still roll back', async () => {
    await switchTo(old, cliPath)
    await judge(old, 'write sums dropped')
    await migrate(old)
    await switchTo(old, release.cli)
    for (const bucket of ['sums', 'moved']) await judge(old, `read ${bucket} dropped`)
  })

  it('are replicated after the upgrade', async () => {
    await switchTo(old, cliPath)
    await raiseVersion(old)
    await replicate('moved', 'after')
    await judge(old, 'read after stored')
  })

  it('are verified by a gateway whose meta leader runs 0.4.0', async () => {
    const dir = machine.path('mixed')
    const listen = `127.0.0.1:${await freePort()}`
    const up = await startUp(dir, ['--single'], release.cli)
    const gateway = spawnCli([
      's3',
      '--listen',
      listen,
      '--workers',
      '1',
      '--meta',
      readClusterFile(dir)!
        .meta.map(({ address }) => address)
        .join(),
    ])
    try {
      await runCli(['mb', 'sums', '--dir', dir])
      await until('the gateway serves', () => gateway.output().includes(`http://${listen}`))
      await judge({ dir }, 'write sums dropped', { AWS_ENDPOINT_URL: `http://${listen}` })
    } finally {
      await stopUp(gateway)
      await stopUp(up)
    }
  })
})
