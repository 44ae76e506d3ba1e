/** `holdfast drill lose-everything` with real processes. */

import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import { runCli, runCommand, spawnCli } from '../../support/processes.ts'

describe('long: the drill lose-everything', () => {
  let directory: string

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-lose-everything-'))
  })

  after(() => rm(directory, { recursive: true, force: true }))

  it("accounts for every write, ignores the operator's keys, and leaves nothing", async () => {
    const file = join(directory, 'report.md')
    const flags = ['--warm', '2s', '--measure', '2s', '--recovery-timeout', '2m', '--json', '--report', file]
    const keys = { AWS_ACCESS_KEY_ID: 'other', AWS_SECRET_ACCESS_KEY: 'other', AWS_SESSION_TOKEN: 'other' }
    const env = { TMPDIR: directory, HOLDFAST_MASTER_KEY: 'ab'.repeat(32), ...keys }
    const ended = await spawnCli(['drill', 'lose-everything', ...flags], { env }).ended
    expect(ended.code, ended.stderr + ended.stdout.slice(0, 2000)).to.equal(0)
    const { totalLoss, timeline, verified, load } = JSON.parse(ended.stdout) as DrillReport
    const { lostWrites, restoreMs, outageMs } = totalLoss!
    expect(timeline.filter(({ atMs }) => atMs === null)).to.eql([])
    expect(lostWrites.length).to.be.above(0)
    expect(verified.objects + verified.deleted + lostWrites.length).to.equal(load.puts + load.deletes)
    expect(restoreMs).to.be.within(1, outageMs!)
    expect(await readFile(file, 'utf8')).to.include('Nothing else was lost')
    expect(await readdir(directory)).to.eql(['report.md'])
    expect((await runCommand('pgrep', ['-f', directory])).output).to.equal('')
  })

  it('refuses a live cluster', async () => {
    const { stderr } = await runCli(['drill', 'lose-everything', '--live', '--dir', directory])
    expect(stderr).to.include('nothing was touched')
  })
})
