/**
 * `npm run sim`: runs the simulators. See `usage` below.
 *
 * A swarm runs the Raft simulator for every seed, and the cluster simulator for every eighth. One run in a hundred is
 * repeated and must give the same hash. Each failure prints the command that reproduces it, and the exit code is 1.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type FaultKind, faultKinds, stripeFaultKinds } from '../src/sim/cluster/nemesis.ts'
import { addErasureCounts, describeErasureCounts, noErasureCounts } from '../src/sim/erasure/counts.ts'
import { type SiteCounts, siteEvents } from '../src/sim/sites/counts.ts'
import { faultsOfSites } from '../src/sim/sites/plan.ts'
import { planOf } from '../src/sim/raft/plan.ts'
import type { StorageKind } from '../src/sim/cluster/swarm.ts'
import { Runner } from './sim-runner.ts'
import { shrink } from './sim-shrink.ts'
import type { Drawn, Level, Task } from './sim-tasks.ts'
import { type Counts, summarizeCounts } from '../src/sim/check/counts.ts'
import { spaceEvents } from '../src/sim/space/plan.ts'

/** A swarm runs the cluster simulator for one seed in this many. */
const clusterEvery = 8
/** A swarm repeats one run in this many. */
const twiceEvery = 100
const shrinkRunsMax = 150
const chaosDefaultMs = 8000
/** Runs with erasure coding have more nodes and more checks, and their faults are aimed. */
const erasureChaosMs = 5000
const sitesChaosMs = 6000
/** Long enough for the writers to use up the free space several times. */
const spaceChaosMs = 20_000

function printLine(line: string): void {
  process.stdout.write(`${line}\n`)
}

const usage = `usage: npm run sim -- [--seed N [--trace] | --swarm N [--from S]] [options]
  --level L         raft, cluster or all (default: all; with --seed: cluster)
  --seed N          run one seed
  --replay FILE     run a Raft scenario file
  --trace           print every event
  --node NAME       with --trace: only the events of this process, such as n2 or s1
  --until MS        end the run at this virtual time
  --swarm N         run N seeds (default: 20)
  --from S          first seed of a swarm (default: 1)
  --first           end a swarm at the first failing seed
  --budget SECONDS  stop a swarm after this time (default: no limit)
  --limit SECONDS   timeout for each seed (default: 60)
  --workers N       seeds at a time (default: the number of cores)
  --shrink          reduce a failing run to a minimal one
  --then ...        afterwards run these options in the same threads, which saves their warm-up
  --verbose         print a line for passing seeds too
cluster level only:
  --chaos MS        duration of fault injection, in virtual milliseconds (default: ${chaosDefaultMs}; ${erasureChaosMs} with --erasure, ${sitesChaosMs} with --sites, ${spaceChaosMs} with --space)
  --faults A,B      inject these faults instead of random ones: ${faultKinds.join(', ')}
  --clients N       number of clients
  --storage KIND    real or model storage nodes
  --volumes         add three clients of block volumes, one with sessions, on real storage nodes
  --erasure         convert, lose and rebuild stripes, on real storage nodes; adds the faults ${stripeFaultKinds.join(', ')}
  --partitions      run silent machines and partial cuts one at a time, and bound stalls and leader changes
  --growth          grow from one disk to three machines under load; even seeds have faults
  --members         grow to three meta members and replace each of them, with crashes and partitions
  --archive         archive a cluster to an S3 store under faults, and restore every point
  --undo            read and revert earlier times under faults, on full disks and after restores
  --claims          inflict the losses that status calls protected, also on full disks, and follow the advice
  --pair            two servers and a witness fail and return; 90 consecutive seeds cover every order
  --migration       migrate a bucket from an S3 store that changes and fails, with crashes
  --recovery        one or three servers with rollbacks, damaged files and restores; the operator follows their advice
  --alerts          one to five servers; a failure must cause one alert within 90 s, and a planned restart none
  --roll            one to four servers; rolling upgrades with broken releases, interruptions and further failures
  --space           overwrite and fill small disks, with downloads and backups; adds the fault wrong-clock
  --sites           run two sites with all features drawn at random; its faults are ${faultsOfSites.join(', ')}`

class UsageError extends Error {}

function wholeNumber(text: string, name: string, min: number): number {
  const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
  if (!(value >= min)) throw new UsageError(`--${name} ${JSON.stringify(text)} is not an integer of at least ${min}`)
  return value
}

function oneOf<T extends string>(text: string, name: string, all: readonly T[]): T {
  const found = all.find((candidate) => candidate === text)
  if (found === undefined) throw new UsageError(`--${name} ${JSON.stringify(text)} is not one of ${all.join(', ')}`)
  return found
}

function parseFlags(args: string[]) {
  try {
    return parseArgs({
      args,
      options: {
        level: { type: 'string' },
        seed: { type: 'string' },
        swarm: { type: 'string' },
        from: { type: 'string' },
        replay: { type: 'string' },
        until: { type: 'string' },
        budget: { type: 'string' },
        limit: { type: 'string', default: '60' },
        workers: { type: 'string', default: String(availableParallelism()) },
        faults: { type: 'string' },
        clients: { type: 'string' },
        storage: { type: 'string' },
        volumes: { type: 'boolean' },
        space: { type: 'boolean' },
        erasure: { type: 'boolean' },
        sites: { type: 'boolean' },
        partitions: { type: 'boolean' },
        recovery: { type: 'boolean' },
        alerts: { type: 'boolean' },
        roll: { type: 'boolean' },
        growth: { type: 'boolean' },
        members: { type: 'boolean' },
        archive: { type: 'boolean' },
        undo: { type: 'boolean' },
        claims: { type: 'boolean' },
        pair: { type: 'boolean' },
        migration: { type: 'boolean' },
        chaos: { type: 'string' },
        trace: { type: 'boolean', default: false },
        node: { type: 'string' },
        shrink: { type: 'boolean', default: false },
        verbose: { type: 'boolean', default: false },
        first: { type: 'boolean', default: false },
        help: { type: 'boolean', short: 'h', default: false },
      },
    }).values
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error))
  }
}

/** The content of a scenario file. */
function readScenario(path: string): string {
  try {
    const text = readFileSync(path, 'utf8')
    const scenario = JSON.parse(text) as object
    planOf(scenario)
    if (Object.keys(scenario).every((name) => name === 'about')) throw new Error('the scenario is empty')
    return text
  } catch (error) {
    throw new UsageError(`--replay ${path}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

type Flags = ReturnType<typeof parseFlags>

interface Settings {
  readonly levels: readonly Level[]
  /** What all runs share. */
  readonly common: Omit<Task, 'seed' | 'level' | 'twice'>
  readonly from: number
  readonly last: number
  readonly single: boolean
  readonly budgetMs: number
  readonly limitMs: number
  readonly workers: number
}

/** Scenarios that take no other option of the cluster simulator. */
const fixedScenarios = [
  'partitions',
  'growth',
  'members',
  'migration',
  'recovery',
  'alerts',
  'roll',
  'archive',
  'undo',
  'claims',
  'pair',
] as const
const scenarioFlags = ['volumes', 'erasure', 'sites', ...fixedScenarios, 'space'] as const
/** Options that only the cluster simulator uses. */
const clusterOptions = ['chaos', 'clients', 'faults', 'storage', ...scenarioFlags] as const

/** Rejects options that the run would ignore, because the user expects them to have an effect. */
function checkTogether(flags: Flags, level: Level | 'all'): void {
  const refuse = (names: readonly (keyof Flags)[], other: string): void => {
    const name = names.find((one) => flags[one] !== undefined)
    if (name !== undefined) throw new UsageError(`--${name} does not go with ${other}`)
  }
  if (flags.replay !== undefined) {
    if (level !== 'raft') throw new UsageError(`--level ${level} does not go with --replay, which is of the Raft level`)
    refuse(['seed', 'swarm', 'from', ...clusterOptions], '--replay')
  }
  if (flags.seed !== undefined) refuse(['swarm', 'from'], '--seed')
  if (level === 'raft') refuse(clusterOptions, '--level raft')
  if (flags.storage === 'model') refuse(['volumes', 'erasure', 'space'], '--storage model')
  if (flags.erasure === true) refuse(['volumes'], '--erasure')
  for (const scenario of fixedScenarios) {
    const others = clusterOptions.filter((name) => name !== scenario)
    if (flags[scenario] === true) refuse(others, `--${scenario}`)
  }
  if (flags.sites === true) refuse(['volumes', 'erasure', 'storage', 'clients'], '--sites')
  if (flags.space === true) refuse(['volumes', 'erasure', 'sites', 'clients'], '--space')
  if (!flags.trace) refuse(['node'], 'a run without --trace')
}

/** The faults of the chosen scenario, and their default duration. */
function faultsOf(flags: Flags): { readonly known: readonly FaultKind[]; readonly chaosMs: number } {
  if (flags.sites === true) return { known: faultsOfSites, chaosMs: sitesChaosMs }
  if (flags.erasure === true) return { known: [...faultKinds, ...stripeFaultKinds], chaosMs: erasureChaosMs }
  if (flags.space === true) return { known: [...faultKinds, 'wrong-clock'], chaosMs: spaceChaosMs }
  return { known: faultKinds, chaosMs: chaosDefaultMs }
}

function settingsOf(flags: Flags): Settings {
  const { known, chaosMs } = faultsOf(flags)
  const faults = flags.faults?.split(',').map((name): FaultKind => oneOf(name, 'faults', known))
  const storage =
    flags.storage === undefined ? undefined : oneOf<StorageKind>(flags.storage, 'storage', ['real', 'model'])
  const scenario = flags.replay === undefined ? undefined : readScenario(flags.replay)
  const single = flags.seed !== undefined || scenario !== undefined
  const byDefault = scenario !== undefined ? 'raft' : single ? 'cluster' : 'all'
  const level = oneOf(flags.level ?? byDefault, 'level', ['raft', 'cluster', 'all'] as const)
  checkTogether(flags, level)
  const from = flags.seed === undefined ? wholeNumber(flags.from ?? '1', 'from', 0) : wholeNumber(flags.seed, 'seed', 0)
  return {
    levels: level === 'all' ? ['raft', 'cluster'] : [level],
    common: {
      chaosMs: flags.chaos === undefined ? chaosMs : wholeNumber(flags.chaos, 'chaos', 0),
      untilMs: flags.until === undefined ? undefined : wholeNumber(flags.until, 'until', 0),
      clients: flags.clients === undefined ? undefined : wholeNumber(flags.clients, 'clients', flags.erasure ? 0 : 1),
      trace: flags.trace,
      node: flags.node,
      faults,
      storage,
      volumes: flags.volumes,
      erasure: flags.erasure,
      space: flags.space,
      sites: flags.sites,
      partitions: flags.partitions,
      recovery: flags.recovery,
      alerts: flags.alerts,
      roll: flags.roll,
      growth: flags.growth,
      members: flags.members,
      archive: flags.archive,
      undo: flags.undo,
      claims: flags.claims,
      pair: flags.pair,
      migration: flags.migration,
      scenario,
      shrinkRuns: flags.shrink ? shrinkRunsMax : 0,
    },
    from,
    last: single ? from : from + wholeNumber(flags.swarm ?? '20', 'swarm', 1) - 1,
    single,
    budgetMs: flags.budget === undefined ? Number.POSITIVE_INFINITY : wholeNumber(flags.budget, 'budget', 1) * 1000,
    limitMs: wholeNumber(flags.limit, 'limit', 1) * 1000,
    workers: single ? 1 : wholeNumber(flags.workers, 'workers', 1),
  }
}

/** The runs of a swarm, in order. */
function* tasksOf({ levels, common, from, last, single }: Settings): Generator<Task> {
  let runs = 0
  for (let seed = from; seed <= last; seed++) {
    for (const level of levels) {
      if (level === 'cluster' && levels.length > 1 && !single && seed % clusterEvery !== 0) continue
      yield { ...common, level, seed, twice: !single && ++runs % twiceEvery === 0 }
    }
  }
}

/** The command that repeats a run; `replay`: the file of its scenario. */
function repeatLine(task: Task, replay: string | undefined): string {
  if (replay !== undefined) return `npm run sim -- --replay ${replay} --trace`
  const parts = [`--level ${task.level} --seed ${task.seed}`]
  if (task.level === 'cluster') {
    if (!fixedScenarios.some((name) => task[name] === true)) parts.push(`--chaos ${task.chaosMs}`)
    if (task.faults !== undefined) parts.push(`--faults ${task.faults.join(',')}`)
    if (task.clients !== undefined && task.space !== true) parts.push(`--clients ${task.clients}`)
    if (task.storage !== undefined) parts.push(`--storage ${task.storage}`)
    for (const name of scenarioFlags) if (task[name] === true) parts.push(`--${name}`)
  }
  return `npm run sim -- ${parts.join(' ')} --trace`
}

interface Tally {
  runs: number
  events: number
  busyMs: number
}

/** Runs everything the settings ask for. */
class Swarm {
  readonly #settings: Settings
  readonly #flags: Flags
  readonly #tasks: Generator<Task>
  readonly #endMs: number
  readonly #tallies = new Map<Level, Tally>()
  readonly #erasure = noErasureCounts()
  /** Runs with erasure coding in which no stripe was sealed, and in which no member was rebuilt. */
  readonly #without = { conversion: 0, rebuild: 0 }
  readonly #sites: SiteCounts[] = []
  readonly #space: Counts[] = []
  failed = 0
  passed = 0

  constructor(settings: Settings, flags: Flags) {
    this.#settings = settings
    this.#flags = flags
    this.#tasks = tasksOf(settings)
    this.#endMs = performance.now() + settings.budgetMs
  }

  /** Adds to `runners` if there are too few. */
  async run(runners: Runner[]): Promise<void> {
    const { workers } = this.#settings
    while (runners.length < workers) runners.push(new Runner())
    await Promise.all(runners.slice(0, workers).map((runner) => this.#work(runner)))
    if (!this.#settings.single) this.#summary()
  }

  async #work(runner: Runner): Promise<void> {
    while (performance.now() < this.#endMs && !(this.#flags.first && this.failed > 0)) {
      const next = this.#tasks.next()
      if (next.done === true) break
      await this.#runOne(runner, next.value)
    }
  }

  async #runOne(runner: Runner, task: Task): Promise<void> {
    const startMs = performance.now()
    const ended = await runner.run(task, this.#settings.limitMs, printLine)
    if (ended.kind === 'passed') {
      this.passed++
      const tally = this.#tallies.get(task.level) ?? { runs: 0, events: 0, busyMs: 0 }
      tally.runs++
      tally.events += ended.events * (task.twice ? 2 : 1)
      tally.busyMs += performance.now() - startMs
      this.#tallies.set(task.level, tally)
      if (ended.erasure !== undefined) addErasureCounts(this.#erasure, ended.erasure)
      if (ended.erasure?.conversions === 0) this.#without.conversion++
      if (ended.erasure?.rebuilds === 0) this.#without.rebuild++
      if (ended.space !== undefined) this.#space.push(ended.space)
      if (ended.sites !== undefined) this.#sites.push(ended.sites)
      if (this.#settings.single || this.#flags.verbose) printLine(ended.line)
      return
    }
    this.failed++
    const { replay } = this.#flags
    printLine(`${replay ?? `seed ${task.seed}`} FAILED: ${ended.reason}`)
    printLine(`  repeat with: ${repeatLine(task, replay)}`)
    if (ended.scenario !== undefined) {
      const file = join(tmpdir(), `holdfast-raft-${task.seed}.json`)
      writeFileSync(file, `${ended.scenario}\n`)
      printLine(`  shrunk to a scenario: npm run sim -- --replay ${file} --trace`)
    }
    if (this.#flags.shrink && ended.drawn !== undefined) await this.#shrink(runner, task, ended.drawn, ended.reason)
  }

  async #shrink(runner: Runner, task: Task, drawn: Drawn, reason: string): Promise<void> {
    const smaller = await shrink(
      task,
      drawn,
      reason,
      (candidate) => runner.run(candidate, this.#settings.limitMs, () => undefined),
      shrinkRunsMax,
    )
    printLine(`  shrunk in ${smaller.runs} runs to: ${smaller.reason.split('\n')[0]}`)
    printLine(`  repeat with: ${repeatLine(smaller.task, undefined)}`)
  }

  #summary(): void {
    for (const [level, { runs, events, busyMs }] of this.#tallies) {
      const perSecond = Math.round(events / (busyMs / 1000))
      const each = (busyMs / 1000 / runs).toFixed(3)
      printLine(`${level}: ${runs} runs, ${events} events, ${perSecond} events/s on one core, ${each} s a run`)
    }
    if (this.#settings.common.erasure === true) {
      const { conversion, rebuild } = this.#without
      printLine(`erasure: ${describeErasureCounts(this.#erasure)}`)
      printLine(`erasure: ${conversion} runs without a conversion, ${rebuild} without a rebuild`)
    }
    for (const line of summarizeCounts(spaceEvents, this.#space)) printLine(`space: ${line}`)
    for (const line of summarizeCounts(siteEvents, this.#sites)) printLine(`sites: ${line}`)
    printLine(`${this.passed} runs passed\n${this.failed} runs failed`)
    if (this.#tasks.next().done !== true)
      printLine('not all seeds were run: the time ran out (--budget), or one failed (--first)')
  }
}

function splitAtThen(args: string[]): string[][] {
  const at = args.indexOf('--then')
  return at < 0 ? [args] : [args.slice(0, at), ...splitAtThen(args.slice(at + 1))]
}

async function main(): Promise<number> {
  try {
    const lines = splitAtThen(process.argv.slice(2)).map(parseFlags)
    if (lines.some(({ help }) => help)) {
      printLine(usage)
      return 0
    }
    const swarms = lines.map((flags) => new Swarm(settingsOf(flags), flags))
    const runners: Runner[] = []
    for (const swarm of swarms) await swarm.run(runners)
    for (const runner of runners) await runner.close()
    return swarms.every(({ failed }) => failed === 0) ? 0 : 1
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    process.stderr.write(`sim: ${error.message}: see --help\n`)
    return 2
  }
}

// A reader such as `head` may close the pipe early.
process.stdout.on('error', () => process.exit())
process.exitCode = await main()
