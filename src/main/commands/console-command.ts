/**
 * `holdfast console`: the page that shows a cluster, served from this machine until Ctrl-C.
 *
 * The cluster need not answer: the page says so, and goes on when it does.
 */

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
    run.result({ url: page.url }, `the console is at ${page.url} (Ctrl-C ends it)`)
    const { signal } = run.limits
    if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
    await page.close()
    hasEnded = true
  })
  await serving.catch((error: unknown) => {
    // It runs until somebody ends it: exit code 0, or whoever supervises it takes it for a crash.
    if (!(hasEnded && error instanceof ExitWith)) throw error
  })
}

/** Adds `console`. */
export function addConsoleCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('console'))
    .description('serve a page that shows the cluster in a browser, live, until Ctrl-C')
    .option('--port <n>', 'port to serve it on, 0 for any free one (default: the first free one from 7490 on)')
    .option('--listen <host>', 'address to serve it on; whoever reaches it can read names of objects', '127.0.0.1')
    .option('--name <host,...>', 'names that browsers may use for it beside addresses and localhost')
    .addHelpText('after', examples('holdfast console', 'holdfast console --meta m1.example:7400 --port 8080'))
    .action((flags: ConsoleFlags) => serve(surroundings, flags))
}
