/**
 * An HTTP server that also speaks HTTPS on the same port, so that probes keep working when a node gets a certificate.
 * It is for one short request per connection: every connection is closed after a fixed time.
 */

import { createServer, type RequestListener, type Server, type ServerOptions } from 'node:http'
import type { Socket } from 'node:net'
import { createSecureContext, type SecureContext, TLSSocket } from 'node:tls'
import { tlsHandshake } from './plain-requests.ts'

/** Each connection has its own deadline, so Node's periodic check would only wake the process. */
const connectionsCheckingInterval = 3_600_000

/** PEM texts. It must be the same object until the certificate changes. */
export interface ServerCertificate {
  readonly own: { readonly chain: string; readonly key: string } | undefined
}

/** `material` is read for each connection. A connection lasts at most `options.requestTimeout`. */
export function createHttpOrHttps(
  material: () => ServerCertificate,
  options: ServerOptions,
  onRequest: RequestListener,
): Server {
  const contexts = new WeakMap<ServerCertificate, SecureContext>()
  function decrypted(socket: Socket): TLSSocket {
    const current = material()
    const secureContext =
      contexts.get(current) ??
      createSecureContext({ cert: current.own?.chain, key: current.own?.key, minVersion: 'TLSv1.3' })
    contexts.set(current, secureContext)
    return new TLSSocket(socket, { isServer: true, secureContext })
  }

  const server = createServer({ ...options, connectionsCheckingInterval }, onRequest)
  const speakHttp = server.listeners('connection') as ((this: Server, socket: Socket) => void)[]
  const sockets = new Set<Socket>()
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    sockets.add(socket)
    const deadline = setTimeout(() => socket.destroy(), options.requestTimeout)
    socket.on('error', () => socket.destroy())
    socket.once('close', () => {
      clearTimeout(deadline)
      sockets.delete(socket)
    })
    socket.once('readable', () => {
      const first = socket.read() as Buffer | null
      if (first === null) {
        socket.destroy()
        return
      }
      socket.unshift(first)
      const stream = first[0] === tlsHandshake ? decrypted(socket) : socket
      for (const listener of speakHttp) listener.call(server, stream)
    })
  })
  // The HTTP server does not know the connections that have sent nothing yet.
  server.closeAllConnections = () => sockets.forEach((socket) => socket.destroy())
  return server
}
