/**
 * Runs one mutual TLS handshake in memory, with a node's own certificate on both sides. OpenSSL then applies the rules
 * that node:crypto does not expose: key usage, name constraints, path length and weak signatures.
 */

import { duplexPair } from 'node:stream'
import { connect, createServer, type TLSSocket } from 'node:tls'
import type { TlsMaterial } from './types.ts'

function rejection(socket: TLSSocket): string | undefined {
  return socket.authorized ? undefined : String(socket.authorizationError)
}

/** OpenSSL's reason why peers would reject the certificate; undefined if they would accept it. */
export async function handshakeProblem({ ca, own }: TlsMaterial): Promise<string | undefined> {
  const options = { ca, cert: own?.chain, key: own?.key, minVersion: 'TLSv1.3', rejectUnauthorized: false } as const
  const [near, far] = duplexPair()
  try {
    return await new Promise((resolve) => {
      const fail = (error: NodeJS.ErrnoException): void => resolve(error.code ?? error.message)
      const client = connect({ ...options, socket: near, checkServerIdentity: () => undefined }).on('error', fail)
      // In TLS 1.3 the server finishes last.
      createServer({ ...options, requestCert: true }, (server) => {
        server.on('error', fail)
        resolve(rejection(client) ?? rejection(server))
      })
        .on('tlsClientError', fail)
        .emit('connection', far)
    })
  } finally {
    near.destroy()
    far.destroy()
  }
}
