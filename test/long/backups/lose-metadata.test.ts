/** `holdfast drill lose-metadata` with real processes. */

import { readdir, readFile } from 'node:fs/promises'
import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import { runCli, runCommand, spawnCli } from '../../support/processes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('long: the drill lose-metadata', () => {
  const path = temporaryDirectory()

  it('restores three servers, loses under 2 s of objects and of a volume, and leaves no process and no file', async () => {
    // Wide tolerances, because the machine may be busy.
    const wide = ['--response-time', '500', '--throughput', '90', '--cpu', '100']
    const flags = ['--secure', '--warm', '500ms', '--measure', '2s', ...wide, '--json', '--report', path('report.md')]
    const ended = await spawnCli(['drill', 'lose-metadata', ...flags], {
      env: { TMPDIR: path(), HOLDFAST_DISK: path('real-disk') },
    }).ended
    expect(ended.code, ended.stderr + ended.stdout).to.equal(0)
    const { metadataLoss: loss, timeline, verified } = JSON.parse(ended.stdout) as DrillReport
    if (loss === undefined) expect.fail('the report has no figures')
    expect(timeline.filter(({ atMs }) => atMs === null)).to.deep.equal([])
    expect(timeline[4]?.atMs).to.be.at.least(loss.outageMs)
    expect(verified.lost).to.deep.equal([])
    expect(loss.restoredObjects).to.be.above(48)
    expect(loss.backupAgeMs).to.be.above(2000)
    expect(loss.outageMs).to.be.above(loss.restoreMs)
    expect(loss.lostMs).to.be.below(2000)
    expect(loss.volume.lostFlushes).to.be.below(loss.volume.flushes)
    const markdown = await readFile(path('report.md'), 'utf8')
    for (const { key } of loss.lostWrites) expect(markdown).to.include(`| ${key} |`)
    expect(await readdir(path())).to.deep.equal(['report.md'])
    expect((await runCommand('pgrep', ['-f', path()])).output).to.equal('')
  })

  it('is listed', async () => {
    expect((await runCli(['drill', 'ls'])).stdout).to.include('lose-metadata')
  })
})
