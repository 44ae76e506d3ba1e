/** Runs the recipes of docs/operating/clients.md against `holdfast server --single`, with TLS and keys. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { Guide } from '../../support/guides/guide.ts'
import { boto3 } from '../../support/peers/migration.ts'
import { runCli, spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

const python = process.env['TEST_BOTO3_PYTHON'] ?? 'python3'

describe('the recipes for S3 clients', function () {
  this.timeout(120_000)
  const machine = testMachines()
  /** Large enough for a multipart upload by boto3 and the AWS CLI. */
  const photo = randomBytes(9_000_000)
  const read = (path: string): Buffer => readFileSync(machine.path(path))
  let variables: Record<string, string>

  before(async () => {
    await machine('one').start(['--init', '--single'])
    variables = JSON.parse(await machine('one').ok('env --json'))
    mkdirSync(machine.path('photos'))
    writeFileSync(machine.path('photos/cat.jpg'), photo)
  })
  // Most recipes use the bucket that the first one makes.
  beforeEach(async function () {
    if (this.currentTest?.title !== 'aws') await machine('one').cli('mb photos')
  })

  async function follow(section: string, program = ['sh', '-ec']): Promise<string> {
    const guide = new Guide(`clients/${section}`)
    const { code: recipe } = guide.next('')
    guide.end()
    const home = machine.path('.')
    const own = { HOME: home, XDG_CONFIG_HOME: home, XDG_CACHE_HOME: home, PATH: process.env['PATH'] ?? '' }
    const offline = { AWS_EC2_METADATA_DISABLED: 'true', MC_UPDATE: 'off' }
    const settings = Object.entries({ ...own, ...offline, ...variables }).map(([name, value]) => `${name}=${value}`)
    const { code, stdout, stderr } = await spawnProgram('env', ['-i', ...settings, ...program, recipe], { cwd: home })
      .ended
    expect(code, stdout + stderr).to.equal(0)
    return stdout
  }

  async function expectStored(key: string): Promise<void> {
    const got = await runCli(['get', `photos/${key}`, machine.path('got'), '--dir', machine('one').dir])
    expect(got.code, got.stderr).to.equal(0)
    expect(read('got').equals(photo)).to.equal(true)
  }

  requires('aws').it('aws', async () => {
    expect(await follow('aws-cli')).to.include('9000000 cat.jpg')
    await expectStored('2026/cat.jpg')
  })

  for (const client of ['rclone', 'mc', 's5cmd']) {
    requires(client).it(client, async () => {
      await follow(client)
      await expectStored(`${client}/cat.jpg`)
    })
  }

  requires('restic', 'openssl').it('restic', async () => {
    await follow('restic')
    expect(read('restored/photos/cat.jpg').equals(photo)).to.equal(true)
  })

  requires(boto3, 'curl').it('boto3', async () => {
    const link = (await follow('boto3', [python, '-c'])).trim()
    const fetch = ['-fsS', '--cacert', variables['AWS_CA_BUNDLE'] ?? '', '-o', machine.path('shared'), link]
    expect((await spawnProgram('curl', fetch).ended).code).to.equal(0)
    for (const path of ['cat.jpg', 'shared']) expect(read(path).equals(photo), path).to.equal(true)
  })
})
