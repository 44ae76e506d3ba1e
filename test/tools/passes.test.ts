/** The record of passes, and the CPU times in it. */

import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { appendFileSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect } from 'chai'
import { put } from '../../tools/package/files.ts'
import { CpuMeter, type ProcessTime } from '../../tools/suite/record/cpu-time.ts'
import { appendPass, loadsOf, type Pass, readPasses, withMeasured } from '../../tools/suite/record/passes.ts'
import { runPart } from '../../tools/suite/run-part.ts'
import { requires } from '../support/requires.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const passOf = (name: string, more: Partial<Pass> = {}): Pass => ({
  name,
  commit: 'c',
  date: '2020',
  seconds: 10,
  ...more,
})

describe('the record of passes', () => {
  const at = temporaryDirectory()

  it('has the newest pass of each part in any of its files, also after half a line', () => {
    appendPass(at('one'), passOf('a', { date: '2022' }))
    appendFileSync(at('one'), 'null\n{"name":"b"}\n{"name":"c","com')
    appendPass(at('one'), passOf('d'))
    appendPass(at('two'), passOf('a', { date: '2021' }))
    const passes = readPasses(at('one'), at('two'), at('missing'))
    expect([...passes.values()]).to.have.deep.members([passOf('a', { date: '2022' }), passOf('d')])
  })

  it('does not make a part look short because it skipped tests, or light because it waited for a core', () => {
    const passes = [passOf('slow', { cpuSeconds: 4 }), passOf('skips', { cpuSeconds: 1, skipped: 1 }), passOf('plain')]
    const byName = new Map(passes.map((pass) => [pass.name, pass]))
    const costs = { slow: 5, skips: 50, other: 7 }
    expect(withMeasured(costs, byName)).to.deep.equal({ slow: 10, skips: 50, plain: 10, other: 7 })
    expect([...loadsOf(costs, byName)]).to.deep.equal([['slow', 0.8]])
  })
})

describe('the CPU time of a part', () => {
  const at = temporaryDirectory()
  const one = (pid: number, parent: number, ticks: number, startTick = 0): ProcessTime => ({
    pid,
    parent,
    ticks,
    startTick,
  })

  it('counts each descendant once, also an orphan, and no stranger with the id of one', () => {
    const meter = new CpuMeter(10)
    expect(meter.seconds).to.equal(undefined)
    meter.sample([one(12, 11, 100), one(10, 1, 100), one(11, 10, 100), one(20, 1, 9000)])
    // The root has waited for 11, whose child has gone to init.
    meter.sample([one(10, 1, 200), one(12, 1, 300)])
    meter.sample([one(10, 1, 200), one(12, 1, 9000, 5)])
    meter.sample([one(10, 1, 300)])
    expect(meter.seconds).to.equal(6)
  })

  requires({ Linux: process.platform === 'linux' }).it(
    'includes a real child, and not the time of waiting',
    async () => {
      const script = `"$0" -e 'while (process.cpuUsage().user < 300_000);'; sleep 1.5`
      const command = ['sh', '-c', script, process.execPath] as const
      const { cpuSeconds, seconds } = await runPart({ name: 'part', group: 'real', command }, at('log'), {})
      expect(cpuSeconds).to.be.within(0.28, seconds - 1)
    },
  )
})

describe('the runner in a repository whose mocha is a fake', () => {
  const at = temporaryDirectory()
  const git = (line: string): string =>
    execFileSync('git', line.split(' '), { cwd: at('repo'), encoding: 'utf8' }).trim()
  const tool = (name: string, line: string): SpawnSyncReturns<string> =>
    spawnSync(process.execPath, [resolve(`dist/tools/${name}.js`), ...(line.match(/\S+/g) ?? [])], {
      cwd: at('repo'),
      encoding: 'utf8',
    })
  const recorded = (path = '.build/passes.jsonl'): Pass[] => [...readPasses(at(`repo/${path}`)).values()]
  // The part `stop` ends the runner as a power cut would, once another part has a pass.
  const mocha = `const [file, runner] = [process.argv.at(-1), process.ppid]
    if (file.includes('stop')) setInterval(() => {
      if (!require('fs').existsSync('.build/passes.jsonl') || require('fs').statSync('.build/passes.jsonl').size === 0) return
      if (process.ppid === runner) process.kill(runner, 'SIGKILL')
      process.exit()
    }, 10)
    console.log('1 passing')
    process.exitCode = file.includes('bad') ? 1 : 0`

  beforeEach(() => {
    for (const name of ['good', 'bad', 'huge', 'stop']) put(at(`repo/test/long/x/${name}.test.ts`), '')
    put(at('repo/node_modules/mocha/lib/cli/cli.js'), mocha)
    put(at('repo/node_modules/mocha/package.json'), '{}')
    put(at('repo/test/costs.json'), '{ "long/x/good": 1, "long/x/bad": 1, "long/x/huge": 600, "long/x/stop": 1 }')
    put(at('repo/package.json'), '{ "version": "1.2.3" }')
    put(at('repo/.gitignore'), '.build\n')
    for (const line of ['init -q -b main', 'add .', '-c user.name=t -c user.email=t@test.invalid commit -qm x'])
      git(line)
  })

  it('keeps a pass when it is killed, and test:record commits it to the record', () => {
    expect(tool('run-tests', 'long long/x/good long/x/stop').signal).to.equal('SIGKILL')
    expect(git('status --porcelain')).to.equal('')
    expect(recorded().map(({ name, commit, isDirty }) => [name, commit, isDirty])).to.deep.equal([
      ['long/x/good', git('rev-parse --short=12 HEAD'), undefined],
    ])
    appendPass(at('repo/.build/passes.jsonl'), passOf('long/removed'))
    expect(tool('record-passes', '').status).to.equal(0)
    expect(readFileSync(at('repo/test/passes.jsonl'), 'utf8')).to.match(/^\{"name":"long\/x\/good".*\}\n$/)
    expect(tool('run-tests', 'long long/x --list').stdout)
      .to.match(/good .* passed at /)
      .and.to.match(/huge .* estimate/)
  })

  it('prints what its budget left, records no failure, and marks a pass of uncommitted changes', () => {
    for (const name of ['good', 'huge']) put(at(`repo/test/long/x/${name}.test.ts`), '// changed')
    const { status, stdout } = tool('run-tests', 'long --since HEAD --minutes 1')
    expect(stdout).to.match(/^left +long\/x\/huge .*\nnot run for lack of time: 1 .*\n.*\n1 passed, 0 failed\n$/m)
    expect(status).to.equal(0)
    expect(tool('run-tests', 'long long/x/bad').status).to.equal(1)
    expect(recorded().map(({ name, isDirty }) => [name, isDirty])).to.deep.equal([['long/x/good', true]])
  })

  it('resumes a release, which has not succeeded while parts are left', () => {
    const release = 'release long/x/good long/x/huge --passes .build/own'
    expect(tool('run-tests', `${release} --minutes 1`).status).to.equal(3)
    expect(recorded('.build/own')).to.have.length(1)
    expect(tool('run-tests', 'release long/x --passes .build/own --list').stdout)
      .to.include('huge')
      .and.not.include('good')
  })
})
