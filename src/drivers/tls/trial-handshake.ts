/**
 * Runs one mutual TLS handshake in memory. OpenSSL then applies the rules that node:crypto does not expose:
 * key usage, name constraints, path length and weak signatures.
 */

import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls'
import type { TlsMaterial } from './types.ts'

// An old Node.js would reject an import of this name before the SDK can say which version it needs.
const { duplexPair } = process.getBuiltinModule('node:stream')

function rejection(socket: TLSSocket): string | undefined {
  return socket.authorized ? undefined : String(socket.authorizationError)
}

function optionsOf({ ca, own }: TlsMaterial): SecureContextOptions & { readonly rejectUnauthorized: false } {
  return { ca, cert: own?.chain, key: own?.key, minVersion: 'TLSv1.3', rejectUnauthorized: false }
}

/** Resolves to what `judge` makes of the two sockets. An untrusted certificate does not fail the handshake itself. */
export async function handshakeInMemory<T>(
  ofClient: TlsMaterial,
  ofServer: TlsMaterial,
  judge: (client: TLSSocket, server: TLSSocket) => T,
): Promise<T> {
  const [near, far] = duplexPair()
  try {
    const client = connect({ ...optionsOf(ofClient), socket: near, checkServerIdentity: () => undefined })
    // In TLS 1.3 the server finishes last.
    const server = await new Promise<TLSSocket>((resolve, reject) => {
      client.on('error', reject)
      // As on a node's port, a server never trusts the system's CAs.
      const options = { ...optionsOf(ofServer), ca: ofServer.ca ?? [], requestCert: true }
      createServer(options, (socket) => resolve(socket.on('error', reject)))
        .on('tlsClientError', reject)
        .emit('connection', far)
    })
    return judge(client, server)
  } finally {
    near.destroy()
    far.destroy()
  }
}

/** OpenSSL's reason why peers would reject a node's own certificate; undefined if they would accept it. */
export function handshakeProblem(material: TlsMaterial): Promise<string | undefined> {
  return handshakeInMemory(material, material, (client, server) => rejection(client) ?? rejection(server)).catch(
    (error: NodeJS.ErrnoException) => error.code ?? error.message,
  )
}
