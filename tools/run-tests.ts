/** Runs a stage of the test suite on the current build. It goes on after a failure and ends with a summary. */

import '../src/main/launch/node-version.ts'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type Costs, costsPath, readCosts, recordCosts } from './suite/costs.ts'
import { type Inputs, isIn, type Part } from './suite/part.ts'
import { findTestFiles, stages } from './suite/parts.ts'
import { type Checkout, currentCheckout } from './suite/record/git.ts'
import {
  appendPass,
  committedPassesPath,
  loadsOf,
  localPassesPath,
  type Passes,
  passOf,
  readPasses,
  withMeasured,
} from './suite/record/passes.ts'
import { leftLines, listLine, resultLine, summary } from './suite/report.ts'
import { type Result, runPart } from './suite/run-part.ts'
import { inOrder, type Plan, schedule } from './suite/schedule.ts'
import { searchMinutes, select, stageNames } from './suite/select/stage.ts'
import { parseSlice, partsOfSlice } from './suite/slices.ts'

/** The exit code of the stage release if nothing failed, but parts are left. tools/release.sh reads it. */
const unfinishedCode = 3

const usage = `usage: node dist/tools/run-tests.js STAGE [PART...] [options]
  STAGE            ${stageNames.join(', ')}
  PART             only this part, or the parts in this folder: long/drills/drills, mutants, swarm
  --list           print the parts with their times and last passes, and run nothing
  --slice K/N      only slice K of N
  --since REV      long: only the tests and simulations for what changed since this commit
  --minutes N      long stages, platform, release: start no part that would end later
                   search: its length, by the recorded times (default: ${searchMinutes})
  --seed N         search, --since: repeat the seeds of an earlier run
  --grep PATTERN   only the mocha tests whose title matches; records no pass
  --passes FILE    append each pass to this file (default: ${localPassesPath})
  --record         write the times of what passed to ${costsPath}
  --record-in FILE the same for the copy of that file in another checkout`

interface Run {
  readonly inputs: Inputs
  readonly parts: readonly Part[]
  readonly plan: Plan
  readonly passes: Passes
  /** Printed before the totals. */
  readonly notes: readonly string[]
  readonly list: boolean
  readonly isRelease: boolean
  /** The file that gets each pass. */
  readonly passesPath: string | undefined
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

/** Every machine must compute the same slices, so neither local passes nor the order of the parts count. */
function sliceOf(parts: readonly Part[], costs: Costs, text: string): readonly Part[] {
  const byName = parts.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const chosen = partsOfSlice(byName, withMeasured(costs, readPasses(committedPassesPath)), parseSlice(text))
  return parts.filter((part) => chosen.includes(part))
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
      passes: { type: 'string', default: localPassesPath },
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
  const { parts, notes, passes, share, ...order } = select(inputs, isByName ? 'long:all' : stage, {
    since: values.since,
    minutes: wholeNumber('minutes', values.minutes, 10_000),
    seed: wholeNumber('seed', values.seed, 2 ** 31),
    passesPath: values.passes,
  })
  const sharing = { loads: loadsOf(inputs.costs, passes), share }
  return {
    inputs,
    parts: partsNamed(values.slice === undefined ? parts : sliceOf(parts, inputs.costs, values.slice), names),
    plan: { costs: withMeasured(inputs.costs, passes), cores: availableParallelism(), sharing, ...order },
    passes,
    notes,
    list: values.list,
    isRelease: stage === 'release',
    passesPath: values.grep === undefined ? values.passes : undefined,
    recordIn,
  }
}

/** A record that cannot be written fails no test. */
function recordPass(result: Result, checkout: Checkout | undefined, path: string | undefined): void {
  const pass = checkout && passOf(result, checkout, new Date())
  if (pass === undefined || path === undefined) return
  try {
    appendPass(path, pass)
  } catch (error) {
    printLine(`the pass of ${pass.name} was not recorded: ${(error as Error).message}`)
  }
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
  const elapsed = (): number => (performance.now() - startMs) / 1000
  const checkout = currentCheckout()
  const fileTimes = join(directory, 'file-times')
  writeFileSync(fileTimes, '')
  // From Node 22 on, processes share the bytecode of their modules. Loading extra CAs would double the start of Node.
  // Long tests keep the environment, because they measure nodes and install packages.
  const fastStart = { NODE_COMPILE_CACHE: join(directory, 'compile-cache'), NODE_EXTRA_CA_CERTS: '' }
  const results: Result[] = []
  const left = await schedule(run.parts, run.plan, elapsed, async (part, worker) => {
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
    recordPass(result, checkout, run.passesPath)
    printLine(`${result.output}${resultLine(result)}`)
  })
  if (run.recordIn !== undefined) record(run.inputs, results, readFileSync(fileTimes, 'utf8'), run.recordIn)
  printLine(summary(results, elapsed(), [...leftLines(left, run.plan.costs), ...run.notes]))
  if (results.some(({ failed }) => failed > 0)) return 1
  return run.isRelease && left.length > 0 ? unfinishedCode : 0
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
    for (const part of inOrder(run.parts, run.plan)) printLine(listLine(part, run.plan.costs, run.passes))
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
