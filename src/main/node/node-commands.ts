/**
 * The commands that run nodes (`up`, `meta`, `witness`, `storage`) and their offline tools (`meta recover`, `storage
 * inspect`, `storage rebuild-index`). The other subcommands of `meta` are in src/cli/admin/meta.ts.
 */

import type { Command } from 'commander'
import { oidcOptions } from '../../config/options/oidc.ts'
import { parseBoolean } from '../../config/units.ts'
import { type Surroundings, warn } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import type { RecoverFlags } from '../commands/recover.ts'
import type { IdentityFlags, InspectFlags, RebuildFlags } from '../commands/storage-tools.ts'
import { declareService } from '../service/command.ts'
import { metaService, storageService, witnessService } from '../service/nodes.ts'

const upHelp = `
A node or gateway that dies is reported and stays down, so that you can watch
the cluster react. To restart them, send SIGUSR2 to this process, whose "pid" is
in cluster.json:
  kill -USR2 PID

With --single, the nodes, the gateway and the console share one process.
Acknowledged writes survive a crash or kill -9 of that process, but nothing is
served until it is started again. A node that fails stops them all, and the data
does not survive the loss of the disk. The same directory also starts without
--single.`

function addUp(program: Command): void {
  const up = program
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
  for (const { name, value, doc } of oidcOptions) up.option(`--${name} <${value.toLowerCase()}>`, doc)
  up.option('--timeout <time>', 'startup timeout (default: 60s, plus 1s for each 10,000 stored replicas)')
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

function addMeta(program: Command, surroundings: Surroundings): void {
  const meta = program.commands.find((command) => command.name() === 'meta') ?? program.command('meta')
  meta
    .description('run a meta node; subcommands list, add, remove and recover meta nodes and transfer leadership')
    .enablePositionalOptions()
    .allowExcessArguments()
  declareService(meta, metaService, surroundings)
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

function addStorage(program: Command, surroundings: Surroundings): void {
  const storage = program.commands.find((command) => command.name() === 'storage') ?? program.command('storage')
  storage
    .description('run a storage node; subcommands inspect a disk or rebuild its index offline')
    .enablePositionalOptions()
    .allowExcessArguments()
  declareService(storage, storageService, surroundings)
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
        '\n\nExit codes: 0 rebuilt, 6 rebuilt with losses, 4 needs --yes, 3 no disk found,\n1 cannot be rebuilt.',
    )
    .action(async (dir: string, flags: RebuildFlags) => {
      const { runRebuildIndex } = await import('../commands/storage-tools.ts')
      await runRebuildIndex(dir, flags, (text) => process.stdout.write(`${text}\n`))
    })
  addRebuildIdentity(storage)
}

function addRebuildIdentity(storage: Command): void {
  storage
    .command('rebuild-identity <dir>')
    .allowExcessArguments(false)
    .description('rebuild the identity of a disk that has lost both identity files')
    .requiredOption('--cluster <id>', 'the cluster that the disk belongs to')
    .requiredOption('--node <id>', 'the storage node that the disk belongs to')
    .option('--json', 'print one JSON document on stdout')
    .option('--verbose', 'show the causes of an error')
    .addHelpText(
      'after',
      examples('holdfast storage rebuild-identity /disks/a --cluster 5f0c2a9e7b1d4c368a0e9d2b7c41f365 --node s1'),
    )
    .action(async (dir: string, flags: IdentityFlags) => {
      const { runRebuildIdentity } = await import('../commands/storage-tools.ts')
      await runRebuildIdentity(dir, flags, (text) => process.stdout.write(`${text}\n`))
    })
}

export function addNodeCommands(program: Command, surroundings: Surroundings): void {
  addUp(program)
  addMeta(program, surroundings)
  const witness = program
    .command('witness')
    .description('run a witness: a tie-breaking voter for exactly two meta nodes that keeps no data and never leads')
  declareService(witness, witnessService, surroundings)
  addStorage(program, surroundings)
}
