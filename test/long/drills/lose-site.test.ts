/** `holdfast drill lose-site` with real processes: one whole run, an interrupted one, and the options that it refuses. */

import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import { runCli, runCommand, spawnCli, until } from '../../support/processes.ts'

describe('long: the drill lose-site', () => {
  const quick = ['drill', 'lose-site', '--warm', '500ms', '--measure', '1s', '--recovery-timeout', '2m']
  let directory: string

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-lose-site-'))
  })

  afterEach(() => rm(directory, { recursive: true, force: true }))

  async function expectOnly(files: readonly string[]): Promise<void> {
    expect(await readdir(directory)).to.deep.equal(files)
    expect((await runCommand('pgrep', ['-f', directory])).output).to.equal('')
  }

  it('fails over and back between two secure clusters, and accounts for every write', async () => {
    const file = join(directory, 'report.md')
    const ended = await spawnCli([...quick, '--secure', '--json', '--report', file], { env: { TMPDIR: directory } })
      .ended
    expect(ended.code, ended.stderr + ended.stdout).to.equal(0)
    const { siteLoss, timeline, verified, load } = JSON.parse(ended.stdout) as DrillReport
    expect(timeline.filter(({ atMs }) => atMs === null)).to.deep.equal([])
    expect(verified).to.deep.equal({
      objects: load.puts,
      bytes: load.acknowledgedBytes,
      deleted: load.deletes,
      lost: [],
    })
    expect(siteLoss?.writesPerSecond).to.be.above(0)
    expect(siteLoss?.rtoMs).to.be.above(0)
    expect(siteLoss?.reportedRpoMs).to.be.at.least(siteLoss?.measuredRpoMs ?? Infinity)
    expect(siteLoss?.failbackRefusedWrites).to.be.above(0)
    const markdown = await readFile(file, 'utf8')
    expect(markdown).to.include('RTO: ')
    for (const write of siteLoss?.notArrived ?? []) {
      expect(write).to.include({ listed: true, kept: true })
      expect(markdown).to.include(write.versionId)
    }
    await expectOnly(['report.md'])
  })

  it('leaves no process and no file when it is interrupted while site A is down', async () => {
    const drill = spawnCli(quick, { env: { TMPDIR: directory } })
    try {
      await until('site A is killed', () => drill.output().includes('T0 0: killed'), 120_000)
    } finally {
      drill.child.kill('SIGINT')
    }
    const ended = await drill.ended
    expect(ended.code, ended.stderr).to.equal(1)
    expect(ended.stderr).to.match(/interrupted: everything is cleaned up\n$/)
    await expectOnly([])
  })

  it('is listed and suggested, and refuses an existing cluster and tolerances', async () => {
    expect((await runCli(['drill', 'ls'])).stdout).to.include('lose-site')
    expect((await runCli(['drill', 'lose-sit'])).stderr).to.include('lose-site')
    const live = await runCli(['drill', 'lose-site', '--live', '--yes', '--dir', directory])
    expect([live.code, live.stderr.includes('omit --live')], live.stderr).to.deep.equal([4, true])
    const tolerance = await runCli(['drill', 'lose-site', '--error-rate', '5'])
    expect([tolerance.code, tolerance.stderr.includes('omit --error-rate')], tolerance.stderr).to.deep.equal([2, true])
  })
})
