/** `npm run docs`: generates four pages of docs/reference from the code. A test fails when one is stale. */

import { readFileSync, writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { type Command, Help, type Option } from 'commander'
import { createProgram } from '../src/cli/cli.ts'
import { serverOptions } from '../src/config/options/server.ts'
import { type ConfigOption, metaOptions, storageOptions } from '../src/config/options.ts'
import {
  consoleOptions,
  nbdOptions,
  replicatorOptions,
  s3Options,
  sharedOptions,
} from '../src/config/options/services.ts'
import { addMainCommands } from '../src/main/commands/all.ts'
import { errorTable } from '../src/model/errors.ts'
import { healthCodes } from '../src/model/health-codes.ts'
import { type MetricRow, metricTable } from '../src/model/metrics.ts'

const code = (text: string): string => `\`${text}\``
const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1)

/** Keeps Markdown from reading placeholders and globs as markup. Code spans stay as they are. */
const escaped = (text: string): string =>
  text.replace(/`[^`]*`|[<*]/g, (found) => (found.length > 1 ? found : `\\${found}`))

function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.map((c) => c.replaceAll('|', '\\|')).join(' | ')} |`
  return [header, header.map(() => '---'), ...rows].map(line).join('\n')
}

function page(title: string, source: string, blocks: readonly string[]): string {
  return `${[`# ${title}`, `<!-- Generated from ${source} by "npm run docs". Do not edit. -->`, ...blocks].join('\n\n')}\n`
}

/** Every command of the CLI, for inspection only. */
export function commandTree(): Promise<Command> {
  const unused = (): never => {
    throw new Error('the reference runs no command')
  }
  const { stdout, stderr } = process
  const streams = { stdout, stderr, stdin: Readable.from([]), writeOut: unused }
  const surroundings = { ...streams, connect: unused, recentLogs: unused, onInterrupt: unused }
  return createProgram(surroundings, { version: '', extend: (program) => addMainCommands(program, surroundings) })
}

const program = await commandTree()
const help = new Help()
const nodeCommands = ['server', 'meta', 'witness', 'storage', 's3', 'nbd', 'replicator', 'console']

const subcommands = (command: Command): Command[] =>
  help.visibleCommands(command).filter((one) => command.commands.includes(one))
const withSubcommands = (command: Command): Command[] => [command, ...subcommands(command).flatMap(withSubcommands)]
const pathOf = (command: Command): string =>
  command.parent?.parent ? `${pathOf(command.parent)} ${command.name()}` : command.name()
const optionLine = (option: Option): string => `- ${code(option.flags)}: ${escaped(help.optionDescription(option))}`
const optionLines = (command: Command): string[] => command.options.filter(({ hidden }) => !hidden).map(optionLine)

/** Lists the options that `command` shares with an earlier command by reference, if that saves enough lines. */
function withoutRepeats(command: Command, lines: readonly string[], earlier: readonly Command[]): string[] {
  let best = [...lines]
  for (const other of earlier) {
    const shared = command.options.filter((option) => {
      return lines.includes(optionLine(option)) && optionLines(other).includes(optionLine(option))
    })
    const rest = lines.filter((line) => !shared.map(optionLine).includes(line))
    if (shared.length < 3 || rest.length + 1 >= best.length) continue
    best = [`- As for ${code(pathOf(other))}: ${shared.map((option) => code(option.long ?? '')).join(', ')}`, ...rest]
  }
  return best
}

/** `common` has the option lines that all client commands share. `all` has every command, in the order of the page. */
function commandSection(command: Command, common: readonly string[], all: readonly Command[]): string[] {
  const path = pathOf(command)
  const taken = command.registeredArguments.map((argument) => {
    const name = argument.name() + (argument.variadic ? '...' : '')
    return argument.required ? `<${name}>` : `[${name}]`
  })
  const own = optionLines(command)
  const isClient = common.every((line) => own.includes(line))
  const aliases = command.aliases().map((alias) => ` Alias: ${code(alias)}.`)
  const heading = `### ${code([path, ...taken].join(' '))}`
  const about = `${capitalized(escaped(command.description()))}.${aliases.join('')}`
  if (nodeCommands.includes(path)) return [heading, `${about} Options: see [configuration](configuration.md).`]
  const lines = command.registeredArguments
    .filter(({ description }) => description !== '')
    .map((argument) => `- ${code(argument.name())}: ${escaped(help.argumentDescription(argument))}`)
  const listed = own.filter((line) => !(isClient && common.includes(line)))
  lines.push(...withoutRepeats(command, listed, all.slice(0, all.indexOf(command))))
  // A command that only groups subcommands needs no section.
  if (command.commands.length > 0 && own.length === 0 && taken.length === 0) return []
  return [heading, isClient ? about : `${about} †`, ...(lines.length > 0 ? [lines.join('\n')] : [])]
}

function exitCodes(): string {
  const errors = Object.entries(errorTable).sort(([, a], [, b]) => a.exit - b.exit)
  const rows = errors.map(([name, { exit, meaning }]) => [String(exit), code(name), meaning])
  return table(['Exit code', 'Error', 'Meaning'], rows)
}

function cliPage(): string {
  const top = subcommands(program)
  const commands = top.flatMap(withSubcommands)
  const all = commands.map(optionLines)
  const isCommon = (line: string): boolean => all.filter((lines) => lines.includes(line)).length > all.length / 2
  const common = [...new Set(all.flat())].filter(isCommon)
  const groups = [...new Set(top.map((command) => command.helpGroup()))]
  return page('Command line', 'the command definitions in src/cli and src/main', [
    '`holdfast COMMAND --help` prints the same options, often with examples. `holdfast --version` prints the version.',
    '## Common options',
    'Every client command takes these options. A command marked † takes only the options listed with it.',
    common.join('\n'),
    ...groups.flatMap((group) => [
      `## ${group.replace(/:$/, '')}`,
      ...top
        .filter((command) => command.helpGroup() === group)
        .flatMap(withSubcommands)
        .flatMap((command) => commandSection(command, common, commands)),
    ]),
    '## Errors and exit codes',
    'A command exits with 0 on success, 130 after SIGINT and 143 after SIGTERM.',
    exitCodes(),
  ])
}

const units = {
  duration: { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 },
  bytes: { TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 1024 },
}

/** A limit in the largest unit that divides it. */
function showLimit(value: number, type: ConfigOption['type']): string {
  const known = type === 'duration' || type === 'bytes' ? Object.entries(units[type]) : []
  const [unit, size] = known.find(([, one]) => value > 0 && value % one === 0) ?? ['', 1]
  return `${value / size}${unit}`
}

function optionTable(options: readonly ConfigOption[]): string {
  const rows = options.map(({ name, value, type, fallback, required, min, max, doc, form, flagOnly }) => [
    code(`--${name}${type === 'flag' ? '' : form === 'optional' ? ` [${value}]` : ` ${value}`}`),
    required === true ? 'required' : fallback === undefined || type === 'flag' ? '' : code(fallback),
    min === undefined || max === undefined ? '' : `${showLimit(min, type)} to ${showLimit(max, type)}`,
    escaped(doc) + (flagOnly ? '; only as a flag' : ''),
  ])
  return table(['Option', 'Default', 'Range', 'Meaning'], rows)
}

function serviceSections(): string[] {
  const tables = {
    'S3 gateway': s3Options,
    'NBD gateway': nbdOptions,
    Replicator: replicatorOptions,
    Console: consoleOptions,
  }
  const isOwn = ({ name }: ConfigOption): boolean => !sharedOptions.some((shared) => shared.name === name)
  return [
    '## Services',
    `\`s3\`, \`nbd\`, \`replicator\` and \`console\` take their options as flags and from the \`--config FILE\`. They read only the
variables that a row names. In a file, a flag without a value is \`on\` or \`off\`. All four take these options:`,
    optionTable(sharedOptions),
    ...Object.entries(tables).flatMap(([title, options]) => [`### ${title}`, optionTable(options.filter(isOwn))]),
  ]
}

function configurationPage(): string {
  return page('Options of nodes and services', 'src/config/options/', [
    `Each option of a node is a flag (\`--gc-grace 15m\`), an environment variable (\`HOLDFAST_GC_GRACE=15m\`) and a key of the
\`--config FILE\` (\`gc-grace: 15m\`), in that order of precedence. The [configuration guide](../operating/configuration.md)
describes files, units and profiles. \`H:P\` stands for host and port.`,
    '## holdfast server',
    '[One command for each machine](../operating/server.md) describes these options, and the variables that preset a container.',
    optionTable(serverOptions),
    '## Meta nodes and witnesses',
    optionTable(metaOptions.filter(({ leader }) => leader !== true)),
    '## The meta leader',
    'Only the current leader uses these options, so set them alike on all meta nodes. A witness accepts and ignores them.',
    optionTable(metaOptions.filter(({ leader }) => leader === true)),
    '## Storage nodes',
    optionTable(storageOptions),
    ...serviceSections(),
    '## Other environment variables',
    table(
      ['Variable', 'Meaning'],
      [
        ['`HOLDFAST_META`', 'in a client: addresses of meta nodes, as with `--meta`'],
        ['`HOLDFAST_PROFILE`', 'in a client: the profile to use, as with `--profile`'],
        ['`HOLDFAST_S3_ENDPOINT`', 'in `share` and the console: the URL of the S3 gateway, for presigned links'],
        ['`HOLDFAST_WEBHOOK_SECRET`', 'in `webhook add`: the signing secret'],
        ['`HOLDFAST_LANE`', '`off`: the process uses gRPC instead of the [TCP lane](../formats/lane.md)'],
      ],
    ),
  ])
}

function healthCodesPage(): string {
  const sections = Object.entries(healthCodes).flatMap(([name, { meaning, check, act, verify, undo, page: more }]) => {
    const steps = { Check: check, Act: act, Verify: verify, Undo: undo, More: `[${more}](../operating/${more})` }
    const lines = Object.entries(steps).map(([step, text]) => `- **${step}:** ${text}`)
    return [`## ${name}`, meaning, lines.join('\n')]
  })
  return page('Health codes', 'src/model/health-codes.ts', [
    `\`holdfast status\` marks a problem with \`!\` and a notice with \`i\`. Each of these lines starts with a health code.
\`holdfast doctor\` prints the advice below for the codes that your cluster reports.`,
    ...sections,
  ])
}

const metricsIntroduction = `Every node serves \`/metrics\` on its port + 1000, in the Prometheus text format.
[Monitoring](../operating/monitoring.md) describes scraping, alerts and dashboards.

- **Source** names the nodes that export a metric: \`all\` nodes, \`meta\` nodes, the meta \`leader\` or \`storage\` nodes.
- Aggregate a leader gauge with \`max by (...)\`, because two nodes may export it briefly after a leader change.
- Aggregate a leader counter with \`sum\`, because each process keeps its own count.
- Histograms are in seconds and have the usual \`_bucket\`, \`_sum\` and \`_count\` series.
- Labels identify a disk by its directory. \`holdfast_disk_info\` has the disk number that \`holdfast status\` shows.
- No label holds an object name or a client address. A node keeps at most 10,000 series.`

function metricsPage(): string {
  const source = 'src/model/metrics.ts'
  const comments = readFileSync(source, 'utf8').matchAll(/^ {2}\/\/ (.+)\.\n {2}(\w+):/gm)
  const headings = new Map([...comments].map(([, heading, first]) => [first, heading]))
  const sections: { heading: string; rows: string[][] }[] = []
  for (const [name, { kind, of, labels, help: meaning }] of Object.entries<MetricRow>(metricTable)) {
    const heading = headings.get(name)
    if (heading !== undefined || sections.length === 0) sections.push({ heading: heading ?? 'General', rows: [] })
    sections.at(-1)?.rows.push([code(name), kind, of, labels.map(code).join(', '), meaning])
  }
  const header = ['Metric', 'Type', 'Source', 'Labels', 'Meaning']
  const blocks = sections.flatMap(({ heading, rows }) => [`## ${heading}`, table(header, rows)])
  return page('Metrics', source, [metricsIntroduction, ...blocks])
}

/** The generator of each page, by its path. */
export const referencePages: Readonly<Record<string, () => string>> = {
  'docs/reference/cli.md': cliPage,
  'docs/reference/configuration.md': configurationPage,
  'docs/reference/health-codes.md': healthCodesPage,
  'docs/reference/metrics.md': metricsPage,
}

if (process.argv[1] === import.meta.filename) {
  for (const [path, generate] of Object.entries(referencePages)) writeFileSync(path, generate())
}
