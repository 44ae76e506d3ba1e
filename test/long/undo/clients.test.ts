/** S3 clients destroy data on a default server with an application's key, and then judge the revert. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { content } from '../../support/content.ts'
import { type Ended, spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'
import { markTime } from './queries.ts'

/** The recipes of docs/operating/clients.md. */
const prelude = `. "$0/env"
export RCLONE_CONFIG_HF_TYPE=s3 RCLONE_CONFIG_HF_PROVIDER=Other RCLONE_CONFIG_HF_ENV_AUTH=true
export RCLONE_CONFIG_HF_ENDPOINT="$AWS_ENDPOINT_URL" RCLONE_CA_CERT="$AWS_CA_BUNDLE" RESTIC_PASSWORD=password
rclone() { env -u AWS_CA_BUNDLE rclone "$@"; }
aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }
restic() { command restic --no-cache --cacert "$AWS_CA_BUNDLE" --repo "s3:$AWS_ENDPOINT_URL/backups" "$@"; }`

/** The AWS CLI uploads the large file in parts. */
const sizes = { empty: 0, large: 9_000_000, 'a/with space+&%': 70_000, 'a/b/照片': 300_000 }
const smallFiles = 60
const files = Object.keys(sizes).length + smallFiles

describe('long: undo, as S3 clients judge it', function () {
  this.timeout(300_000)
  const machine = testMachines()
  let one: TestMachine

  before(async () => {
    one = machine('one')
    await one.start(['--init'])
    await one.ok(`user add app --policy readwrite --save ${machine.path('app')}`)
    for (const folder of ['tree/a/b', 'nothing', 'other']) mkdirSync(machine.path(folder), { recursive: true })
    for (const [name, size] of Object.entries(sizes)) writeFileSync(machine.path(`tree/${name}`), content(size, size))
    for (let at = 1; at <= smallFiles; at++) writeFileSync(machine.path(`tree/a/${at}`), content(at, 100 * at))
    writeFileSync(machine.path('other/large'), 'wrong')
  })

  function attempt(script: string): Promise<Ended> {
    const cwd = machine.path('.')
    const variables = [`HOME=${cwd}`, `PATH=${process.env['PATH']}`, 'LANG=C.UTF-8', 'AWS_EC2_METADATA_DISABLED=true']
    const shell = ['bash', '--norc', '-euc', `${prelude}\n${script}`, machine.path('app')]
    return spawnProgram('env', ['-i', ...variables, ...shell], { cwd }).ended
  }

  async function run(script: string): Promise<string> {
    const { code, stdout, stderr } = await attempt(script)
    expect(code, stdout + stderr).to.equal(0)
    return stdout
  }

  async function expectTree(bucket: string): Promise<void> {
    expect(await run(`rclone check --download tree hf:${bucket} 2>&1`)).to.include(` ${files} matching files`)
  }

  requires('rclone').it('reverts rclone sync from an empty folder, and from a wrong one', async () => {
    await run('rclone sync tree hf:photos')
    const list = 'rclone lsf -R --files-only --format psth hf:photos | sort'
    const [before, at] = [await run(list), await markTime(one)]
    for (const [folder, left] of Object.entries({ nothing: '', other: 'large\n' })) {
      expect(await run(`rclone sync ${folder} hf:photos; rclone lsf -R hf:photos`)).to.equal(left)
      await one.ok(`revert photos --at ${at} --yes`)
      await expectTree('photos')
      expect(await run(list), 'sizes, times and hashes').to.equal(before)
    }
  })

  requires('aws', 'rclone').it('brings a bucket back after aws s3 rb --force', async () => {
    await run('aws s3 mb s3://videos; aws s3 sync tree s3://videos')
    const at = await markTime(one)
    await run('aws s3 rb --force s3://videos')
    expect((await one.s3('GET', '/videos')).code).to.equal('NoSuchBucket')
    await one.ok(`revert videos --at ${at} --into videos --yes`)
    await expectTree('videos')
  })

  requires('restic').it('reverts restic forget --prune', async () => {
    // The second snapshot shares packs with the first, so the prune also writes new ones.
    await run('restic init; restic backup --tag whole tree; restic backup tree/a')
    const at = await markTime(one)
    await run('restic forget --group-by host --keep-last 1 --prune --max-unused 0')
    const restore = 'restic restore latest --tag whole --target restored'
    expect((await attempt(restore)).stderr).to.include('no snapshot found')
    await one.ok(`revert backups --at ${at} --delete-newer --yes`)
    expect(await run('restic check --read-data 2>&1'))
      .to.include('no errors were found')
      .and.not.match(/additional files|several indexes/)
    await run(`${restore}; diff -r tree restored/tree`)
  })
})
