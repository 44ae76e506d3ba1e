/** The simulator's command line: invalid arguments are usage errors, and runs can be reproduced. */

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { shrink } from '../../tools/sim-shrink.ts'
import type { Ended, Task } from '../../tools/sim-tasks.ts'
import { v8Flags } from '../../tools/suite/v8-flags.ts'

const tools = resolve(import.meta.dirname, '../../tools')

function runTool(name: string, ...args: string[]): { code: number | null; stdout: string; stderr: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [...v8Flags, join(tools, name), ...args], {
    encoding: 'utf8',
  })
  return { code: status, stdout, stderr }
}

const runSim = (...args: string[]): ReturnType<typeof runTool> => runTool('sim.js', ...args)

describe('sim command line', () => {
  it('prints its usage', () => {
    const { code, stdout } = runSim('--help')
    expect(code).to.equal(0)
    expect(stdout).to.match(/^usage: [^]*--seed N/)
  })

  it('exits with 2 and one line on a usage error', () => {
    for (const args of [
      ['--seed', 'abc'],
      ['--swarm', '1.5'],
      ['--workers', '0'],
      ['--faults', 'rain'],
      ['--level', 'disk'],
      ['--storage', 'tape'],
      ['--replay', '/nowhere/scenario.json'],
      ['--sed', '1'],
      ['--seed', '1', '--then', '--seed', 'abc'],
      ['--level', 'raft', '--clients', '3'],
      ['--seed', '1', '--swarm', '3'],
      ['--erasure', '--storage', 'model'],
      ['--faults', 'lose-members'],
    ]) {
      const { code, stdout, stderr } = runSim(...args)
      expect(code, args.join(' ')).to.equal(2)
      expect(stderr).to.match(/^sim: [^\n]*\n$/)
      expect(stdout).to.equal('')
    }
  })

  it("runs a swarm at both levels, prints a summary, and reproduces a seed's hash", () => {
    const swarm = runSim('--swarm', '8', '--chaos', '1000', '--verbose', '--workers', '2')
    expect(swarm.code, swarm.stdout).to.equal(0)
    expect(swarm.stdout).to.match(/^raft: 8 runs, \d+ events, \d+ events\/s on one core/m)
    expect(swarm.stdout).to.match(/^cluster: 1 runs, \d+ events/m)
    const hash = /^cluster seed 8: .* hash ([0-9a-f]{8});/m.exec(swarm.stdout)?.[1]
    const single = runSim('--seed', '8', '--chaos', '1000')
    expect(single.stdout).to.contain(`hash ${hash};`)
  })

  it('runs the options after --then too, and a failure of either gives exit code 1', () => {
    const good = ['--level', 'raft', '--seed', '3', '--until', '300']
    const { code, stdout } = runSim('--seed', '1', '--chaos', '100000000', '--limit', '1', '--then', ...good)
    expect(stdout).to.match(/^seed 1 FAILED: not done within 1 s[^]*^raft seed 3: /m)
    expect(code).to.equal(1)
  })

  it('traces a run up to a given time', () => {
    const { code, stdout } = runSim('--seed', '3', '--until', '700', '--trace')
    expect(code).to.equal(0)
    const times = [...stdout.matchAll(/^ +(\d+\.\d{3}) {2}/gm)].map((match) => Number(match[1]))
    expect(times.length).to.be.greaterThan(10)
    expect(Math.max(...times)).to.be.at.most(701)
  })

  it('traces one process', () => {
    const { stdout } = runSim('--level', 'raft', '--seed', '3', '--until', '300', '--trace', '--node', 'n2')
    const who = [...stdout.matchAll(/^ +\d+\.\d{3} {2}(\S*)/gm)].map((match) => match[1])
    expect(who.length).to.be.greaterThan(3)
    expect(new Set(who)).to.deep.equal(new Set(['n2']))
  })

  it('replays a scenario file', () => {
    const directory = mkdtempSync(join(tmpdir(), 'holdfast-sim-'))
    try {
      const path = join(directory, 'calm.json')
      writeFileSync(path, JSON.stringify({ seed: 5, untilUs: 500_000 }))
      const { code, stdout } = runSim('--replay', path)
      expect(code, stdout).to.equal(0)
      expect(stdout).to.match(/^raft seed 5: /)
      writeFileSync(path, JSON.stringify({ sede: 5 }))
      const wrong = runSim('--replay', path)
      expect(wrong.code).to.equal(2)
      expect(wrong.stderr).to.match(/^sim: [^\n]* has no "sede"[^\n]*\n$/)
      writeFileSync(path, '{}')
      expect(runSim('--replay', path).stderr).to.match(/^sim: [^\n]* is empty[^\n]*\n$/)
      writeFileSync(path, JSON.stringify({ seed: 5 }))
      const other = runSim('--replay', path, '--level', 'cluster')
      expect(other.stderr).to.match(/^sim: --level cluster does not go with --replay[^\n]*\n$/)
    } finally {
      rmSync(directory, { recursive: true })
    }
  })
})

describe('mutants command line', () => {
  it('exits with 2, the error and the usage on a usage error', () => {
    for (const args of [['--onyl', 'x'], ['--only'], ['--only', 'no such mutant']]) {
      const { code, stderr } = runTool('mutants.js', ...args)
      expect(code, args.join(' ')).to.equal(2)
      expect(stderr).to.match(/^mutants: [^\n]*\nusage: [^\n]*\n$/)
    }
  })
})

describe('sim: shrinking', () => {
  const failed: Task = { level: 'cluster', seed: 7, chaosMs: 8000, trace: true, twice: false }
  const drawn = { faults: ['rot', 'pause', 'split', 'clock'], clients: 5, storage: 'real' } as const

  it('keeps only what the failure needs', async () => {
    const run = (task: Task): Promise<Ended> => {
      const fails = task.faults?.includes('split') === true && task.chaosMs >= 1500 && (task.clients ?? 0) >= 2
      return Promise.resolve(
        fails ? { kind: 'failed', reason: 'broken at 17' } : { kind: 'passed', line: '', events: 1, level: 'cluster' },
      )
    }
    const { task, reason, runs } = await shrink(failed, drawn, 'broken at 3', run, 100)
    expect(task.faults).to.deep.equal(['split'])
    expect(task.chaosMs).to.be.within(1500, 1750)
    expect(task.clients).to.equal(2)
    expect(task.storage).to.equal('model')
    expect(reason).to.equal('broken at 17')
    expect(runs).to.be.lessThan(40)
  })

  it('does not accept a different failure', async () => {
    const run = (): Promise<Ended> => Promise.resolve({ kind: 'failed', reason: 'something else' })
    expect((await shrink(failed, drawn, 'broken', run, 100)).task.chaosMs).to.equal(8000)
  })

  it('returns the original run if nothing can be removed, and respects its budget', async () => {
    let runs = 0
    const run = (): Promise<Ended> => {
      runs++
      return Promise.resolve({ kind: 'passed', line: '', events: 1, level: 'cluster' })
    }
    const { task, reason } = await shrink(failed, drawn, 'broken', run, 3)
    expect(task.chaosMs).to.equal(8000)
    expect(task.faults).to.deep.equal(drawn.faults)
    expect(reason).to.equal('broken')
    expect(runs).to.equal(3)
  })
})
