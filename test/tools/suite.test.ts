/** The test runner leaves nothing out, keeps its limits, and reports every failure. */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { mutants } from '../../tools/mutants/list.ts'
import { readCosts } from '../../tools/suite/costs.ts'
import { placedFiles, searchedParts } from '../../tools/suite/long-parts.ts'
import { type Group, type Inputs, isIn, type Part, swarmPart } from '../../tools/suite/part.ts'
import { findTestFiles, leftOutLines, stages } from '../../tools/suite/parts.ts'
import { summary } from '../../tools/suite/report.ts'
import { type Result, runPart } from '../../tools/suite/run-part.ts'
import { isInShard } from '../../tools/suite/select/mutants.ts'
import { skipLine } from '../../tools/suite/skips.ts'
import { parseSlice, partsOfSlice } from '../../tools/suite/slices.ts'
import { languageFlags } from '../../tools/suite/v8-flags.ts'

const newFiles = ['long/install/install-new', 'long/new', 'long/new/nested', 'new/folder', 'real/new', 'sim/new']
const inputs: Inputs = { files: [...findTestFiles('.'), ...newFiles], costs: readCosts(), mochaArgs: [] }

function shardText({ command }: Part): string | undefined {
  return command.find((arg) => arg.startsWith('TEST_SHARD='))?.slice('TEST_SHARD='.length)
}

/** A file in several shards or in two forms counts once. */
function filesOf(parts: readonly Part[]): string[] {
  return parts
    .filter((part) => parseSlice(shardText(part) ?? '1/1').index === 1 && !isIn(part.name, 'long-form'))
    .flatMap(({ command }) => command.flatMap((arg) => /^dist\/test\/(.*)\.test\.js$/.exec(arg)?.[1] ?? []))
}

function flagOf({ command }: Part, flag: string): string {
  return command[command.indexOf(flag) + 1] ?? ''
}

function partOf(name: string, group: Group): Part {
  return { name, group, command: ['true'] }
}

describe('test runner: stages', () => {
  it('no test file is in no stage: test:full and test:long:all together run each once', () => {
    expect(inputs.files).to.include('tools/suite')
    expect(filesOf([...stages.full(inputs), ...stages['long:all'](inputs)]).sort()).to.deep.equal(
      inputs.files.toSorted(),
    )
  })

  it('npm test runs unit files under 2 s or without a recorded time, and says what it left out', () => {
    const files = [
      'x/new',
      'x/short',
      'x/long',
      'x/a.slow',
      'real/server',
      'real/new',
      'sim/command-line',
      'sim/cluster',
    ]
    const few = { ...inputs, files, costs: { 'x/short': 1.9, 'x/long': 2 } }
    expect(filesOf(stages.test(few).filter(({ group }) => group === 'unit'))).to.deep.equal(['x/new', 'x/short'])
    expect(summary([], 1, leftOutLines(few))).to.match(
      /left out: 2 files of slow unit tests, 1 on real processes, 2 of the sim.*\n"npm run test:full".*\n0 passed, 0 failed$/,
    )
  })

  it('npm test has unit tests, a simulation and real processes, and nothing at low priority', () => {
    const parts = stages.test(inputs)
    expect([...new Set(parts.map(({ group }) => group))]).to.deep.equal(['unit', 'real'])
    expect(parts.map(({ name }) => name)).to.include.members(['unit/core', 'swarm/first', 'real/server'])
  })

  it('the single stages together run every test file once', () => {
    const names = ['unit', 'unit:slow', 'sim', 'real', 'long:pairs', 'long:alone', 'platform'] as const
    const parts = [...names.flatMap((name) => stages[name](inputs)), ...searchedParts(inputs)]
    expect(filesOf(parts).sort()).to.deep.equal(inputs.files.toSorted())
  })

  it('the lists of test:platform and test:search name only tests that exist', () => {
    expect(placedFiles.filter((place) => !inputs.files.some((file) => isIn(file, place)))).to.deep.equal([])
  })

  it('check leaves out slow files, and runs the others of a folder in one process', () => {
    const few = { ...inputs, files: ['x/a', 'x/sub/b', 'x/c', 'y/d.slow', 'z/e'], costs: { 'x/sub/b': 0.6, 'x/c': 9 } }
    const parts = stages.check(few).filter(({ group }) => group === 'unit')
    expect(parts.map((part) => filesOf([part]))).to.deep.equal([['x/a', 'x/sub/b'], ['z/e']])
  })

  it('folders that run the same code share a part, which is named after each of them', () => {
    const parts = stages.unit({ ...inputs, files: ['meta/a', 'meta/control/b', 'replication/c'] })
    expect(parts.map((part) => [part.name, filesOf([part])])).to.deep.equal([
      ['fast/meta+fast/replication', ['meta/a', 'replication/c']],
      ['fast/meta/control', ['meta/control/b']],
    ])
  })

  it('the files that use the shared cluster, and no others, run in one process', async () => {
    const users: string[] = []
    for (const file of findTestFiles('.')) {
      if (/^import .*\/shared-cluster\.ts'$/m.test(await readFile(`test/${file}.test.ts`, 'utf8'))) users.push(file)
    }
    expect(filesOf(stages.real(inputs).filter(({ name }) => name === 'real/shared-cluster'))).to.have.members(users)
  })
})

describe('test runner: slices', () => {
  const long = stages['long:all'](inputs)
  const count = 7
  const slices = Array.from({ length: count }, (_, i) => partsOfSlice(long, inputs.costs, { index: i + 1, count }))
  const all = slices.flat()

  it('together cover every long test file, new ones too', () => {
    expect([...new Set(filesOf(all))]).to.include.members(inputs.files.filter((file) => file.startsWith('long/')))
  })

  it('together cover every mutant once', () => {
    const shards = all.filter(({ command }) => command.includes('--shard'))
    expect(
      shards.flatMap((part) => mutants.filter((one) => isInShard(one, parseSlice(flagOf(part, '--shard'))))),
    ).to.have.members(mutants)
  })

  it('together cover every shard of a divided file once', () => {
    const shards = all.filter(({ name }) => name.startsWith('long/engine/disk-kill/')).map(shardText)
    expect(shards).to.have.members(['1/3', '2/3', '3/3'])
  })

  it('together cover the simulator seeds from 1 to 1,000 once', () => {
    const range = (from: number, length: number): number[] => Array.from({ length }, (_, i) => from + i)
    const swarms = all.filter(({ command }) => command.includes('--swarm') && !command.includes('--level'))
    const seeds = swarms.flatMap((part) => range(Number(flagOf(part, '--from')), Number(flagOf(part, '--swarm'))))
    expect(seeds.sort((a, b) => a - b)).to.deep.equal(range(1, 1000))
    expect(all.filter(({ command }) => command.includes('--erasure'))).to.have.length(1)
  })

  it('are balanced by recorded time, in which a part that runs alone counts double', () => {
    const parts = [partOf('b', 'pairs'), partOf('a', 'alone'), partOf('c', 'pairs'), partOf('d', 'pairs')]
    const costs = { a: 100, b: 100, c: 60, d: 40 }
    const names = (index: number): string[] => partsOfSlice(parts, costs, { index, count: 2 }).map(({ name }) => name)
    expect([names(1), names(2)]).to.deep.equal([['a'], ['b', 'c', 'd']])
  })

  it('are written K/N with K from 1 to N', () => {
    expect(parseSlice('2/7')).to.deep.equal({ index: 2, count: 7 })
    for (const text of ['0/3', '4/3', '1/0', '2', '', '1/2/3']) expect(() => parseSlice(text), text).to.throw(/K\/N/)
  })
})

describe('test runner: results', () => {
  let directory: string

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-runner-'))
  })

  after(() => rm(directory, { recursive: true }))

  const run = (group: Group, ...command: Part['command']): Promise<Result> =>
    runPart({ name: 'part', group, command }, join(directory, 'log'), {})

  it('count the tests that a part reports, and the summary repeats its failures', async () => {
    const good = await run('background', 'sh', '-c', 'echo "112 runs passed"')
    const bad = await run('real', 'sh', '-c', 'printf "  3 passing\\n  2 failing\\n  1) the reason\\n"; exit 2')
    expect(summary([bad, good], 1)).to.match(
      /^== part failed\n {2}2 failing\n {2}1\) the reason\n.*\n115 passed, 2 failed$/s,
    )
  })

  it('end a part at the limit, unless it runs in the background and still prints, or is a swarm', async function () {
    this.timeout(60_000)
    const limited = (name: string, group: Group, script: string): Promise<Result> =>
      runPart({ name, group, command: ['sh', '-c', script] }, join(directory, name), {}, 8000)
    const printing = 'for i in $(seq 24); do echo "1 runs passed"; sleep 0.5; done'
    const swarm = swarmPart('quiet', 'background', [{ scenario: 'claims', from: 1, seeds: 1 }])
    const printingLast: Part = { ...swarm, command: ['sh', '-c', 'sleep 12; echo "1 runs passed"'] }
    const results = await Promise.all([
      runPart(printingLast, join(directory, 'swarm'), {}, 8000),
      limited('starved', 'background', printing),
      limited('silent', 'background', 'echo "1 runs passed"; exec sleep 50'),
      limited('foreground', 'real', printing),
    ])
    expect(results.map(({ failed }) => failed)).to.eql([0, 0, 1, 1])
  })

  async function runTests(source: string, flags: string[] = [], shard = '1/1'): Promise<Result> {
    const file = join(directory, 'sample.mjs')
    await writeFile(file, `import { requires } from '${import.meta.resolve('../support/requires.js')}'\n${source}`)
    return await run(
      'real',
      'env',
      `TEST_SHARD=${shard}`,
      process.execPath,
      ...languageFlags,
      'node_modules/mocha/lib/cli/cli.js',
      ...flags,
      file,
    )
  }

  it('list each skipped test with what it needs, and never count it as passed', async () => {
    const source = `
      requires('sh', { luck: true }).it('runs', () => {})
      requires('sh', 'no-such-program').it('one', () => {})
      requires({ luck: false }).describe('suite', () => {
        before(() => { throw new Error('the hook ran') })
        describe('nested', () => it('two', () => {}))
      })`
    for (const flags of [[], ['--reporter', 'dot']]) {
      const lines = summary([await runTests(source, flags)], 1).split('\n')
      expect(lines.slice(2)).to.deep.equal([
        'skipped (needs no-such-program): one',
        'skipped (needs luck): suite nested two',
        '1 passed, 0 failed, 2 skipped',
      ])
    }
  })

  it('have each test of a divided file in one shard', async () => {
    const source = "for (const suite of 'ab') describe(suite, () => [1, 2, 3].forEach((n) => it(suite + n, () => {})))"
    const titles = async (shard: string): Promise<unknown> =>
      (await runTests(source, [], shard)).output.match(/\b[ab]\d/g)
    expect(await titles('1/2')).to.deep.equal(['a1', 'a3', 'b2'])
    expect(await titles('2/2')).to.deep.equal(['a2', 'b1', 'b3'])
  })

  it('count a file without a test as skipped, and a static check as passed', async () => {
    expect(summary([await runTests('')], 1)).to.match(/^skip +part .*ran no test.*\n0 passed, 0 failed, 1 skipped$/ms)
    const check = await runPart({ ...partOf('lint', 'static'), isCheck: true }, join(directory, 'log'), {})
    expect(summary([check], 1)).to.match(/\n1 passed, 0 failed$/)
  })

  it('fail a required part that skips a test or runs none', async () => {
    const failedWith = async (output: string): Promise<number> => {
      const part: Part = { name: 'part', group: 'real', command: ['echo', output], isRequired: true }
      return (await runPart(part, join(directory, 'log'), {})).failed
    }
    expect(await failedWith('1 passing')).to.equal(0)
    expect(await failedWith(`1 passing\n${skipLine({ title: 'one', reason: 'needs root' })}`)).to.equal(1)
    expect(await failedWith('0 passing')).to.equal(1)
  })

  it('fail a test that is skipped without requires()', async () => {
    for (const source of ["it.skip('one', () => {})", "it('one', function () { this.skip() })"]) {
      const { failed, output } = await runTests(source)
      expect(failed, output).to.equal(1)
      expect(output).to.contain('"one" is skipped without a reason')
    }
  })

  it('show the stack traces of a failed part with positions in the sources', async () => {
    const script = "import('./dist/tools/suite/slices.js').then(({ parseSlice }) => parseSlice('0/1'))"
    const { output } = await run('real', process.execPath, '--eval', script)
    const line = Number(/at parseSlice \(tools\/suite\/slices\.ts:(\d+):\d+\)/.exec(output)?.[1])
    const source = await readFile('tools/suite/slices.ts', 'utf8')
    expect(source.split('\n')[line - 1], output).to.contain('is not K/N')
  })

  it('fail a part that exits with an error, is killed or cannot start, whatever it printed', async () => {
    expect(await run('background', 'sh', '-c', 'echo "1 passing"; exit 1')).to.include({ failed: 1 })
    expect(await run('real', 'sh', '-c', 'kill -9 $$')).to.include({ passed: 0, failed: 1 })
    expect(await run('real', join(directory, 'missing'))).to.include({ passed: 0, failed: 1 })
  })
})
