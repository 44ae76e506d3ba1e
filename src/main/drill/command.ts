/**
 * `holdfast drill`: rehearses a failure and says what came of it. Exit code 0 only when nothing was lost and every tolerance held.
 */

import { accessSync, constants, statSync, writeFileSync } from 'node:fs'
import { dirname, extname, resolve } from 'node:path'
import type { Command } from 'commander'
import {
  renderHtml,
  renderMarkdown,
  checkRows,
  loadLines,
  showSince,
  timelineRows,
  verdictOf,
} from '../../drills/report.ts'
import { renderSchedule } from '../../drills/schedule.ts'
import type { DrillEvent, DrillReport, DrillRequest } from '../../drills/types.ts'
import { ExitWith, parseTime, type Surroundings } from '../../cli/context.ts'
import { fileError } from '../../cli/data/local/files.ts'
import { examples, table } from '../../cli/format.ts'
import { errorTable, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { signalOfCommand } from '../process/command-signal.ts'
import type { LiveFlags } from './runner.ts'

interface DrillFlags extends LiveFlags {
  readonly report?: readonly string[]
  readonly seed?: string
  readonly measure?: string
  readonly warm?: string
  readonly patience?: string
  readonly responseTime?: string
  readonly throughput?: string
  readonly errorRate?: string
  readonly cpu?: string
  readonly live?: boolean
  readonly schedule?: boolean
  readonly timeout?: string
  readonly json?: boolean
}

const toleranceNames = ['responseTime', 'throughput', 'errorRate', 'cpu'] as const

const renderers: Readonly<Record<string, (report: DrillReport) => string>> = {
  '.md': renderMarkdown,
  '.html': renderHtml,
  '.json': (report) => `${JSON.stringify(report)}\n`,
}

/** `25` percent as 0.25. Throws USAGE. */
function parsePercent(text: string, option: string): number {
  const value = /^\d{1,6}(\.\d+)?%?$/.test(text) ? Number.parseFloat(text) : Number.NaN
  if (Number.isNaN(value))
    throw new StoreError('USAGE', `${option} ${quote(text)} is no percentage: write for example 25`)
  return value / 100
}

/** A drill takes minutes: that its report has no place is said before it. Throws USAGE. */
export function checkWritable(file: string): void {
  const directory = dirname(resolve(file))
  let why = `${directory} is no directory that can be written to`
  try {
    const there = statSync(file, { throwIfNoEntry: false })
    if (there !== undefined) why = there.isDirectory() ? 'it is a directory: name a file' : 'it cannot be written to'
    // With the dot only a directory will do.
    accessSync(there === undefined ? `${directory}/.` : file, constants.W_OK)
    if (there?.isDirectory() !== true) return
  } catch (error) {
    throw new StoreError('USAGE', `--report ${quote(file)}: ${why}`, { cause: error })
  }
  throw new StoreError('USAGE', `--report ${quote(file)}: ${why}`)
}

function requestOf(scenario: string, flags: DrillFlags): DrillRequest {
  const time = (text: string | undefined, option: string): number | undefined =>
    text === undefined ? undefined : parseTime(text, option)
  if (flags.seed !== undefined && !/^\d{1,9}$/.test(flags.seed)) {
    throw new StoreError('USAGE', `--seed ${quote(flags.seed)} is no seed: use a number of up to 9 digits`)
  }
  for (const file of flags.report ?? []) {
    checkWritable(file)
    if (renderers[extname(file)] !== undefined) continue
    throw new StoreError(
      'USAGE',
      `--report ${quote(file)}: the name decides the format, so it ends in .md, .html or .json`,
    )
  }
  return {
    scenario,
    seed: flags.seed === undefined ? undefined : Number(flags.seed),
    measureMs: time(flags.measure, '--measure'),
    warmMs: time(flags.warm, '--warm'),
    patienceMs: time(flags.patience, '--patience'),
    tolerances: Object.fromEntries(
      toleranceNames.flatMap((name) => {
        const text = flags[name]
        const option = `--${name.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`)}`
        return text === undefined ? [] : [[name, parsePercent(text, option)]]
      }),
    ),
  }
}

/** Lines for people, while it runs, with the time since the first event. */
function narrator(write: (line: string) => void): (event: DrillEvent) => void {
  let startMs: number | undefined
  return (event) => {
    startMs ??= event.atMs
    const since = `${((event.atMs - startMs) / 1000).toFixed(1).padStart(6)} s  `
    if (event.kind === 'phase') write(`${since}-- ${event.phase}`)
    if (event.kind === 'step') write(`${since}${event.text}`)
    if (event.kind === 'point') write(`${since}${event.point.name} ${showSince(event.point)}: ${event.point.what}`)
  }
}

function showReport(report: DrillReport): string {
  return [
    `${report.scenario.name} ${verdictOf(report)}`,
    table([], timelineRows(report.timeline)),
    table(['SERVICE', 'BEFORE', 'AFTER', 'TOLERANCE', ''], checkRows(report.checks)),
    loadLines(report).join('\n'),
  ].join('\n\n')
}

/** The result is told whatever becomes of the files. Throws how the command ends when that is not with 0. */
export function finish(
  report: DrillReport,
  flags: Pick<DrillFlags, 'report' | 'json'>,
  { stdout, stderr }: Pick<Surroundings, 'stdout' | 'stderr'> = process,
): void {
  stdout.write(`${flags.json === true ? JSON.stringify(report) : showReport(report)}\n`)
  let written = true
  for (const file of flags.report ?? []) {
    try {
      writeFileSync(file, renderers[extname(file)]?.(report) ?? '')
    } catch (error) {
      written = false
      stderr.write(`holdfast: ${fileError(error, `write the report ${quote(file)}`).message}\n`)
    }
  }
  if (report.verified.lost.length > 0) throw new ExitWith(errorTable.DATA_LOST.exit)
  if (!report.passed || !written) throw new ExitWith(1)
}

/** The words of this command without --schedule, as a scheduler would run it. */
function printSchedule(scenario: string): void {
  const words = process.argv.slice(2).filter((word) => word !== '--schedule')
  const script = resolve(process.argv[1] ?? 'holdfast')
  process.stdout.write(renderSchedule(scenario, [process.execPath, script, ...words], process.cwd()))
}

async function run(name: string, flags: DrillFlags): Promise<void> {
  const { drillOnLiveCluster, drillOnOwnCluster, findScenario } = await import('./runner.ts')
  const request = requestOf(name, flags)
  findScenario(name)
  if (flags.schedule === true) {
    if (flags.live === true && flags.yes !== true) {
      throw new StoreError('USAGE', '--schedule with --live needs --yes: nobody is there to say it every week')
    }
    return printSchedule(name)
  }
  const signal = signalOfCommand(flags.timeout)
  const narrate = narrator((line) => process.stderr.write(`${line}\n`))
  const isLive = flags.live === true || flags.compose !== undefined
  if (flags.compose !== undefined && flags.profile !== undefined) {
    throw new StoreError('USAGE', '--profile and --compose both name a cluster: give only one')
  }
  if (!isLive && (flags.hands ?? flags.meta ?? flags.profile ?? flags.dir) !== undefined) {
    throw new StoreError(
      'USAGE',
      'a drill runs on a cluster of its own unless --live or --compose is given: give it too',
    )
  }
  const report = isLive
    ? await drillOnLiveCluster(request, flags, narrate, signal)
    : await drillOnOwnCluster(request, narrate, signal)
  finish(report, flags)
}

/** Adds `drill`. */
export function addDrillCommand(program: Command): void {
  const drill = program
    .command('drill [scenario]')
    .description('rehearse a failure under load: on a cluster made for it, with proof of what became of the data')
    .enablePositionalOptions()
    .option(
      '--report <file>',
      'write the report to FILE.md, FILE.html or FILE.json; may be given several times',
      (file: string, files?: readonly string[]) => [...(files ?? []), file],
    )
    .option('--seed <n>', 'decides what clients do and which node is hit (default: 1)')
    .option('--measure <time>', 'how long clients are measured before the failure and after it (default: 10s)')
    .option('--warm <time>', 'how long they are at work before that (default: 5s)')
    .option('--patience <time>', 'most time after the repair until clients are served as before (default: 60s)')
    .option('--response-time <percent>', 'tolerance: clients may wait so much longer (default: 25)')
    .option('--throughput <percent>', 'tolerance: so many fewer calls may be done (default: 10)')
    .option('--error-rate <percent>', 'tolerance: fewer calls than this may fail (default: 1)')
    .option('--cpu <percent>', 'tolerance: nodes may use so many points more of a core (default: 20)')
    .option('--live', 'on a cluster that is in use: that of "holdfast up", or any other with --meta and --hands')
    .option('--yes', 'with --live: do it; without it only what would be done is said')
    .option('--dir <dir>', 'with --live: directory of "holdfast up" (default: ./.holdfast)')
    .option('--meta <host:port,...>', 'with --live and --hands: meta nodes of the cluster')
    .option('--profile <name>', 'with --live and --hands: profile of the cluster')
    .option('--hands <command>', 'with --live: called as COMMAND ACTION NODE to kill, pause or start a node')
    .option('--compose [file]', 'on the cluster of a compose file (default: docker-compose.yml)')
    .option('--schedule', 'run nothing: print how cron or systemd would run this every week')
    .option('--json', 'print the report as one JSON document on stdout')
    .option('--timeout <time>', 'most time for all of it; what was done is undone all the same')
    .option('--verbose', 'show what caused an error')
    .addHelpText(
      'after',
      examples(
        'holdfast drill ls',
        'holdfast drill kill-storage-node --report drill.html',
        'holdfast drill pause-node --live --yes',
        'holdfast drill kill-meta-leader --compose --schedule',
      ),
    )
    .action(async (scenario: string | undefined, flags: DrillFlags) => {
      if (scenario === undefined)
        throw new StoreError('USAGE', 'name a drill, before any option: "holdfast drill ls" lists them')
      await run(scenario, flags)
    })
  drill
    .command('ls')
    .description('list what can be rehearsed')
    .option('--json', 'print one JSON document on stdout')
    .action(async (flags: { json?: boolean }) => {
      const { ownClusterRunner } = await import('./runner.ts')
      const { scenarios } = ownClusterRunner
      const rows = scenarios.map(({ name, about }) => [name, about])
      process.stdout.write(
        `${flags.json === true ? JSON.stringify(scenarios) : table(['DRILL', 'WHAT HAPPENS'], rows)}\n`,
      )
    })
}
