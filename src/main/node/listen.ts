/** Binds a node's gRPC and HTTP ports, and shuts the node down cleanly. */

import { withTimeout } from '../../base/async/timeout.ts'
import { addressOf, adminPortOffset, isLoopbackHost, isLoopbackIp, parseListenAddress } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { createGrpcServer, type GrpcServer } from '../../drivers/grpc/server.ts'
import { listenAdmin } from '../../drivers/http/http-admin.ts'
import type { HttpServer } from '../../drivers/http/http-listen.ts'
import { inProcess, lane, socketDirectory } from '../compose.ts'
import type { SecuredEnv } from './node-env.ts'

/** Attempts to find a free pair for port 0. */
const pairTries = 50

export interface NodePorts {
  /** Bound gRPC port. */
  readonly port: number
  /** `host:port` that was bound. */
  readonly address: string
  readonly server: GrpcServer
  readonly admin: HttpServer
}

interface PageSources {
  /** True for a reason of /readyz that anyone may see. */
  readonly isPublicReason?: (reason: string) => boolean
  /** The cluster id for /readyz. */
  readonly cluster?: () => string | undefined
  /** Reads what /metrics needs from the disk. */
  readonly beforeScrape?: () => Promise<void>
}

async function bindPair(
  host: string,
  port: number,
  env: SecuredEnv,
  bind: (server: GrpcServer) => void,
  notReady: () => string | undefined,
  { cluster = () => undefined, beforeScrape, isPublicReason = () => false }: PageSources,
): Promise<NodePorts> {
  const adminPort = port === 0 ? 0 : port + adminPortOffset
  const { server: security, metricsToken, adminHost = host } = env.transport ?? {}
  const admin = await listenAdmin(adminHost, adminPort, {
    notReady,
    isPublicReason,
    metrics: () => beforeScrape?.().then(() => env.metrics.render()) ?? env.metrics.render(),
    cluster,
    security: security && { server: security, metricsToken, audit: env.security?.audit },
  })
  const directory = socketDirectory()
  const onUnavailable = ({ message: reason }: Error): void =>
    env.log.info('no Unix socket, local lanes use TLS', { reason })
  const server = createGrpcServer({
    ...(security && { security }),
    onRefused: (from, { code }) =>
      env.security?.audit.record({ who: 'unknown', call: 'connect', from, result: code }, true),
    log: env.log,
    metrics: env.metrics,
    ready: () => notReady() === undefined,
    httpPort: admin.port,
    lane,
    unixSocket: directory === undefined ? undefined : { directory, onUnavailable },
    inProcess: env.sharesProcess === true ? inProcess : undefined,
  })
  try {
    bind(server)
    const wanted = admin.port - adminPortOffset
    const bound = await server.listen(addressOf(host, wanted))
    server.setServing(true)
    return { port: bound, address: addressOf(host, bound), server, admin }
  } catch (error) {
    await admin.close()
    await server.close(0)
    throw error
  }
}

/**
 * Binds gRPC on `listen` and HTTP on its port + 1000: both or neither. Port 0 finds a free pair. `bind` registers the
 * services before gRPC accepts calls. `notReady` returns why the node should get no traffic, or undefined; it drives
 * /readyz and grpc.health.v1.
 */
export async function listenNode(
  listen: string,
  env: SecuredEnv,
  bind: (server: GrpcServer) => void,
  notReady: () => string | undefined,
  sources: PageSources = {},
): Promise<NodePorts> {
  const { host, port } = parseListenAddress(listen)
  if (port + adminPortOffset > 65_535) {
    throw new StoreError(
      'USAGE',
      `listen on ${listen}: HTTP is served on port + ${adminPortOffset}, so use a port up to 64535`,
    )
  }
  if (env.transport?.server === undefined && !isLoopbackIp(host) && !isLoopbackHost(host.toLowerCase())) {
    const advice = 'anyone who reaches the port can read and delete everything; see docs/SECURITY.md'
    env.log.warn('the node listens beyond loopback without security', { listen, advice })
  }
  if (port !== 0) return bindPair(host, port, env, bind, notReady, sources)
  for (let attempt = 1; ; attempt++) {
    try {
      return await bindPair(host, 0, env, bind, notReady, sources)
    } catch (error) {
      const taken = error instanceof StoreError && error.code === 'PORT_IN_USE'
      if (!taken || attempt === pairTries) throw error
    }
  }
}

/** Timeout of a clean shutdown. Acknowledged writes are durable either way. */
const stopMs = 8_000
/** Grace period for calls in progress when the ports close. */
const serverGraceMs = 1_000

/** Stops a node and then closes its ports and connections, within ten seconds whatever happens. */
export async function stopNode(env: SecuredEnv, ports: NodePorts, stop: () => Promise<void>): Promise<void> {
  const stopAll = async (): Promise<void> => {
    const stopping = stop()
    // A hung disk must not keep the ports, because a shared process may start this node again.
    await withTimeout(env.clock, stopMs - serverGraceMs, stopping, () => undefined)
    await ports.server.close(serverGraceMs)
    await ports.admin.close()
    await env.net.close()
    await stopping
  }
  const stopped = stopAll()
    .catch((error: unknown) => {
      env.log.warn('the stop was not clean', { reason: asStoreError(error, 'stop').message })
    })
    .then(() => env.transport?.close())
  await new Promise<void>((resolve) => {
    const timer = env.clock.after(stopMs, resolve)
    const finish = (): void => {
      timer.cancel()
      resolve()
    }
    stopped.then(finish, finish)
  })
}
