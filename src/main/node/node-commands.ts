/**
 * The commands that run nodes (`up`, `meta`, `witness`, `storage`) and their offline tools (`meta recover`, `storage
 * inspect`, `storage rebuild-index`). The other subcommands of `meta` are in src/cli/admin/meta.ts.
 */

import type { Command } from 'commander'
import { closest } from '../../base/suggest.ts'
import { unknownVariableWarnings } from '../../config/environment.ts'
import { loadConfig } from '../../config/load.ts'
import { metaConfig, storageConfig } from '../../config/node-config.ts'
import { securityConfig } from '../../config/node-security.ts'
import { type ConfigOption, metaOptions, storageOptions } from '../../config/options.ts'
import { masterKeyVariable } from '../../config/secrets.ts'
import { parseBoolean } from '../../config/units.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { warn } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { addDrillCommand } from '../drill/command.ts'
import type { RecoverFlags } from '../commands/recover.ts'
import { endWithStdin, stopSignal, stopWithStdin } from '../process/stop-signal.ts'
import type { InspectFlags, RebuildFlags } from '../commands/storage-tools.ts'
import type { SecurityOptions } from './node-env.ts'

/** Hidden flag for drills: a file that lists the disk faults to inject. */
const drillFaults = 'drill-faults'

function camelCase(name: string): string {
  return name.replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase())
}

interface NodeCommand {
  readonly options: readonly ConfigOption[]
  /** Options that are accepted but not shown in the help, so that nodes can share a --config file. */
  readonly hidden?: (option: ConfigOption) => boolean
  readonly run: (
    values: ReturnType<typeof loadConfig>,
    security: SecurityOptions,
    stopped: Promise<NodeJS.Signals>,
    given: Readonly<Record<string, unknown>>,
  ) => Promise<void>
}

function makeNodeCommand(command: Command, { options, hidden, run }: NodeCommand): void {
  for (const option of options) {
    const fallback = option.fallback === undefined ? '' : ` (default: ${option.fallback})`
    const made = command.createOption(`--${option.name} <${option.value.toLowerCase()}>`, `${option.doc}${fallback}`)
    command.addOption(made.hideHelp(hidden?.(option) === true))
  }
  command.option('--config <file>', 'JSON or YAML file with these options; flags and HOLDFAST_* variables override it')
  command.addOption(command.createOption(`--${endWithStdin}`).hideHelp())
  command.action(async (given: Record<string, unknown>) => {
    checkWords(command)
    // The commands that a node runs inherit its environment.
    const environment = { [masterKeyVariable]: process.env[masterKeyVariable] }
    delete process.env[masterKeyVariable]
    logWarnings(unknownVariableWarnings(process.env))
    const flags: Record<string, unknown> = {}
    for (const option of options) flags[option.name] = given[camelCase(option.name)]
    const file = typeof given['config'] === 'string' ? given['config'] : undefined
    const values = loadConfig(options, { flags, environment: process.env, file })
    logWarnings(values.warnings, String(values.byName['id']))
    const security = { config: securityConfig(values), environment }
    if (given[camelCase(endWithStdin)] === true) stopWithStdin()
    await run(values, security, stopSignal(), given)
  })
}

/** A node's stderr holds only JSON lines. */
function logWarnings(warnings: readonly string[], id?: string): void {
  const log = createJsonLog({ level: 'warn', fields: id === undefined ? {} : { by: id } })
  for (const warning of warnings) log.warn('configuration warning', { warning })
}

/** Throws USAGE for an unknown subcommand. */
function checkWords(command: Command): void {
  const [word] = command.args
  if (word === undefined) return
  const names = command.commands.map((one) => one.name())
  const suggestion = closest(word, names)
  const hint = suggestion === undefined ? '' : ` (did you mean ${suggestion}?)`
  const name = `${command.name()} ${word}`
  throw new StoreError('USAGE', `unknown command ${quote(name)}${hint}: see "holdfast ${command.name()} --help"`)
}

const upHelp = `
A node or gateway that dies is reported and stays down, so that you can watch the cluster react. To restart them,
send SIGUSR2 to this process, whose "pid" is in cluster.json:
  kill -USR2 PID

With --single, the nodes, the gateway and the console share one process. Acknowledged writes survive a crash or
kill -9 of that process, but nothing is served until it is started again. A node that fails stops them all, and the
data does not survive the loss of the disk. The same directory also starts without --single.`

function addUp(program: Command): void {
  program
    .command('up')
    .description('run a local cluster in the foreground, by default one process per node; Ctrl-C stops it')
    .option('--dir <dir>', 'data directory', './.holdfast')
    .option('--single', 'run the whole cluster in one process, for laptops and CI')
    .option('--meta <n>', 'meta nodes: 1, 3 or 5 (default: 3, or 1 with --single)')
    .option('--witness', '2 meta nodes and a witness, which keeps no data')
    .option('--storage <n>', 'storage nodes (default: 4, or 3 with --single)')
    .option('--zones <n>', 'zones the storage nodes are spread over (default: 2)')
    .option('--min-copies <n>', 'refuse a put that cannot be stored on this many nodes (default: 1)')
    .option('--min-zones <n>', 'refuse a put that cannot be stored in this many zones (default: 1)')
    .option('--secure', 'use TLS and access keys; creates certificates and an admin key, and stays in effect')
    .option('--port <n>', 'first port to try (default: 7400)')
    .option('--console <port>', 'port of the web console, or "off" (default: the first port + 90)')
    .option('--s3 <port>', 'port of the S3 gateway, or "off" (default: that of the last start, or the first port + 80)')
    .option('--timeout <time>', 'startup timeout (default: 60s)')
    .option('--json', 'when ready, print one JSON document on stdout: the content of cluster.json, plus ready: true')
    .option('--verbose', 'show the causes of an error')
    .addHelpText('after', upHelp)
    .action(async (given: Record<string, string | boolean | undefined>) => {
      const { json, verbose: _, ...flags } = given
      // Port 0 means any free port.
      for (const name of ['console', 's3']) {
        if (flags[name] !== '0' && parseBoolean(String(flags[name])) === false) flags[name] = 'off'
      }
      const [{ runUp }, { upWarnings }] = await Promise.all([import('../local/up.ts'), import('../local/up-plan.ts')])
      for (const warning of upWarnings(flags, process.env)) warn(process, warning)
      if (json === undefined) return runUp(flags, { say: (line) => process.stdout.write(`${line}\n`) })
      return runUp(flags, {
        say: (line) => process.stderr.write(`${line}\n`),
        onReady: (cluster) => process.stdout.write(`${JSON.stringify({ ready: true, ...cluster })}\n`),
      })
    })
}

function addMeta(program: Command): void {
  const meta = program.commands.find((command) => command.name() === 'meta') ?? program.command('meta')
  meta
    .description('run a meta node; subcommands list, add, remove and recover meta nodes and transfer leadership')
    .enablePositionalOptions()
    .allowExcessArguments()
  makeNodeCommand(meta, {
    options: metaOptions,
    run: async (values, security, stopped) => {
      const { runMetaNode } = await import('./meta-node.ts')
      await runMetaNode(metaConfig(values), security, stopped)
    },
  })
  addRecover(meta)
}

function addRecover(meta: Command): void {
  meta
    .command('recover')
    .allowExcessArguments(false)
    .description('create a new cluster from one surviving meta node, after the majority is permanently lost')
    .option('--data <dir>', 'data directory of the surviving node, which must be stopped')
    .option('--id <m>', 'name of the surviving node')
    .option('--drop-damaged', 'drop unreadable records; use only if there is no other copy')
    .option('--master-key-file <file>', 'check this master key against the state (default: HOLDFAST_MASTER_KEY)')
    .option('--yes', 'recover (default: only show the state and what would be lost)')
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show the causes of an error')
    .addHelpText('after', examples('holdfast meta recover --data /var/lib/holdfast/meta --id m2'))
    .action(async (flags: RecoverFlags) => {
      const { runRecover } = await import('../commands/recover.ts')
      await runRecover(flags, (text) => process.stdout.write(`${text}\n`))
    })
}

function addStorage(program: Command): void {
  const storage = program.commands.find((command) => command.name() === 'storage') ?? program.command('storage')
  storage
    .description('run a storage node; subcommands inspect a disk or rebuild its index offline')
    .enablePositionalOptions()
    .allowExcessArguments()
  makeNodeCommand(storage, {
    options: storageOptions,
    run: async (values, security, stopped, given) => {
      const { runStorageNode } = await import('./storage-node.ts')
      const faults = given[camelCase(drillFaults)]
      await runStorageNode(storageConfig(values), security, stopped, typeof faults === 'string' ? faults : undefined)
    },
  })
  storage.addOption(storage.createOption(`--${drillFaults} <file>`).hideHelp())
  storage
    .command('inspect <dir>')
    .allowExcessArguments(false)
    .description('check a disk of a stopped node and show its contents (read-only)')
    .option('--deep', 'read and check all payloads; the default')
    .option('--no-payload', 'skip the payloads of large chunks')
    .option('--chunk <id>', 'inspect only this chunk')
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show the causes of an error')
    .addHelpText(
      'after',
      examples('holdfast storage inspect /var/lib/holdfast/disk1') +
        '\n\nExit codes: 0 sound, 6 damaged, 3 no disk found, 1 cannot be inspected.',
    )
    .action(async (dir: string, flags: InspectFlags) => {
      const { runInspect } = await import('../commands/storage-tools.ts')
      await runInspect(dir, flags, (text) => process.stdout.write(`${text}\n`))
    })
  storage
    .command('rebuild-index <dir>')
    .allowExcessArguments(false)
    .description('rebuild the index of a disk from its log; the node must be stopped')
    .option('--yes', 'rebuild even if chunks that exist only in the old index are lost because the log is full')
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show the causes of an error')
    .addHelpText(
      'after',
      examples('holdfast storage rebuild-index /var/lib/holdfast/disk1') +
        '\n\nExit codes: 0 rebuilt, 6 rebuilt with losses, 4 needs --yes, 3 no disk found, 1 cannot be rebuilt.',
    )
    .action(async (dir: string, flags: RebuildFlags) => {
      const { runRebuildIndex } = await import('../commands/storage-tools.ts')
      await runRebuildIndex(dir, flags, (text) => process.stdout.write(`${text}\n`))
    })
}

export function addNodeCommands(program: Command): void {
  addUp(program)
  addMeta(program)
  const witness = program
    .command('witness')
    .description('run a witness: a tie-breaking voter for exactly two meta nodes that keeps no data and never leads')
  makeNodeCommand(witness, {
    options: metaOptions,
    hidden: (option) => option.leader === true,
    run: async (values, security, stopped) => {
      const { runMetaNode } = await import('./meta-node.ts')
      await runMetaNode(metaConfig(values, true), security, stopped)
    },
  })
  addStorage(program)
  addDrillCommand(program)
}
