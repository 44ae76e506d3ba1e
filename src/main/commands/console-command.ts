/** `holdfast console`: serves the web console until Ctrl-C, even while the cluster is unreachable. */

import type { Command } from 'commander'
import {
  type CommonOptions,
  environmentOf,
  ExitWith,
  runWithStore,
  type Surroundings,
  warn,
  withCommon,
} from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import { securityOfFlags, usesTls } from '../../config/client-security.ts'
import type { WatchedCertificate } from '../../drivers/tls/web-certificate.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Connection } from '../find-cluster.ts'
import { findGateway } from './share-command.ts'

/** The console of a cluster whose first node is at 7400 is at 7490. */
const portOffset = 90
const portsTried = 10

/** Ports to try: the requested one, none for `off`, or a range from `first` + 90. Throws USAGE. */
export function consolePorts(asked: string | undefined, first = 7400): readonly number[] {
  if (asked === 'off') return []
  if (asked === undefined) return Array.from({ length: portsTried }, (_, at) => (first + portOffset + at) % 65_536)
  const port = /^\d{1,5}$/.test(asked) ? Number(asked) : Number.NaN
  if (port <= 65_535) return [port]
  throw new StoreError('USAGE', `port ${quote(asked)} of the console is out of bounds: use 0 (any free one) to 65535`)
}

interface ConsoleFlags extends CommonOptions {
  readonly port?: string
  readonly listen: string
  readonly name?: string
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsProxy?: boolean
  readonly s3Endpoint?: string
}

async function connectionOf(surroundings: Surroundings, flags: ConsoleFlags): Promise<Connection> {
  const { findConnection } = await import('../find-cluster.ts')
  const { meta, dir, profile } = flags
  return findConnection({ meta, dir, profile, ...securityOfFlags(flags) }, environmentOf(surroundings))
}

async function watchCertificate(
  surroundings: Surroundings,
  { tlsCert: cert, tlsKey: key }: ConsoleFlags,
): Promise<WatchedCertificate | undefined> {
  if (cert === undefined && key === undefined) return undefined
  if (!cert || !key) throw new StoreError('USAGE', 'HTTPS needs both --tls-cert and --tls-key')
  const { watchWebCertificate } = await import('../../drivers/tls/web-certificate.ts')
  return watchWebCertificate({ cert, key }, (message) => warn(surroundings, message))
}

async function serve(surroundings: Surroundings, flags: ConsoleFlags): Promise<void> {
  const { serveConsole } = await import('./console.ts')
  const { port, listen, name = '' } = flags
  const address = { host: listen, ports: consolePorts(port), names: name.split(',').filter((one) => one !== '') }
  const certificate = await watchCertificate(surroundings, flags)
  let hasEnded = false
  const serving = runWithStore(surroundings, flags, async (run) => {
    const found = await connectionOf(surroundings, flags)
    // A key or certificate that other commands would use is left out.
    const cluster = usesTls(found) ? { meta: found.meta, ca: found.ca } : run.store
    const page = await serveConsole(cluster, {
      ...address,
      certificate: certificate?.current,
      hasTlsProxy: flags.tlsProxy,
      gateway: () =>
        findGateway(found.meta, { dir: flags.dir, endpoint: flags.s3Endpoint }, environmentOf(surroundings)),
    })
    run.result({ url: page.url }, `the console is at ${page.url} (Ctrl-C to stop)`)
    const { signal } = run.limits
    if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
    await page.close()
    hasEnded = true
  })
  await serving
    .finally(() => certificate?.close())
    .catch((error: unknown) => {
      // A signal is the normal way to stop. Exit with 0, or a supervisor would see a crash.
      if (!(hasEnded && error instanceof ExitWith)) throw error
    })
}

export function addConsoleCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('console'))
    .description('serve the web console until Ctrl-C')
    .option('--port <n>', 'listen port, 0 for any free port (default: the first free port from 7490)')
    .option(
      '--listen <host>',
      'listen address; on a cluster without TLS, anyone who can reach it can read object names',
      '127.0.0.1',
    )
    .option('--name <host,...>', 'allowed host names, besides IP addresses and localhost')
    .option('--tls-cert <file>', 'serve HTTPS with this certificate, which is reloaded when the file changes')
    .option('--tls-key <file>', 'private key of --tls-cert')
    .option('--tls-proxy', 'a reverse proxy in front of the console terminates TLS')
    .option(
      '--s3-endpoint <url>',
      'S3 gateway for share links (default: HOLDFAST_S3_ENDPOINT, then cluster.json under --dir)',
    )
    .addHelpText(
      'after',
      examples(
        'holdfast console',
        'holdfast console --meta m1.example:7400 --port 8080',
        'holdfast console --ca ca.crt --listen 0.0.0.0 --name console.example --tls-cert web.crt --tls-key web.key',
      ),
    )
    .action((flags: ConsoleFlags) => serve(surroundings, flags))
}
