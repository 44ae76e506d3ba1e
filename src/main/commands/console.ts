/** The console's HTTP server. Serves src/console and the built files of the web page. */

import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { checkedSecurity } from '../../config/client-security.ts'
import { inheritPort } from '../supervisor/held-port.ts'
import type { HttpServer } from '../../drivers/http/http-listen.ts'
import { listenWeb, type WebOptions } from '../../drivers/http/http-web.ts'
import type { ClientSecurity } from '../../drivers/tls/types.ts'
import { Console, type ConsoleOptions } from '../../console/console.ts'
import type { PageFile } from '../../console/routes/route.ts'
import type { LoginOptions } from '../../console/login.ts'
import { isLoopbackHost } from '../../model/address.ts'
import type { Remotes } from '../../console/operations/commands.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Store } from '../../sdk/api/types.ts'
import { MemberAddresses } from '../../sdk/meta/member-addresses.ts'
import type { LiveDrillRunner } from '../../drills/types.ts'
import { drillOnLiveServers } from '../drill/live-servers.ts'
import { drillRetryMs, temporaryClusterRunner } from '../drill/runner.ts'
import { loadClientSecurity, openStore } from '../open-store.ts'
import { surviveStdoutFailure } from '../process/standard-streams.ts'
import { originOf } from '../service/admin-port.ts'
import { clientPorts } from '../server/endpoint/console-clients.ts'
import type { OidcSettings } from './console-oidc.ts'

const pageFiles = [
  { path: '/', name: 'index.html', type: 'text/html; charset=utf-8' },
  { path: '/console.js', name: 'console.js', type: 'text/javascript; charset=utf-8' },
  { path: '/console.css', name: 'console.css', type: 'text/css; charset=utf-8' },
]

export interface ConsoleServer {
  readonly url: string
  close(): Promise<void>
}

function readPage(): ReadonlyMap<string, PageFile> {
  const files = new Map<string, PageFile>()
  for (const { path, name, type } of pageFiles) {
    const file = fileURLToPath(new URL(`../../web/${name}`, import.meta.url))
    if (!existsSync(file)) {
      throw new StoreError(
        'IO',
        `the console's page was not built (${file} is missing): run "npm ci && npm run build"`,
        {
          outcome: 'definite',
        },
      )
    }
    files.set(path, { type, body: readFileSync(file) })
  }
  return files
}

export interface ConsoleAddress {
  readonly host: string
  /** The first free port is used. */
  readonly ports: readonly number[]
  /** Allowed host names, besides IP addresses and localhost. */
  readonly names?: readonly string[]
  /** Serves HTTPS. */
  readonly certificate?: WebOptions['certificate']
  readonly contextFor?: WebOptions['contextFor']
  /** Browsers come through a reverse proxy that terminates TLS. */
  readonly hasTlsProxy?: boolean | undefined
  readonly gateway?: ConsoleOptions['gateway']
  /** The data directory of the `holdfast server` that runs the console. */
  readonly serverDir?: string | undefined
  readonly publicUrl?: ConsoleOptions['publicUrl']
  readonly isTrustedProxy?: ConsoleOptions['isTrustedProxy']
}

/** A cluster that uses TLS. It has no access key, because each session brings its own. */
export interface SecureCluster {
  readonly meta: readonly string[]
  /** Undefined: the system's CAs. */
  readonly ca: string | undefined
  /** Has the current content of `ca` and of --gateway-cert, so that a session outlives a rotation. */
  readonly followed?: ClientSecurity | undefined
  readonly oidc?: OidcSettings | undefined
}

const remotes: Remotes = {
  connect: (remote, retryMs) => openStore(remote, { retryMs }),
  s3Env: async () => (await import('../replicator/s3-env.ts')).s3Env(),
}

async function loginTo({ meta, ca, followed, oidc }: SecureCluster): Promise<LoginOptions> {
  const members = new MemberAddresses(meta)
  const shared = { members, ...(followed && { material: followed.material }) }
  return {
    remotes,
    singleSignOn: oidc && {
      provider: new (await import('../../drivers/oidc/login-provider.ts')).OpenIdProvider(oidc),
      role: oidc.role,
      connect: () => openStore({ meta, ca }, shared),
    },
    connect: async (given, relayed) => {
      const { credentials } = checkedSecurity({ credentials: given })
      return openStore({ meta, ca, credentials }, { ...shared, relayed })
    },
  }
}

function liveDrillsOn({ meta, ca, followed }: SecureCluster): LiveDrillRunner {
  return async ({ credentials, browser }, request, watch, signal) => {
    const relay = { relayed: browser, ...(followed && { material: followed.material }) }
    const store = await openStore({ meta, ca, credentials }, { retryMs: drillRetryMs, ...relay })
    try {
      return await drillOnLiveServers(store, { ca, credentials }, { request, watch, signal })
    } finally {
      await store.close()
    }
  }
}

/**
 * Serves the console until `close`: without a login for the `Store` of a cluster without TLS, and with one otherwise.
 * Throws PORT_IN_USE, USAGE, IO.
 */
export async function serveConsole(cluster: Store | SecureCluster, address: ConsoleAddress): Promise<ConsoleServer> {
  surviveStdoutFailure()
  const { host, ports, names = [], certificate, hasTlsProxy = false } = address
  const transport = hasTlsProxy ? 'proxy' : certificate === undefined ? 'http' : 'https'
  const isOpen = 'admin' in cluster
  // A listen address may be abbreviated, as in 127.1.
  const isLoopback = isLoopbackHost(host) || /^127(\.\d+){1,2}$/.test(host)
  if (!isOpen && transport === 'http' && !isLoopback) {
    throw new StoreError(
      'USAGE',
      `the console would take logins in plain text on ${quote(host)}: give --tls-cert and --tls-key, or --tls-proxy if a proxy in front of it terminates TLS`,
    )
  }
  // A CA file that cannot be used fails the start instead of every login.
  if (!isOpen) await loadClientSecurity({ ca: cluster.ca })
  // A host name or a proxy brings other machines to a loopback port.
  const isLocal = isLoopback && names.length === 0 && !hasTlsProxy
  const app = new Console({
    cluster: isOpen ? { store: cluster, readOnly: !isLocal, remotes } : await loginTo(cluster),
    files: readPage(),
    names:
      !isOpen && certificate !== undefined && names.length === 0
        ? 'any'
        : new Set(names.map((name) => name.toLowerCase())),
    transport,
    gateway: address.gateway,
    clients: clientPorts(isOpen ? undefined : cluster.ca, address.serverDir),
    publicUrl: address.publicUrl,
    isTrustedProxy: address.isTrustedProxy,
    // Loopback only: a temporary cluster loads this machine.
    drills: isLoopback ? temporaryClusterRunner : undefined,
    liveDrills: isOpen ? undefined : liveDrillsOn(cluster),
  })
  try {
    const inherited = await inheritPort()
    const server = await listenFirst(ports, (port) =>
      listenWeb(host, port, (request) => app.answer(request), {
        certificate,
        contextFor: address.contextFor,
        inherited,
      }),
    )
    return {
      url: `${originOf(certificate !== undefined, host, server.port)}/`,
      close: async () => {
        await Promise.all([server.close(), app.close()])
      },
    }
  } catch (error) {
    await app.close()
    throw error
  }
}

async function listenFirst(
  ports: readonly number[],
  listen: (port: number) => Promise<HttpServer>,
): Promise<HttpServer> {
  let taken: unknown
  for (const port of ports) {
    try {
      return await listen(port)
    } catch (error) {
      if (!(error instanceof StoreError && error.code === 'PORT_IN_USE')) throw error
      taken = error
    }
  }
  throw taken
}
