/** `holdfast drill`: injects a failure and reports. Exits with 0 only if no data was lost and all checks passed. */

import { accessSync, constants, statSync, writeFileSync } from 'node:fs'
import { dirname, extname, resolve } from 'node:path'
import type { Command } from 'commander'
import {
  renderHtml,
  renderMarkdown,
  checkRows,
  loadLines,
  missingWrites,
  showSince,
  timelineRows,
  verdictOf,
} from '../../drills/report.ts'
import { renderSchedule } from '../../drills/schedule.ts'
import { loseEverything } from '../../drills/archive/summary.ts'
import { loseSite } from '../../drills/site/summary.ts'
import type { DrillEvent, DrillReport, DrillRequest } from '../../drills/types.ts'
import { killVolumeGateway } from '../../drills/volume/summary.ts'
import { ExitWith, parseTime, type Surroundings, withSecurity } from '../../cli/context.ts'
import { fileError } from '../../cli/data/local/files.ts'
import { examples, table } from '../../cli/format.ts'
import { errorTable, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { signalOfCommand } from '../process/command-signal.ts'
import type { LiveFlags } from './runner.ts'
import { addDrillStatusCommands } from './status-commands.ts'

interface DrillFlags extends LiveFlags {
  readonly report?: readonly string[]
  readonly seed?: string
  readonly measure?: string
  readonly warm?: string
  readonly recoveryTimeout?: string
  /** Older names of --recovery-timeout and --fault-command. */
  readonly patience?: string
  readonly hands?: string
  readonly responseTime?: string
  readonly throughput?: string
  readonly errorRate?: string
  readonly cpu?: string
  readonly secure?: boolean
  readonly live?: boolean
  readonly schedule?: boolean
  readonly timeout?: string
  readonly json?: boolean
}

const toleranceNames = ['responseTime', 'throughput', 'errorRate', 'cpu'] as const

/** The terminal shows this many of the writes that had not arrived at a second site, or that a restore lost. */
const missingShown = 20

const renderers: Readonly<Record<string, (report: DrillReport) => string>> = {
  '.md': renderMarkdown,
  '.html': renderHtml,
  '.json': (report) => `${JSON.stringify(report)}\n`,
}

/** `25` percent as 0.25. Throws USAGE. */
function parsePercent(text: string, option: string): number {
  const value = /^\d{1,6}(\.\d+)?%?$/.test(text) ? Number.parseFloat(text) : Number.NaN
  if (Number.isNaN(value))
    throw new StoreError('USAGE', `${option} ${quote(text)} is not a percentage: write for example 25`)
  return value / 100
}

/** A drill takes minutes, so the report path is checked first. Throws USAGE. */
export function checkWritable(file: string): void {
  const directory = dirname(resolve(file))
  let why = `${directory} is not a writable directory`
  try {
    const there = statSync(file, { throwIfNoEntry: false })
    if (there !== undefined) why = there.isDirectory() ? 'it is a directory: name a file' : 'it cannot be written to'
    // The trailing dot makes the check fail unless the path is a directory.
    accessSync(there === undefined ? `${directory}/.` : file, constants.W_OK)
    if (there?.isDirectory() !== true) return
  } catch (error) {
    throw new StoreError('USAGE', `--report ${quote(file)}: ${why}`, { cause: error })
  }
  throw new StoreError('USAGE', `--report ${quote(file)}: ${why}`)
}

function optionOf(flag: string): string {
  return `--${flag.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`)}`
}

/** The drills with their own runner: why each needs temporary clusters, and what it measures instead of tolerances. */
const ownRunners = [
  {
    name: loseSite.name,
    why: 'it kills a whole cluster, so it runs only on two temporary ones',
    measures: 'RPO and RTO',
  },
  {
    name: loseEverything.name,
    why: 'it deletes a whole cluster, so it runs only on a temporary one',
    measures: 'the outage and the loss',
  },
  {
    name: killVolumeGateway.name,
    why: 'it starts gateways of its own, so it runs only on a temporary cluster',
    measures: 'the outage',
  },
] as const

/** Throws CONDITION_FAILED for an existing cluster, as any refused drill does, and USAGE for a tolerance. */
function checkOwnRunnerFlags(drill: (typeof ownRunners)[number], flags: DrillFlags): void {
  const existing = (['live', 'compose', 'yes', 'dir', 'meta', 'profile', 'faultCommand', 'ca', 'cert'] as const).find(
    (name) => flags[name] !== undefined,
  )
  if (existing !== undefined) {
    throw new StoreError(
      'CONDITION_FAILED',
      `${drill.name} is refused, nothing was touched: ${drill.why}: omit ${optionOf(existing)}`,
    )
  }
  const tolerance = toleranceNames.find((name) => flags[name] !== undefined)
  if (tolerance === undefined) return
  throw new StoreError(
    'USAGE',
    `${drill.name} measures ${drill.measures} and has no tolerances: omit ${optionOf(tolerance)}`,
  )
}

function requestOf(scenario: string, flags: DrillFlags): DrillRequest {
  const time = (text: string | undefined, option: string): number | undefined =>
    text === undefined ? undefined : parseTime(text, option)
  if (flags.seed !== undefined && !/^\d{1,9}$/.test(flags.seed)) {
    throw new StoreError('USAGE', `--seed ${quote(flags.seed)} is not a valid seed: use a number of up to 9 digits`)
  }
  for (const file of flags.report ?? []) {
    checkWritable(file)
    if (renderers[extname(file)] !== undefined) continue
    throw new StoreError('USAGE', `--report ${quote(file)}: the file name must end in .md, .html or .json`)
  }
  return {
    scenario,
    seed: flags.seed === undefined ? undefined : Number(flags.seed),
    measureMs: time(flags.measure, '--measure'),
    warmMs: time(flags.warm, '--warm'),
    patienceMs: time(
      flags.recoveryTimeout ?? flags.patience,
      flags.recoveryTimeout === undefined ? '--patience' : '--recovery-timeout',
    ),
    tolerances: Object.fromEntries(
      toleranceNames.flatMap((name) => {
        const text = flags[name]
        return text === undefined ? [] : [[name, parsePercent(text, optionOf(name))]]
      }),
    ),
  }
}

/** Prints progress lines, with the time since the first event. */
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

function showMissing(report: DrillReport): string[] {
  const { rows, header: names } = missingWrites(report)
  if (rows.length === 0) return []
  const header = names.map((name) => name.toUpperCase())
  const more = rows.length - missingShown
  const rest = more > 0 ? `\nand ${more} more: --json and --report list all` : ''
  return [table(header, rows.slice(0, missingShown)) + rest]
}

function showReport(report: DrillReport): string {
  const checks = checkRows(report.checks)
  return [
    `${report.scenario.name} ${verdictOf(report)}`,
    table([], timelineRows(report.timeline)),
    ...(checks.length === 0 ? [] : [table(['SERVICE', 'BEFORE', 'AFTER', 'TOLERANCE', ''], checks)]),
    loadLines(report).join('\n'),
    ...showMissing(report),
  ].join('\n\n')
}

/** Prints the result even if a report file cannot be written. Throws ExitWith for a non-zero exit code. */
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

/** Prints scheduler entries that run this command without --schedule. */
function printSchedule(scenario: string): void {
  const words = process.argv.slice(2).filter((word) => word !== '--schedule')
  const script = resolve(process.argv[1] ?? 'holdfast')
  // A later installation deletes the directory of this release.
  const command = script.startsWith('/opt/holdfast/releases/') ? ['/usr/bin/holdfast'] : [process.execPath, script]
  process.stdout.write(renderSchedule(scenario, [...command, ...words], process.cwd()))
}

async function run(name: string, flags: DrillFlags): Promise<void> {
  const { drillOnLiveCluster, drillOnTemporaryCluster, findScenario } = await import('./runner.ts')
  const request = requestOf(name, flags)
  const own = ownRunners.find((drill) => drill.name === name)
  if (own === undefined) findScenario(name)
  else checkOwnRunnerFlags(own, flags)
  if (flags.schedule === true) {
    if (flags.live === true && flags.yes !== true) {
      throw new StoreError('USAGE', '--schedule with --live needs --yes: a scheduled run cannot ask for confirmation')
    }
    return printSchedule(name)
  }
  const signal = signalOfCommand(flags.timeout)
  const narrate = narrator((line) => process.stderr.write(`${line}\n`))
  const isLive = flags.live === true || flags.compose !== undefined
  if (flags.compose !== undefined && flags.profile !== undefined) {
    throw new StoreError('USAGE', '--profile and --compose both name a cluster: give only one')
  }
  if (
    !isLive &&
    (flags.faultCommand ?? flags.meta ?? flags.profile ?? flags.dir ?? flags.ca ?? flags.cert) !== undefined
  ) {
    throw new StoreError(
      'USAGE',
      'a drill uses a temporary cluster by default: add --live or --compose to use an existing one',
    )
  }
  if (isLive && flags.secure === true) {
    throw new StoreError(
      'USAGE',
      '--secure is for the temporary cluster: an existing one keeps its mode, so leave it out',
    )
  }
  const report = isLive
    ? await drillOnLiveCluster(request, flags, narrate, signal)
    : await drillOnTemporaryCluster(request, narrate, signal, { secure: flags.secure })
  finish(report, flags)
}

export function addDrillCommand(program: Command, surroundings: Surroundings): void {
  const drill = program
    .command('drill [scenario]')
    .description('inject a failure under load and verify the data; uses a temporary cluster by default')
    .enablePositionalOptions()
    .option(
      '--report <file>',
      'write the report to FILE.md, FILE.html or FILE.json; repeatable',
      (file: string, files?: readonly string[]) => [...(files ?? []), file],
    )
    .option('--seed <n>', 'random seed for the workload and the target node (default: 1)')
    .option('--measure <time>', 'measurement period before and after the failure (default: 10s)')
    .option('--warm <time>', 'warm-up period (default: 5s)')
    .option('--recovery-timeout <time>', 'timeout for service to return to normal after repair (default: 60s)')
    .option('--response-time <percent>', 'allowed increase in latency (default: 25)')
    .option('--throughput <percent>', 'allowed drop in throughput (default: 10)')
    .option('--error-rate <percent>', 'the error rate must stay below this (default: 1)')
    .option('--cpu <percent>', 'allowed increase in node CPU, in percent of one core (default: 20)')
    .option('--secure', 'run the temporary cluster with TLS and access keys')
    .option(
      '--live',
      'use a running cluster: one of "holdfast server" or "holdfast up", or any other with --fault-command',
    )
    .option('--yes', 'with --live: run the drill (default: only show what it would do)')
    .option('--dir <dir>', 'with --live: directory of "holdfast up" or "holdfast server"')
    .option('--meta <host:port,...>', 'with --live: meta nodes of the cluster')
    .option('--profile <name>', 'with --live: profile of the cluster')
    .option('--fault-command <command>', 'with --live: called as COMMAND ACTION NODE to kill, pause or start a node')
    .option('--compose [file]', 'use the cluster of a Compose file (default: docker-compose.yml)')
  withSecurity(drill)
    .option('--schedule', 'print cron and systemd entries for a weekly run, and exit')
    .option('--json', 'print the report as one JSON document on stdout')
    .option('--timeout <time>', 'overall timeout; injected faults are still undone')
    .option('--verbose', 'show the causes of an error')
    .addHelpText(
      'after',
      examples(
        'holdfast drill ls',
        'holdfast drill kill-storage-node --report drill.html',
        'holdfast drill lose-site --json',
        'holdfast drill pause-node --live --yes',
        'holdfast drill kill-meta-leader --compose --schedule',
      ),
    )
    .action(async (scenario: string | undefined, flags: DrillFlags) => {
      if (scenario === undefined)
        throw new StoreError('USAGE', 'name a drill, before any option: "holdfast drill ls" lists them')
      await run(scenario, { ...flags, faultCommand: flags.faultCommand ?? flags.hands })
    })
  for (const old of ['--patience <time>', '--hands <command>']) drill.addOption(drill.createOption(old).hideHelp())
  addDrillStatusCommands(drill, surroundings)
  drill
    .command('ls')
    .description('list the drill scenarios')
    .option('--json', 'print one JSON document on stdout')
    .action(async (flags: { json?: boolean }) => {
      const { temporaryClusterRunner } = await import('./runner.ts')
      const { scenarios } = temporaryClusterRunner
      const rows = scenarios.map(({ name, about }) => [name, about])
      process.stdout.write(
        `${flags.json === true ? JSON.stringify(scenarios) : table(['DRILL', 'WHAT HAPPENS'], rows)}\n`,
      )
    })
}
