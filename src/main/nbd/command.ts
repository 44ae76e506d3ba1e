/** `holdfast nbd`: exports the cluster's volumes over NBD until SIGTERM or Ctrl-C. */

import type { Command } from 'commander'
import { environmentOf, type Surroundings, withCommon } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import { endWithStdin, stopSignal, stopWithStdin } from '../process/stop-signal.ts'
import type { NbdFlags } from './run.ts'

async function serve(surroundings: Surroundings, flags: NbdFlags & { readonly endWithStdin?: true }): Promise<void> {
  if (flags.endWithStdin) stopWithStdin()
  const stopped = stopSignal()
  const { runNbd } = await import('./run.ts')
  await runNbd(flags, environmentOf(surroundings), stopped, (uri) => {
    const text = `the NBD gateway is ready at ${uri} (Ctrl-C to stop)`
    surroundings.stdout.write(`${flags.json ? JSON.stringify({ ready: true, uri, pid: process.pid }) : text}\n`)
  })
}

export function addNbdCommand(program: Command, surroundings: Surroundings): void {
  const command = withCommon(program.command('nbd'))
  command
    .description('export volumes by name over NBD; --timeout limits only its wait for the cluster')
    .option('--listen <host:port>', 'listen address; port 0 is any free port (default: 127.0.0.1:10809)')
    .option('--socket <path>', 'listen on this Unix socket instead; only its owner can connect')
    .option(
      '--take-over [volumes]',
      'attach these volumes (comma-separated; default: all) once, even if another client has them or crashed with them',
    )
    .option('--write-through', 'answer a write only when it is durable')
    .option('--read-only', 'refuse all writes')
    .option('--tls-cert <file>', 'require TLS with this certificate, which is reloaded when the file changes')
    .option('--tls-key <file>', 'private key of --tls-cert')
    .option('--tls-client-ca <file>', 'serve only clients with a certificate from this CA; required with --tls-cert')
    .option('--allow-plain-text', 'listen beyond loopback without TLS; anyone who can connect can use every volume')
    .addOption(command.createOption(`--${endWithStdin}`).hideHelp())
    .addHelpText(
      'after',
      examples(
        'holdfast nbd',
        'holdfast nbd --socket /run/holdfast/nbd.sock',
        'holdfast nbd --take-over vm1',
        'holdfast nbd --listen 0.0.0.0:10809 --tls-cert nbd.crt --tls-key nbd.key --tls-client-ca clients.crt',
      ),
    )
    .action((flags: NbdFlags) => serve(surroundings, flags))
}
