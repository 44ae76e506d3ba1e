/** `holdfast drill kill-volume-gateway` with real processes: one whole run, and the options that it refuses. */

import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import { runCli, runCommand, spawnCli } from '../../support/processes.ts'

describe('long: the drill kill-volume-gateway', () => {
  const drill = ['drill', 'kill-volume-gateway']
  let directory: string

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-volume-drill-'))
  })

  after(() => rm(directory, { recursive: true, force: true }))

  it('loses no answered write on a secure cluster, and leaves no process and no file', async () => {
    const flags = ['--warm', '500ms', '--measure', '2s', '--secure', '--json']
    const ended = await spawnCli([...drill, ...flags], { env: { TMPDIR: directory } }).ended
    expect(ended.code, ended.stderr + ended.stdout).to.equal(0)
    const { takeover, timeline, verified, load } = JSON.parse(ended.stdout) as DrillReport
    expect(timeline.filter(({ atMs }) => atMs === null)).to.deep.equal([])
    expect(verified.lost).to.deep.equal([])
    expect(takeover?.outageMs).to.be.above(0)
    expect(takeover?.unflushedSectors).to.be.above(0)
    expect(takeover?.verifiedSectors).to.be.above(16_000)
    expect(load.puts).to.be.above(10)
    expect(await readdir(directory)).to.deep.equal([])
    expect((await runCommand('pgrep', ['-f', directory])).output).to.equal('')
  })

  it('is listed, and refuses an existing cluster and tolerances', async () => {
    expect((await runCli(['drill', 'ls'])).stdout).to.include('kill-volume-gateway')
    const live = await runCli([...drill, '--live', '--yes', '--dir', directory])
    expect([live.code, live.stderr.includes('omit --live')], live.stderr).to.deep.equal([4, true])
    const tolerance = await runCli([...drill, '--cpu', '5'])
    expect([tolerance.code, tolerance.stderr.includes('omit --cpu')], tolerance.stderr).to.deep.equal([2, true])
  })
})
