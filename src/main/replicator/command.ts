/** `holdfast replicator`: runs the cluster's replication rules and webhooks until SIGTERM or Ctrl-C. */

import type { Command } from 'commander'
import { environmentOf, type Surroundings, withCommon } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import { endWithStdin, stopSignal, stopWithStdin } from '../process/stop-signal.ts'
import type { ReplicatorFlags } from './run.ts'

async function serve(
  surroundings: Surroundings,
  flags: ReplicatorFlags & { readonly endWithStdin?: true },
): Promise<void> {
  if (flags.endWithStdin) stopWithStdin()
  const stopped = stopSignal()
  const { runReplicator } = await import('./run.ts')
  await runReplicator(flags, environmentOf(surroundings), stopped, (ready) => {
    const text = `the replicator ${ready.id} is ready (Ctrl-C to stop)`
    surroundings.stdout.write(`${flags.json ? JSON.stringify({ ready: true, ...ready, pid: process.pid }) : text}\n`)
  })
}

export function addReplicatorCommand(program: Command, surroundings: Surroundings): void {
  const command = withCommon(program.command('replicator'))
  command
    .description("run the cluster's replication rules and webhooks; --timeout limits only its wait for the cluster")
    .option('--id <name>', 'unique name in leases; a restart with the same name resumes at once (default: HOST-RANDOM)')
    .option('--http <host:port>', 'serve /livez, /readyz and /metrics at this address')
    .addOption(command.createOption(`--${endWithStdin}`).hideHelp())
    .addHelpText(
      'after',
      examples('holdfast replicator', 'holdfast replicator --meta m1.example:7400 --id r1 --http 0.0.0.0:8470'),
    )
    .action((flags: ReplicatorFlags) => serve(surroundings, flags))
}
