/** Runs `holdfast console`. It serves, and is ready, even while the cluster is unreachable. */

import { setTimeout as delay } from 'node:timers/promises'
import { usesTls } from '../../config/client-security.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { StoreError } from '../../model/errors.ts'
import { createClient } from '../../sdk/client.ts'
import { otherClusterWarning } from '../process/other-cluster.ts'
import { camelCase, type Start } from '../service/command.ts'
import { runService } from '../service/run.ts'
import { type ServiceFlags, serviceSettings, withFallback } from '../service/settings.ts'
import { serveConsole } from './console.ts'
import { oidcSettings } from './console-oidc.ts'
import { consolePorts } from './console-ports.ts'
import { findGateway } from './share-command.ts'
import { followProxies, followPublic } from '../server/endpoint/follow.ts'
import { linkEndpoint } from '../server/endpoint/console-links.ts'
import { s3EndpointVariable } from '../../config/environment.ts'

export interface ConsoleFlags extends ServiceFlags {
  readonly port?: string
  readonly listen: string
  readonly name?: readonly string[]
  readonly tlsProxy?: boolean
  readonly gatewayCert?: string
  readonly gatewayCertKey?: string
  readonly s3Endpoint?: string
  readonly serverDir?: string
}

export interface ConsoleAddresses {
  readonly url: string
  /** The URL under which /livez, /readyz and /metrics are. */
  readonly admin: string | undefined
}

/** Resolves after the stop signal or --timeout. Throws PORT_IN_USE, USAGE or IO. */
export async function runConsole(
  flags: ConsoleFlags,
  { environment, stopped, warn }: Start,
  onReady: (addresses: ConsoleAddresses) => void,
): Promise<void> {
  const { listen: host, dir } = flags
  const ports = consolePorts(flags.port)
  const found = serviceSettings(flags, environment, host, warn)
  const { meta, ca } = found.connection
  const oidc = oidcSettings((name) => Reflect.get(flags, camelCase(name)), ca !== undefined)
  const warning = flags.meta === undefined ? otherClusterWarning(meta, dir) : undefined
  if (warning !== undefined) process.stderr.write(`holdfast: ${warning}\n`)
  // Each visitor brings a key, so a key or certificate that other commands would use is left out.
  const { gatewayCert: cert, gatewayCertKey: key } = flags
  const certificate = cert && key && ca ? { cert, key } : undefined
  if ((cert ?? key) !== undefined && certificate === undefined) {
    throw new StoreError('USAGE', 'give --gateway-cert, --gateway-cert-key and --ca together')
  }
  const settings = withFallback({ ...found, connection: { meta, ca, certificate } }, flags.serverDir)
  const published = followPublic(flags.serverDir)
  const endpointFor = (browserHost: string): string | undefined =>
    flags.serverDir === undefined || flags.s3Endpoint === undefined || environment[s3EndpointVariable]
      ? flags.s3Endpoint
      : linkEndpoint({ endpoint: flags.s3Endpoint, consolePort: ports[0] }, published(), browserHost)
  await runService('console', settings, stopped, async (running) => {
    const { env, certificate, admin, cleanups, signal } = running
    const { waitMs } = settings
    // The page reports a cluster that does not answer.
    const log = createJsonLog({ level: 'error', fields: { by: 'console' } })
    const store = usesTls(found.connection)
      ? undefined
      : createClient({ ...env, log }, { meta, retryMs: waitMs, reports: 'downloads' })
    cleanups.add(() => store?.close())
    const page = await serveConsole(store ?? { meta, ca, oidc, followed: running.clientSecurity }, {
      host,
      ports,
      names: (flags.name ?? []).filter((name) => name !== ''),
      certificate: certificate?.current,
      contextFor: running.contextFor,
      hasTlsProxy: flags.tlsProxy,
      gateway: (browserHost = '') => findGateway(meta, { dir, endpoint: endpointFor(browserHost) }, environment),
      serverDir: flags.serverDir,
      publicUrl: () => published()?.consoleUrl,
      isTrustedProxy: followProxies(published),
    })
    cleanups.add(() => page.close())
    running.readyWhen(() => true)
    onReady({ url: page.url, admin })
    await (waitMs === undefined ? stopped : delay(waitMs, undefined, { signal }).catch(() => undefined))
  })
}
