/**
 * Runs every drill on its own cluster: each finishes and loses nothing. One more drill is interrupted. Drills on Docker
 * Compose are in compose.test.ts.
 */

import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { scenarios } from '../../../src/drills/scenarios.ts'
import type { DrillReport } from '../../../src/drills/types.ts'
import { drillOnTemporaryCluster } from '../../../src/main/drill/runner.ts'
import { type Ended, portForUp, runCli, runCommand, type Running, spawnCli, until } from '../../support/processes.ts'

/** Wide tolerances, because the machine may be busy. */
const tolerances = { responseTime: 5, throughput: 0.9, errorRate: 1, cpu: 1 }
const quick = { warmMs: 1000, measureMs: 2000, patienceMs: 20_000, tolerances }
/** Failures that lose no replica. New chunks only go elsewhere. */
const harmless: readonly string[] = ['fill-disk', 'slow-disk']

function check(report: DrillReport): void {
  expect(report.verified.lost).to.deep.equal([])
  expect(report.failures).to.deep.equal([])
  const missing = report.timeline.filter(({ atMs }) => atMs === null).map(({ name }) => name)
  const without = harmless.includes(report.scenario.name) ? ['T2', 'T3'] : ['T2']
  if (report.scenario.name === 'kill-gateway') {
    expect([missing, report.load.failed]).to.deep.equal([[], 0])
    expect(report.incidents.map(({ kind, subject }) => `${kind} ${subject}`)).to.include('gateway g2')
  }
  if (report.scenario.name === 'lose-machine-silently') {
    expect(report.timeline[0]?.what).to.match(/^paused s\d, s\d, s\d, m\d$/)
    const parts = report.incidents.find(({ kind }) => kind === 'machine')?.parts ?? []
    expect(parts.map(({ kind }) => kind)).to.include.members(['meta-leader', 'node'])
  }
  for (const name of missing) expect(without, `${name} did not come`).to.include(name)
}

async function drillDirectories(): Promise<string[]> {
  return (await readdir(tmpdir())).filter((name) => name.startsWith('holdfast-drill-'))
}

describe('long: drills', () => {
  // A drill with a cluster of another size has its own file.
  for (const { name } of scenarios.filter(({ cluster }) => cluster === undefined)) {
    it(`${name} loses nothing and ends`, async () => {
      check(await drillOnTemporaryCluster({ scenario: name, ...quick }, () => undefined))
    })
  }

  it('leaves no process and no file when it is interrupted', async () => {
    const before = await drillDirectories()
    const drill = spawnCli(['drill', 'pause-node', '--warm', '1s', '--measure', '1s'])
    await until('the node is paused', () => drill.output().includes('T0 0: paused'), 120_000)
    const [made = ''] = (await drillDirectories()).filter((directory) => !before.includes(directory))
    const path = join(tmpdir(), made)
    drill.child.kill('SIGINT')
    const ended = await drill.ended
    expect(ended.code, ended.stderr).to.equal(1)
    expect(ended.stderr).to.match(/interrupted: everything is cleaned up\n$/)
    expect(await drillDirectories()).to.deep.equal(before)
    expect((await runCommand('pgrep', ['-f', path])).output).to.equal('')
  })

  describe('on a cluster that is in use', () => {
    let directory: string
    let up: Running

    before(async () => {
      directory = await mkdtemp(join(tmpdir(), 'holdfast-drilled-'))
      up = spawnCli(['up', '--dir', directory, '--port', String(portForUp()), '--console', 'off'])
      await until('holdfast is ready', () => up.output().includes('holdfast is ready'), 120_000)
    })

    after(async () => {
      up.child.kill('SIGTERM')
      await up.ended
      await rm(directory, { recursive: true, force: true })
    })

    const drill = async (...flags: string[]): Promise<Ended> => {
      const wide = ['--response-time', '500', '--throughput', '90', '--error-rate', '100', '--cpu', '100']
      return await runCli(['drill', ...flags, '--live', ...wide, '--warm', '1s', '--measure', '2s', '--json'])
    }

    it('names its target, and with --yes kills, repairs and restarts the node', async () => {
      const asked = await drill('kill-storage-node', '--dir', directory)
      expect(asked.code, asked.stderr).to.equal(4)
      expect(asked.stderr).to.match(/nothing was done: kill-storage-node would hit s2 of .*: add --yes to run it\n$/)
      const ended = await drill('kill-storage-node', '--dir', directory, '--yes')
      expect(ended.code, ended.stderr).to.equal(0)
      check(JSON.parse(ended.stdout) as DrillReport)
      expect(up.output()).to.match(/storage node s2 was restarted/)
      expect((await runCli(['ls', '--dir', directory])).stdout).not.to.match(/holdfast-drill/)
    })

    it('refuses the drills that need gateways or a cluster of their own', async () => {
      for (const name of ['kill-gateway', 'lose-stripe-nodes']) {
        const refused = await drill(name, '--dir', directory, '--yes')
        expect([refused.code, refused.stderr.includes('omit --live')], refused.stderr).to.deep.equal([4, true])
      }
    })

    it('uses a fault command, and refuses drills that the command does not support', async () => {
      const hands = join(directory, 'hands.sh')
      const pid = `$(grep -A3 "\\"$2\\"" ${directory}/cluster.json | sed -n 's/.*"pid": //p' | tr -d ,)`
      const script = `case "$1" in
  abilities) echo pause resume ;;
  pause) kill -STOP "${pid}" ;;
  resume) kill -CONT "${pid}" ;;
esac`
      await writeFile(hands, `#!/bin/sh\n${script}\n`, { mode: 0o755 })
      const { meta } = JSON.parse(await readFile(join(directory, 'cluster.json'), 'utf8')) as {
        meta: { address: string }[]
      }
      const place = ['--meta', meta.map(({ address }) => address).join(','), '--yes']
      // --hands is the old name of --fault-command.
      const refused = await drill('kill-meta-leader', ...place, '--hands', hands)
      expect(refused.code, refused.stderr).to.equal(4)
      expect(refused.stderr).to.match(/there is no way to kill or start a node/)
      const ended = await drill('pause-node', ...place, '--fault-command', hands)
      expect(ended.code, ended.stderr).to.equal(0)
      check(JSON.parse(ended.stdout) as DrillReport)
    })
  })
})
