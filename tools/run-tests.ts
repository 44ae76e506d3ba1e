/** Runs a stage of the test suite on the current build. It goes on after a failure and ends with a summary. */

import '../src/main/launch/node-version.ts'
import { randomInt } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type Costs, costsPath, readCosts, recordCosts } from './suite/costs.ts'
import { type Inputs, isIn, type Part } from './suite/part.ts'
import { findTestFiles, leftOutLines, stages } from './suite/parts.ts'
import { resultLine, summary } from './suite/report.ts'
import { type Result, runPart } from './suite/run-part.ts'
import { schedule } from './suite/schedule.ts'
import { searchParts } from './suite/search.ts'
import { changedPaths, partsForChange } from './suite/since.ts'
import { parseSlice, partsOfSlice } from './suite/slices.ts'

const searchMinutes = 30

const usage = `usage: node dist/tools/run-tests.js STAGE [PART...] [options]
  STAGE            ${Object.keys(stages).join(', ')}, search
  PART             only this part, or the parts in this folder: long/drills/drills, mutants, swarm
  --list           print the parts and their recorded times, and run nothing
  --slice K/N      only slice K of N
  --since REV      long: only the tests and simulations for what changed since this commit
  --minutes N      search: its length, by the recorded times (default: ${searchMinutes})
  --seed N         search: repeat an earlier search
  --grep PATTERN   only the mocha tests whose title matches
  --record         write the times of what passed to ${costsPath}
  --record-in FILE the same for the copy of that file in another checkout`

interface Run {
  readonly inputs: Inputs
  readonly parts: readonly Part[]
  /** Printed before the totals. */
  readonly notes: readonly string[]
  readonly list: boolean
  /** The file that gets the measured times. */
  readonly recordIn: string | undefined
}

function printLine(line: string): void {
  process.stdout.write(`${line}\n`)
}

function partsNamed(parts: readonly Part[], names: readonly string[]): readonly Part[] {
  const matches = (part: Part, name: string): boolean =>
    [part.name, ...part.name.split('+')].some((own) => isIn(own, name))
  const unknown = names.find((name) => !parts.some((part) => matches(part, name)))
  if (unknown !== undefined) throw new Error(`no part is named ${JSON.stringify(unknown)}: see --list`)
  return names.length === 0 ? parts : parts.filter((part) => names.some((name) => matches(part, name)))
}

function wholeNumber(flag: string, text: string | undefined, max: number): number | undefined {
  if (text === undefined) return undefined
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  throw new Error(`--${flag} ${JSON.stringify(text)} is not a whole number from 1 to ${max}`)
}

type Selection = Pick<Run, 'parts' | 'notes'>

function select(inputs: Inputs, stage: string, flags: { since?: string; minutes?: string; seed?: string }): Selection {
  if (flags.since !== undefined && stage !== 'long') throw new Error('--since needs the stage long')
  if (stage === 'search') {
    const minutes = wholeNumber('minutes', flags.minutes, 10_000) ?? searchMinutes
    const seed = wholeNumber('seed', flags.seed, 2 ** 31) ?? randomInt(1, 2 ** 31)
    const notes = [`this search: npm run test:search -- --minutes ${minutes} --seed ${seed}`]
    return { parts: searchParts(inputs, minutes, seed), notes }
  }
  if (!Object.hasOwn(stages, stage)) throw new Error(`${JSON.stringify(stage)} is not a stage`)
  if ((flags.minutes ?? flags.seed) !== undefined) throw new Error('--minutes and --seed need the stage search')
  if (flags.since !== undefined) return { parts: partsForChange(inputs, changedPaths(flags.since)), notes: [] }
  return { parts: stages[stage as keyof typeof stages](inputs), notes: stage === 'test' ? leftOutLines(inputs) : [] }
}

/** Throws when the command line is wrong. */
function parseCommandLine(): Run {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      list: { type: 'boolean', default: false },
      slice: { type: 'string' },
      since: { type: 'string' },
      minutes: { type: 'string' },
      seed: { type: 'string' },
      grep: { type: 'string', short: 'g' },
      record: { type: 'boolean', default: false },
      'record-in': { type: 'string' },
    },
  })
  const [stage = '', ...names] = positionals
  const recordIn = values['record-in'] ?? (values.record ? costsPath : undefined)
  if (recordIn !== undefined && values.grep !== undefined) throw new Error('--record does not go with --grep')
  const inputs: Inputs = {
    files: findTestFiles('.'),
    costs: readCosts(),
    mochaArgs: values.grep === undefined ? [] : ['--grep', values.grep],
  }
  // With names, `test:long` also finds the parts of `test:platform` and `test:search`.
  const isByName = stage === 'long' && names.length > 0 && values.since === undefined
  const { parts, notes } = select(inputs, isByName ? 'long:all' : stage, values)
  const sliced = values.slice === undefined ? parts : partsOfSlice(parts, inputs.costs, parseSlice(values.slice))
  return { inputs, parts: partsNamed(sliced, names), notes, list: values.list, recordIn }
}

/** `fileTimes`: the lines that test/support/file-times.ts wrote. */
function record(inputs: Inputs, results: readonly Result[], fileTimes: string, path: string): void {
  const lines = fileTimes.split('\n').filter((line) => line !== '')
  const measured: Costs = Object.fromEntries([
    ...lines.map((line) => JSON.parse(line) as [string, number]),
    ...results
      .filter(({ passed, failed }) => passed > 0 && failed === 0)
      .map(({ part, seconds }) => [part.name, seconds] as const),
  ])
  const partNames = Object.values(stages).flatMap((stage) => stage(inputs).map(({ name }) => name))
  recordCosts(measured, new Set([...inputs.files, ...partNames]), path)
}

async function execute(run: Run, directory: string): Promise<number> {
  const startMs = performance.now()
  const fileTimes = join(directory, 'file-times')
  writeFileSync(fileTimes, '')
  // From Node 22 on, processes share the bytecode of their modules. Loading extra CAs would double the start of Node.
  // Long tests keep the environment, because they measure nodes and install packages.
  const fastStart = { NODE_COMPILE_CACHE: join(directory, 'compile-cache'), NODE_EXTRA_CA_CERTS: '' }
  const results: Result[] = []
  await schedule(run.parts, run.inputs.costs, availableParallelism(), async (part, worker) => {
    printLine(`start  ${part.name}`)
    const isLong = part.group === 'pairs' || part.group === 'alone'
    const isTimedByFile = part.group === 'unit' || part.group === 'real'
    const env = {
      MOCHA_WORKER_ID: String(worker),
      ...(!isLong && fastStart),
      ...(isTimedByFile && { TEST_FILE_TIMES: fileTimes }),
    }
    const result = await runPart(part, join(directory, `${run.parts.indexOf(part)}.log`), env)
    results.push(result)
    printLine(`${result.output}${resultLine(result)}`)
  })
  if (run.recordIn !== undefined) record(run.inputs, results, readFileSync(fileTimes, 'utf8'), run.recordIn)
  printLine(summary(results, (performance.now() - startMs) / 1000, run.notes))
  return results.some(({ failed }) => failed > 0) ? 1 : 0
}

async function main(): Promise<number> {
  let run: Run
  try {
    run = parseCommandLine()
  } catch (error) {
    process.stderr.write(`run-tests: ${(error as Error).message}\n${usage}\n`)
    return 2
  }
  if (run.list) {
    for (const { name, group } of run.parts)
      printLine(`${name.padEnd(40)} ${group.padEnd(10)} ${String(run.inputs.costs[name] ?? '?').padStart(5)} s`)
    return 0
  }
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-suite-'))
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
  // Ctrl-C reaches the parts too: they are in the same process group.
  process.once('SIGINT', () => process.exit(130))
  return await execute(run, directory)
}

// A closed pipe, as in `--list | head`, must not end the runner while its parts go on.
process.stdout.on('error', () => undefined)
process.exitCode = await main()
