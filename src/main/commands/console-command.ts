/** `holdfast console`: serves the web console until Ctrl-C, even while the cluster is unreachable. */

import type { Command } from 'commander'
import { type CommonOptions, ExitWith, runWithStore, type Surroundings, withCommon } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'

interface ConsoleFlags extends CommonOptions {
  readonly port?: string
  readonly listen: string
  readonly name?: string
}

async function serve(surroundings: Surroundings, flags: ConsoleFlags): Promise<void> {
  const { consolePorts, serveConsole } = await import('./console.ts')
  const { port, listen, name = '' } = flags
  const address = { host: listen, ports: consolePorts(port), names: name.split(',').filter((one) => one !== '') }
  let hasEnded = false
  const serving = runWithStore(surroundings, flags, async (run) => {
    const page = await serveConsole(run.store, address)
    run.result({ url: page.url }, `the console is at ${page.url} (Ctrl-C to stop)`)
    const { signal } = run.limits
    if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
    await page.close()
    hasEnded = true
  })
  await serving.catch((error: unknown) => {
    // A signal is the normal way to stop. Exit with 0, or a supervisor would see a crash.
    if (!(hasEnded && error instanceof ExitWith)) throw error
  })
}

export function addConsoleCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('console'))
    .description('serve the web console until Ctrl-C')
    .option('--port <n>', 'listen port, 0 for any free port (default: the first free port from 7490)')
    .option('--listen <host>', 'listen address; anyone who can reach it can read object names', '127.0.0.1')
    .option('--name <host,...>', 'allowed host names, besides IP addresses and localhost')
    .addHelpText('after', examples('holdfast console', 'holdfast console --meta m1.example:7400 --port 8080'))
    .action((flags: ConsoleFlags) => serve(surroundings, flags))
}
