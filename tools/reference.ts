/** `npm run docs`: generates four pages of docs/reference from the code. A test fails when one is stale. */

import { readFileSync, writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { type Command, Help, type Option } from 'commander'
import { createProgram } from '../src/cli/cli.ts'
import { withCommon } from '../src/cli/context.ts'
import { synonyms } from '../src/cli/help/aliases.ts'
import { serverOptions } from '../src/config/options/server.ts'
import { type ConfigOption, metaOptions, storageOptions } from '../src/config/options.ts'
import { alertPolicies, type AlertPolicy } from '../src/model/alerts/code-policy.ts'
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

/** One option and its line on a page. */
interface Entry {
  readonly flag: string
  readonly line: string
}

/**
 * The entries that a page lists only once, because at least two of `lists` have them. A flag with several meanings
 * shares only its most frequent one, so that its name alone identifies the entry.
 */
function sharedEntries(lists: readonly (readonly Entry[])[]): Entry[] {
  const all = lists.flat()
  const uses = ({ line }: Entry): number => all.filter((other) => other.line === line).length
  const byFlag = new Map<string, Entry>()
  for (const entry of all) {
    const known = byFlag.get(entry.flag)
    if (uses(entry) > (known === undefined ? 1 : uses(known))) byFlag.set(entry.flag, entry)
  }
  return [...byFlag.values()].sort((a, b) => (a.flag < b.flag ? -1 : 1))
}

const has = (entries: readonly Entry[], { line }: Entry): boolean => entries.some((other) => other.line === line)
const without = (entries: readonly Entry[], others: readonly Entry[]): Entry[] =>
  entries.filter((entry) => !has(others, entry))
const linesOf = (entries: readonly Entry[]): string[] => entries.map(({ line }) => line)
const sharedFlags = (entries: readonly Entry[], shared: readonly Entry[]): string[] =>
  entries.filter((entry) => has(shared, entry)).map(({ flag }) => code(flag))

function entriesOf(command: Command): Entry[] {
  const line = (option: Option): string => `- ${code(option.flags)}: ${escaped(help.optionDescription(option))}`
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((option) => ({ flag: option.long ?? '', line: line(option) }))
}

/** The examples that `--help` prints. */
function examplesOf(command: Command): string[] {
  let text = ''
  command.configureOutput({ writeOut: (piece) => void (text += piece) }).outputHelp()
  const lines = /^Examples:\n((?: {2}.*\n)+)/m.exec(text)?.[1]
  return lines === undefined ? [] : [`\`\`\`sh\n${lines.replace(/^ {2}/gm, '')}\`\`\``]
}

const linkTo = (command: Command): string => `[${command.name()}](#${pathOf(command).replaceAll(' ', '-')})`

function commandSection(command: Command, common: readonly Entry[]): string[] {
  const path = pathOf(command)
  const all = entriesOf(command)
  const isClient = without(common, all).length === 0
  const below = subcommands(command)
  const taken = command.usage().replace(/\[(options|command)\] ?/g, '')
  const about = [
    `${code(`${path} ${taken}`.trim())}: ${escaped(command.description())}.`,
    ...command.aliases().map((alias) => `Alias: ${code(alias)}.`),
    ...(below.length > 0 ? [`Subcommands: ${below.map(linkTo).join(', ')}.`] : []),
    ...(nodeCommands.includes(path) ? ['[Configuration](configuration.md) has the ranges and the variables.'] : []),
  ]
  const items = [
    ...command.registeredArguments
      .filter(({ description }) => description !== '')
      .map((argument) => `- ${code(argument.name())}: ${escaped(help.argumentDescription(argument))}`),
    ...linesOf(isClient ? without(all, common) : all),
    ...(isClient ? ['- The [common options](#common-options)'] : []),
  ]
  const heading = `${command.parent === program ? '###' : '####'} ${path}`
  return [heading, about.join(' '), items.join('\n'), ...examplesOf(command)].filter(Boolean)
}

function exitCodes(): string {
  const errors = Object.entries(errorTable).sort(([, a], [, b]) => a.exit - b.exit)
  const rows = errors.map(([name, { exit, meaning }]) => [String(exit), code(name), meaning])
  return table(['Exit code', 'Error', 'Meaning'], rows)
}

function cliPage(): string {
  const top = subcommands(program)
  const common = entriesOf(withCommon(program.createCommand()))
  const groups = [...new Set(top.map((command) => command.helpGroup()))].map((heading) => ({
    title: heading.replace(/:$/, ''),
    commands: top.filter((command) => command.helpGroup() === heading),
  }))
  const pairs = synonyms.map((words) => words.map(code).join(' and ')).join(', ')
  return page('Command line', 'the command definitions in src/cli and src/main', [
    '`holdfast COMMAND --help` prints the same options. `holdfast --version` prints the version.',
    `These words mean the same in every command: ${pairs}.`,
    table(
      ['Task', 'Commands'],
      groups.map(({ title, commands }) => [title, commands.map(linkTo).join(', ')]),
    ),
    '## Common options',
    'The commands that call a cluster take these.',
    linesOf(common).join('\n'),
    ...groups.flatMap(({ title, commands }) => [
      `## ${title}`,
      ...commands.flatMap(withSubcommands).flatMap((command) => commandSection(command, common)),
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

function configEntry({ name, value, type, fallback, required, min, max, doc, form, flagOnly }: ConfigOption): Entry {
  const usage = code(`--${name}${type === 'flag' ? '' : form === 'optional' ? ` [${value}]` : ` ${value}`}`)
  const notes = [
    required === true ? 'required' : fallback === undefined || type === 'flag' ? '' : code(fallback),
    min === undefined || max === undefined ? '' : `${showLimit(min, type)} to ${showLimit(max, type)}`,
    flagOnly ? 'only as a flag' : '',
  ].filter((note) => note !== '')
  return { flag: `--${name}`, line: `- ${usage}${notes.length > 0 ? ` (${notes.join('; ')})` : ''}: ${escaped(doc)}` }
}

/** The sections of the page: a heading with its introduction, and the options. */
function configurationSections(): [string, readonly ConfigOption[]][] {
  const isOwn = ({ name }: ConfigOption): boolean => !sharedOptions.some((shared) => shared.name === name)
  return [
    [
      '## holdfast server\n\n[One command for each machine](../operating/server.md) has the variables that preset a container.',
      serverOptions,
    ],
    ['## Meta nodes and witnesses', metaOptions.filter(({ leader }) => leader !== true)],
    [
      '## The meta leader\n\nOnly the current leader uses these options, so set them alike on all meta nodes. A witness ignores them.',
      metaOptions.filter(({ leader }) => leader === true),
    ],
    ['## Storage nodes', storageOptions],
    [
      `## Services\n\n\`s3\`, \`nbd\`, \`replicator\` and \`console\` take their options as flags and from the \`--config FILE\`. They read only the
variables that an option names. In a file, a flag without a value is \`on\` or \`off\`. All four take these options.`,
      sharedOptions,
    ],
    ['### S3 gateway', s3Options.filter(isOwn)],
    ['### NBD gateway', nbdOptions.filter(isOwn)],
    ['### Replicator', replicatorOptions.filter(isOwn)],
    ['### Console', consoleOptions.filter(isOwn)],
  ]
}

function configurationPage(): string {
  const sections = configurationSections().map(([head, options]) => ({ head, entries: options.map(configEntry) }))
  // A required option stays in its section, which then shows all that a start needs.
  const isOptional = ({ line }: Entry): boolean => !line.includes('` (required')
  const shared = sharedEntries(sections.map(({ entries }) => entries.filter(isOptional)))
  return page('Options of nodes and services', 'src/config/options/', [
    `Each option of a node is a flag (\`--gc-grace 15m\`), an environment variable (\`HOLDFAST_GC_GRACE=15m\`) and a key of the
\`--config FILE\` (\`gc-grace: 15m\`), in that order of precedence. The [configuration guide](../operating/configuration.md)
describes files, units and profiles. The default and the range are in parentheses. \`H:P\` stands for host and port.`,
    ...sections.flatMap(({ head, entries }) => {
      const flags = sharedFlags(entries, shared)
      const also = flags.length > 0 ? [`- [Shared](#shared-options): ${flags.join(', ')}`] : []
      return [head, [...linesOf(without(entries, shared)), ...also].join('\n')]
    }),
    '## Shared options',
    linesOf(shared).join('\n'),
    '## Other environment variables',
    table(
      ['Variable', 'Meaning'],
      [
        ['`HOLDFAST_META`', 'in a client: addresses of meta nodes, as with `--meta`'],
        [
          '`HOLDFAST_CORES`',
          'the cores that `holdfast server` plans its processes for, in place of those that it finds',
        ],
        [
          '`HOLDFAST_SERVER_SEARCH`',
          "in a command that names no cluster: use this machine's server only if its data is below this directory; `off`: never",
        ],
        ['`HOLDFAST_PROFILE`', 'in a client: the profile to use, as with `--profile`'],
        ['`HOLDFAST_S3_ENDPOINT`', 'in `share` and the console: the URL of the S3 gateway, for presigned links'],
        ['`HOLDFAST_WEBHOOK_SECRET`', 'in `webhook add`: the signing secret'],
        ['`HOLDFAST_LANE`', '`off`: the process uses gRPC instead of the [TCP lane](../formats/lane.md)'],
        [
          '`HOLDFAST_SOCKET_DIR`',
          'an absolute path for the [Unix sockets](../formats/lane.md#unix-socket) of one machine, or `off`; `server` defaults to a directory in `TMPDIR`, or in `/dev/shm` if that is read-only',
        ],
      ],
    ),
  ])
}

/** The sentence that ends the meaning of a notice. The page says it once. */
const noticeSentence = / This is a notice(?:: it does not change the verdict)?\.$/

function alertLine(policy: AlertPolicy): string {
  if (typeof policy === 'string') return `No alert. ${policy}`
  const seconds = policy.delayMs / 1000
  const delay = seconds < 120 ? `${seconds} s` : seconds < 3600 ? `${seconds / 60} min` : `${seconds / 3600} h`
  return `Alert ${seconds === 0 ? 'at once' : `after ${delay}`}${policy.role === 'effect' ? ', unless a machine, node or disk is down' : ''}.`
}

function healthCodesPage(): string {
  const sections = Object.entries(healthCodes).map(([name, { meaning, check, act, page: runbook }]) => {
    const lines = [
      meaning.replace(noticeSentence, ' (Notice)'),
      `- ${check}`,
      `- ${act} [Runbook](../operating/${runbook})`,
      `- ${alertLine(alertPolicies[name as keyof typeof healthCodes])}`,
    ]
    return [`## ${name}`, ...lines].join('\n')
  })
  return page('Health codes', 'src/model/health-codes.ts', [
    `\`holdfast status\` marks a problem with \`!\` and a notice with \`i\`, and starts each such line with a code. A notice does not change the verdict.
Each code below has its meaning, what to check and what to do. \`holdfast doctor\` prints these for the codes that your cluster reports,
and adds how to verify and undo the action.`,
    ...sections,
  ])
}

const metricsIntroduction = `Every node serves \`/metrics\` on its port + 1000, in the Prometheus text format.
[Monitoring](../operating/monitoring.md) describes scraping, alerts and dashboards.

- The source is the kind of process that exports a metric. \`leader\` is the meta leader.
- A name that ends in \`_total\` is a counter. Any other is a gauge, unless it is marked. Labels are in braces.
- Aggregate a leader gauge with \`max by (...)\`, because two nodes may export it briefly after a leader change.
- Aggregate a leader counter with \`sum\`, because each process keeps its own count.
- Histograms are in seconds and have the usual \`_bucket\`, \`_sum\` and \`_count\` series.
- Labels identify a disk by its directory. \`holdfast_disk_info\` has the disk number that \`holdfast status\` shows.
- No label holds an object name or a client address. A node keeps at most 10,000 series.`

/** A section names its most frequent source once. A metric names only another source, and a type that its name does not imply. */
function metricsSection(heading: string, rows: readonly (readonly [string, MetricRow])[]): string[] {
  const count = (source: string): number => rows.filter(([, { of }]) => of === source).length
  const [usual = ''] = rows.map(([, { of }]) => of).sort((a, b) => count(b) - count(a))
  const lines = rows.map(([name, { kind, of, labels, help: meaning }]) => {
    const implied = name.endsWith('_total') ? 'counter' : 'gauge'
    const notes = [...(kind === implied ? [] : [kind]), ...(of === usual ? [] : [of])]
    const series = code(labels.length > 0 ? `${name}{${labels.join(',')}}` : name)
    return `- ${series}${notes.length > 0 ? ` (${notes.join(', ')})` : ''}: ${meaning}`
  })
  return [`## ${heading}`, `Source: ${usual}.`, lines.join('\n')]
}

function metricsPage(): string {
  const source = 'src/model/metrics.ts'
  const comments = readFileSync(source, 'utf8').matchAll(/^ {2}\/\/ (.+)\.\n {2}(\w+):/gm)
  const headings = new Map([...comments].map(([, heading, first]) => [first, heading]))
  const sections: { heading: string; rows: [string, MetricRow][] }[] = []
  for (const row of Object.entries<MetricRow>(metricTable)) {
    const heading = headings.get(row[0])
    if (heading !== undefined || sections.length === 0) sections.push({ heading: heading ?? 'General', rows: [] })
    sections.at(-1)?.rows.push(row)
  }
  const blocks = sections.flatMap(({ heading, rows }) => metricsSection(heading, rows))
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
