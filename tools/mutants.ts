/**
 * `npm run mutants`: mutation testing. Each mutant (mutants/list.ts) removes one safety rule from the build, and a
 * simulator seed or the named test file must detect it. A surviving mutant fails the run, as does a stale one, whose
 * patch no longer applies.
 *
 * The known seed or test (test/sim/mutants.json) runs first. If it passes, other seeds are searched within a budget, or
 * the whole test file runs. A detection counts only if the same seed or test passes on the unmodified build.
 *
 * - `--tested`: assumes that the test files pass on this build, as in `npm run test:full`.
 * - `--find`: repeats every search and rewrites mutants.json.
 * - `--only TEXT`: selects the mutants with TEXT in their name. May be repeated.
 * - `--shard K/N`: selects the Kth of N shards. `--workers N` runs N mutants at a time.
 */

import { spawn } from 'node:child_process'
import { link, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { mutants } from './mutants/list.ts'
import { type Mutant, mutate } from './mutants/mutant.ts'
import { isInShard } from './suite/select/mutants.ts'
import { parseSlice } from './suite/slices.ts'
import { languageFlags, v8Flags } from './suite/v8-flags.ts'

const build = resolve(import.meta.dirname, '..')
const tablePath = resolve('test/sim/mutants.json')
/** Limits on the seeds and time of a search, when the known seed does not detect a mutant. */
const raftSeedsMax = 20_000
const clusterSeedsMax = 400
const searchSeconds = 90
/** How many of a mutant's failures may turn out to occur on the unmodified build too. */
const soundTries = 3

/** The result of a simulator run or test file on the unmodified build. */
type Verdict = { readonly ok: true } | { readonly ok: false; readonly why: string }

interface Found {
  readonly seed: number | undefined
  readonly why: string
  /** Full title of the test that failed. */
  readonly test?: string
}

/** What finds a mutant: a seed, or the full title of a test. */
type Known = number | string

interface Result {
  readonly mutant: Mutant
  readonly found: Found | undefined
  /** Why a failure does not count as a detection, or why the mutant could not run. */
  readonly fault: string | undefined
  readonly seconds: number
}

/** Folders of a build that the Raft simulator consists of. */
const raftParts = ['src/base', 'src/model', 'src/core/raft', 'src/sim/check', 'src/sim/raft']
const raftFiles = ['src/sim/world/seed.js', 'tools/raft-seeds.js']

/** A longer run is considered hung, which counts as a detection. */
const runMs = 240_000
/** A mutant's run ends at its first failure, but the unmodified build must pass the whole file. */
const wholeFileMs = 4 * runMs

function run(args: readonly string[], limitMs: number = runMs): Promise<{ code: number | null; output: string }> {
  return new Promise((done) => {
    const limit = { timeout: limitMs, killSignal: 'SIGKILL' } as const
    const child = spawn(process.execPath, [...languageFlags, ...v8Flags, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
      ...limit,
    })
    let output = ''
    child.stdout.on('data', (piece: Buffer) => (output += piece.toString()))
    child.once('close', (code) => done({ code, output }))
  })
}

/** Hard-links `part` of the build into `directory`. Copying would take longer than most checks. */
async function linkInto(directory: string, part: string): Promise<void> {
  await mkdir(join(directory, part), { recursive: true })
  for (const entry of await readdir(join(build, part), { withFileTypes: true })) {
    const path = join(part, entry.name)
    if (entry.isDirectory()) await linkInto(directory, path)
    else if (!path.endsWith('.map') && !path.endsWith('.d.ts')) await link(join(build, path), join(directory, path))
  }
}

/** Creates the mutated build, with only the parts that its check needs. Throws if the patch is stale. */
async function copyOf(mutant: Mutant, directory: string): Promise<void> {
  if (mutant.finder.by === 'raft') {
    for (const part of raftParts) await linkInto(directory, part)
    for (const file of raftFiles) {
      await mkdir(dirname(join(directory, file)), { recursive: true })
      await link(join(build, file), join(directory, file))
    }
  } else {
    for (const part of ['src', 'test', 'tools']) await linkInto(directory, part)
  }
  await patch(mutant, directory)
}

async function patch(mutant: Mutant, directory: string): Promise<void> {
  const path = join(directory, 'src', mutant.file)
  const text = mutate(mutant, await readFile(path, 'utf8'))
  // The file is a hard link into the original build until it is replaced.
  await rm(path)
  await writeFile(path, text)
  if (mutant.also !== undefined) await patch(mutant.also, directory)
}

/** First failing seed of a run of the Raft simulator. */
async function raftFailure(directory: string, args: readonly string[]): Promise<Found | undefined> {
  const { output, code } = await run([join(directory, 'tools/raft-seeds.js'), '--first', ...args])
  for (const line of output.split('\n')) {
    if (line === '') continue
    const said = JSON.parse(line) as { seed?: number; reason?: string }
    if (said.seed !== undefined) return { seed: said.seed, why: said.reason ?? '' }
  }
  // A mutant that is killed for running out of time or memory is detected too, but without a seed.
  if (code === null) return { seed: undefined, why: 'the simulator did not finish' }
  if (code !== 0) throw new Error(`the simulator did not run: it exited with ${code}`)
  return undefined
}

async function clusterFailure(
  directory: string,
  { faults, sites, recovery, undo }: Extract<Mutant['finder'], { by: 'cluster' }>,
  args: readonly string[],
) {
  const only = faults === undefined ? [] : ['--faults', faults]
  if (sites === true) only.push('--sites')
  if (recovery === true) only.push('--recovery')
  if (undo === true) only.push('--undo')
  const sim = [join(directory, 'tools/sim.js'), '--level', 'cluster', '--limit', '120', ...only, ...args]
  const { output, code } = await run(sim)
  const failed = /seed (\d+) FAILED: (.*)/.exec(output)
  if (failed !== null) return { seed: Number(failed[1]), why: failed[2] ?? '' }
  if (code !== 0) throw new Error(`the simulator did not run: ${output.slice(0, 200)}`)
  return undefined
}

/** Runs a test file, or only the test `title` in it. */
async function testFailure(
  directory: string,
  file: string,
  title?: string,
  limitMs?: number,
): Promise<Found | undefined> {
  // Skips bin/mocha.js, which would spawn a process for the Node options in .mocharc.json. Mutants have no source maps.
  const mocha = resolve('node_modules/mocha/lib/cli/cli.js')
  const only = title === undefined ? [] : ['--fgrep', title]
  const { output, code } = await run([mocha, '--bail', ...only, join(directory, file)], limitMs)
  if (code === 0) return undefined
  // A missing or unloadable file fails no test, so it detects nothing.
  if (code !== null && !/^ *[1-9]\d* failing/m.test(output))
    throw new Error(`${file} did not run: ${output.slice(0, 200)}`)
  const why = /^ {2}1\) (.*\n.*\n.*)/m.exec(output)?.[1]?.replace(/\s+/g, ' ') ?? output.slice(-100)
  // Mocha prints the title below the suite name and ends it with a colon.
  const test = /^ {2}1\) ([^"].*(?:\n {7}.*?)*?):\n/m.exec(output)?.[1]?.replace(/\n +/g, ' ')
  return { seed: undefined, why: `${file}: ${why}`, ...(test === undefined ? {} : { test }) }
}

/** Tries the known seed, then others from `from` on. */
async function find(
  mutant: Mutant,
  directory: string,
  known: Known | undefined,
  from: number,
): Promise<Found | undefined> {
  const { finder } = mutant
  if (finder.by === 'test') {
    const first = typeof known === 'string' ? await testFailure(directory, finder.file, known) : undefined
    return first ?? testFailure(directory, finder.file)
  }
  const budget = ['--budget', String(searchSeconds)]
  if (finder.by === 'raft') {
    if (finder.scenario !== undefined) return raftFailure(directory, ['--replay', resolve(finder.scenario)])
    const seeds = known === undefined ? [] : ['--seeds', String(known)]
    return raftFailure(directory, [...seeds, '--from', String(from), '--count', String(raftSeedsMax), ...budget])
  }
  const again = known === undefined ? undefined : await clusterFailure(directory, finder, ['--seed', String(known)])
  const swarm = ['--swarm', String(clusterSeedsMax), '--from', String(from), '--first', '--workers', '1', ...budget]
  return again ?? (await clusterFailure(directory, finder, swarm))
}

/** Every test file passed on this build. */
const tested = process.argv.includes('--tested')
/** Cached results on the unmodified build. */
const originals = new Map<string, Promise<Verdict>>()

/** Runs only the known test if that one failed on the mutant, and otherwise the finder's whole file. */
function original({ finder }: Mutant, { seed, test }: Found, knownFinder: Known | undefined): Promise<Verdict> {
  const title = test === knownFinder ? test : undefined
  // A mutant that ran out of time is detected only if the unmodified build ends within the same limit.
  const limitMs = test === undefined ? runMs : wholeFileMs
  if (tested && finder.by === 'test') return Promise.resolve({ ok: true })
  const what = finder.by === 'test' ? `${finder.file} ${title} ${limitMs}` : `${JSON.stringify(finder)} ${seed}`
  const known = originals.get(what)
  if (known !== undefined) return known
  const failing = async (): Promise<Found | undefined> => {
    if (finder.by === 'test') return testFailure(build, finder.file, title, limitMs)
    if (finder.by === 'raft')
      return raftFailure(build, seed === undefined ? ['--count', '1'] : ['--seeds', String(seed)])
    return clusterFailure(build, finder, ['--seed', String(seed)])
  }
  const verdict = failing().then(
    (found): Verdict => (found === undefined ? { ok: true } : { ok: false, why: found.why }),
  )
  originals.set(what, verdict)
  return verdict
}

async function examine(mutant: Mutant, known: Known | undefined): Promise<Result> {
  const startMs = performance.now()
  const directory = `${build}-mutant-${process.pid}-${mutants.indexOf(mutant)}`
  const seconds = (): number => (performance.now() - startMs) / 1000
  try {
    await copyOf(mutant, directory)
    let from = 1
    let fault = 'survived'
    for (let tries = 0; tries < soundTries; tries++) {
      const found = await find(mutant, directory, tries === 0 ? known : undefined, from)
      if (found === undefined) break
      const sound = await original(mutant, found, known)
      if (sound.ok) return { mutant, found, fault: undefined, seconds: seconds() }
      fault = `the unmodified build fails too: ${sound.why}`
      if (found.seed === undefined) break
      from = found.seed + 1
    }
    return { mutant, found: undefined, fault, seconds: seconds() }
  } catch (error) {
    const fault = error instanceof Error ? error.message : String(error)
    return { mutant, found: undefined, fault, seconds: seconds() }
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

function printLine(line: string): void {
  process.stdout.write(`${line}\n`)
}

function describe({ mutant, found, fault, seconds }: Result): string {
  const by = mutant.finder.by === 'test' ? 'test' : `${mutant.finder.by} ${found?.seed ?? '-'}`
  const why = fault === undefined ? (found?.why ?? '') : `NOT FOUND: ${fault}`
  const short = why
    .split('\n')[0]
    ?.replace(/^at [\d.]+ ms: /, '')
    .slice(0, 110)
  return `${mutant.name.padEnd(62)} ${by.padEnd(14)} ${seconds.toFixed(1).padStart(5)} s  ${short}`
}

async function readTable(): Promise<Record<string, Known>> {
  return JSON.parse(await readFile(tablePath, 'utf8')) as Record<string, Known>
}

const usage = 'usage: npm run mutants -- [--only TEXT]... [--shard K/N] [--workers N] [--find] [--tested]'

interface Flags {
  readonly find: boolean
  readonly workers: number
  readonly chosen: readonly Mutant[]
}

/** Throws what is wrong in the command line. */
function parseFlags(): Flags {
  const { find, only, shard, workers } = parseArgs({
    options: {
      find: { type: 'boolean', default: false },
      only: { type: 'string', multiple: true, default: [''] },
      shard: { type: 'string', default: '1/1' },
      workers: { type: 'string', default: '2' },
      tested: { type: 'boolean', default: false },
    },
  }).values
  const unknown = only.find((text) => !mutants.some(({ name }) => name.includes(text)))
  if (unknown !== undefined) throw new Error(`no mutant has ${JSON.stringify(unknown)} in its name`)
  if (!/^[1-9]\d?$/.test(workers)) throw new Error(`--workers ${JSON.stringify(workers)} is not a number from 1 to 99`)
  const named = mutants.filter(({ name }) => only.some((text) => name.includes(text)))
  const slice = parseSlice(shard)
  return { find, workers: Number(workers), chosen: named.filter((one) => isInShard(one, slice)) }
}

async function main(): Promise<number> {
  let flags: Flags
  try {
    flags = parseFlags()
  } catch (error) {
    process.stderr.write(`mutants: ${(error as Error).message}\n${usage}\n`)
    return 2
  }
  const { find: searches, workers, chosen } = flags
  const startMs = performance.now()
  const table = await readTable()
  const queue = [...chosen]
  const results: Result[] = []
  const work = async (): Promise<void> => {
    for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
      const result = await examine(mutant, searches ? undefined : table[mutant.name])
      results.push(result)
      printLine(describe(result))
    }
  }
  await Promise.all(Array.from({ length: workers }, () => work()))
  if (searches) {
    for (const { mutant, found, fault } of results) {
      const finder = found?.seed ?? found?.test
      if (fault === undefined && finder !== undefined && finder !== 0) table[mutant.name] = finder
    }
    const known = mutants.filter(({ name }) => table[name] !== undefined).map(({ name }) => [name, table[name]])
    await writeFile(tablePath, `${JSON.stringify(Object.fromEntries(known), undefined, 2)}\n`)
  }
  const missed = results.filter(({ fault }) => fault !== undefined)
  const seconds = ((performance.now() - startMs) / 1000).toFixed(0)
  printLine(`${results.length - missed.length} of ${results.length} mutants found in ${seconds} s`)
  for (const { mutant, fault } of missed) printLine(`missed: ${mutant.name}: ${fault}`)
  return missed.length === 0 ? 0 : 1
}

process.exitCode = await main()
