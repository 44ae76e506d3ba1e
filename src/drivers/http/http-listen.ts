/** Shared HTTP server setup. Limits connections and request time, and drops connections that do not speak HTTP. */

import { createServer, type RequestListener, type Server, type ServerOptions } from 'node:http'
import type { AddressInfo, Server as Listener, Socket } from 'node:net'
import { portTaken } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'

const requestMsDefault = 10_000

/** A port that another process has opened, and the connections that were accepted so far. */
export interface InheritedPort {
  readonly listener: Listener
  readonly connections: readonly Socket[]
}

export interface HttpUse {
  /** Used in error messages. */
  readonly purpose: string
  /** What to do when the port is taken. */
  readonly whenTaken: string
  readonly connectionsMax: number
  /** Time in which a request must arrive completely. */
  readonly requestMs?: number
  /** Replaces the host and the port. */
  readonly inherited?: InheritedPort | undefined
  /** True: it opens no port, and its caller gives it the connections. */
  readonly isHanded?: boolean
  /** Creates the server, for a caller that needs TLS or other options. */
  readonly create?: (options: ServerOptions, onRequest: RequestListener) => Server
}

export interface HttpServer {
  readonly port: number
  /** Closes all connections, including event streams. */
  close(): Promise<void>
}

/** Resolves to the port (for 0: any free one). PORT_IN_USE when it is taken, USAGE when it cannot be used. */
export async function bindPort(
  server: Listener,
  host: string,
  port: number,
  { purpose, whenTaken, inherited }: Pick<HttpUse, 'purpose' | 'whenTaken' | 'inherited'>,
): Promise<number> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      const taken = error.code === 'EADDRINUSE'
      const why = taken ? `${portTaken}${whenTaken}` : String(error.code)
      const message = `listen on ${host}:${port} for ${purpose}: ${why}`
      reject(new StoreError(taken ? 'PORT_IN_USE' : 'USAGE', message, { cause: error }))
    })
    if (inherited === undefined) server.listen(port, host, resolve)
    else server.listen(inherited.listener, resolve)
  })
  for (const socket of inherited?.connections ?? []) if (!socket.destroyed) server.emit('connection', socket)
  server.removeAllListeners('error')
  // After listening only accept errors (no file descriptors left) come here; the next connection may work again.
  server.on('error', () => undefined)
  return (server.address() as AddressInfo).port
}

/** Listens on `host`:`port`. Throws as `bindPort` does. */
export async function listenHttp(
  host: string,
  port: number,
  use: HttpUse,
  onRequest: RequestListener,
): Promise<HttpServer> {
  const { connectionsMax, requestMs = requestMsDefault, create = createServer, isHanded } = use
  // Node enforces both timeouts only when it checks its connections, by default every 30 s. Each check wakes the process.
  const connectionsCheckingInterval = Math.ceil(requestMs / 2)
  const server = create(
    { requestTimeout: requestMs, headersTimeout: requestMs, connectionsCheckingInterval },
    onRequest,
  )
  server.maxConnections = connectionsMax
  if (server.listenerCount('clientError') === 0) server.on('clientError', (_error, socket) => socket.destroy())
  // At this event, Node starts to enforce the timeouts.
  if (isHanded) server.emit('listening')
  return {
    port: isHanded ? port : await bindPort(server, host, port, use),
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        server.closeAllConnections()
      }),
  }
}
