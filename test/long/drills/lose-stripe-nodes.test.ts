/** `holdfast drill lose-stripe-nodes` with real processes. */

import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import { runCommand, spawnCli } from '../../support/processes.ts'

describe('long: the drill lose-stripe-nodes', () => {
  let directory: string

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-stripe-drill-'))
  })

  after(() => rm(directory, { recursive: true, force: true }))

  it('loses two nodes during the conversion, no data and no call, and leaves no process and no file', async () => {
    // Wide tolerances, because the machine may be busy.
    const wide = ['--response-time', '500', '--throughput', '90', '--cpu', '100']
    const flags = ['--warm', '500ms', '--measure', '2s', ...wide, '--json']
    const ended = await spawnCli(['drill', 'lose-stripe-nodes', ...flags], { env: { TMPDIR: directory } }).ended
    expect(ended.code, ended.stderr + ended.stdout).to.equal(0)
    const { conversion, timeline, verified, load, incidents } = JSON.parse(ended.stdout) as DrillReport
    expect(timeline.filter(({ atMs }) => atMs === null)).to.deep.equal([])
    expect(verified.lost).to.deep.equal([])
    expect(verified.objects).to.be.above(40)
    expect(load.errors).to.deep.equal([])
    expect(conversion).to.include({ scheme: '4+2', stripesAtEnd: 40 })
    expect(conversion?.stripesAtKill).to.be.above(0)
    expect(conversion?.pendingBytesAtKill).to.be.above(0)
    expect(conversion?.nodes).to.have.length(2)
    expect(incidents.map(({ subject }) => subject)).to.include.members([...(conversion?.nodes ?? [])])
    expect(await readdir(directory)).to.deep.equal([])
    expect((await runCommand('pgrep', ['-f', directory])).output).to.equal('')
  })
})
