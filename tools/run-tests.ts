/** Runs a stage of the test suite on the current build. It goes on after a failure and ends with a summary. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type Costs, readCosts, recordCosts } from './suite/costs.ts'
import { findTestFiles, type Inputs, leftOutLines, type Part, stages } from './suite/parts.ts'
import { resultLine, summary } from './suite/report.ts'
import { type Result, runPart } from './suite/run-part.ts'
import { schedule } from './suite/schedule.ts'
import { parseSlice, partsOfSlice, sliceOfCommit } from './suite/slices.ts'

const usage = `usage: node dist/tools/run-tests.js STAGE [PART...] [options]
  STAGE            ${Object.keys(stages).join(', ')}
  PART             only this part, or the parts in this folder: long/drills/drills, mutants, swarm
  --list           print the parts and their recorded times, and run nothing
  --slice K/N      only slice K of N
  --commit HASH    only the slice that CI runs for this commit
  --grep PATTERN   only the mocha tests whose title matches
  --record         write the times of what passed to test/costs.json`

interface Run {
  readonly inputs: Inputs
  readonly parts: readonly Part[]
  /** Printed before the totals. */
  readonly notes: readonly string[]
  readonly list: boolean
  readonly record: boolean
}

function printLine(line: string): void {
  process.stdout.write(`${line}\n`)
}

function partsNamed(parts: readonly Part[], names: readonly string[]): readonly Part[] {
  const matches = (part: Part, name: string): boolean =>
    [part.name, ...part.name.split('+')].some((own) => own === name || own.startsWith(`${name}/`))
  const unknown = names.find((name) => !parts.some((part) => matches(part, name)))
  if (unknown !== undefined) throw new Error(`no part is named ${JSON.stringify(unknown)}: see --list`)
  return names.length === 0 ? parts : parts.filter((part) => names.some((name) => matches(part, name)))
}

/** Throws when the command line is wrong. */
function parseCommandLine(): Run {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      list: { type: 'boolean', default: false },
      slice: { type: 'string' },
      commit: { type: 'string' },
      grep: { type: 'string', short: 'g' },
      record: { type: 'boolean', default: false },
    },
  })
  const [stage = '', ...names] = positionals
  if (!Object.hasOwn(stages, stage)) throw new Error(`${JSON.stringify(stage)} is not a stage`)
  if (values.slice !== undefined && values.commit !== undefined) throw new Error('--slice does not go with --commit')
  if (values.record && values.grep !== undefined) throw new Error('--record does not go with --grep')
  const costs = readCosts()
  const inputs: Inputs = {
    files: findTestFiles('.'),
    costs,
    mochaArgs: values.grep === undefined ? [] : ['--grep', values.grep],
  }
  let parts = stages[stage as keyof typeof stages](inputs)
  let slice = values.slice === undefined ? undefined : parseSlice(values.slice)
  if (values.commit !== undefined) slice = sliceOfCommit(parts, costs, values.commit)
  if (slice !== undefined) {
    parts = partsOfSlice(parts, costs, slice)
    printLine(`== --slice ${slice.index}/${slice.count}: ${parts.map(({ name }) => name).join(' ')}`)
  }
  const notes = stage === 'test' ? leftOutLines(inputs) : []
  return { inputs, parts: partsNamed(parts, names), notes, list: values.list, record: values.record }
}

/** `fileTimes`: the lines that test/support/file-times.ts wrote. */
function record(inputs: Inputs, results: readonly Result[], fileTimes: string): void {
  const lines = fileTimes.split('\n').filter((line) => line !== '')
  const measured: Costs = Object.fromEntries([
    ...lines.map((line) => JSON.parse(line) as [string, number]),
    ...results
      .filter(({ passed, failed }) => passed > 0 && failed === 0)
      .map(({ part, seconds }) => [part.name, seconds] as const),
  ])
  const partNames = Object.values(stages).flatMap((stage) => stage(inputs).map(({ name }) => name))
  recordCosts(measured, new Set([...inputs.files, ...partNames]))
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
  if (run.record) record(run.inputs, results, readFileSync(fileTimes, 'utf8'))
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
