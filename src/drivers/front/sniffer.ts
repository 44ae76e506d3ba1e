/** Tells the protocols of a node's port apart by the first bytes of a connection. */

import type { Socket } from 'node:net'
import { type Hello, readHello, startsLane } from '../lane/frames.ts'
import { readBuffered } from '../net/read-buffered.ts'

export type Protocol = { readonly name: 'tls' | 'http1' | 'http2' | 'invalid' } | ({ readonly name: 'lane' } & Hello)

const tlsHandshakeRecord = 0x16

/** Undefined if more bytes are needed, which is never the case beyond the longest lane hello. */
export function protocolOf(bytes: Buffer): Protocol | undefined {
  if (bytes.length === 0) return undefined
  if (bytes[0] === tlsHandshakeRecord) return { name: 'tls' }
  if (bytes[0] === 0) {
    if (!startsLane(bytes)) return { name: 'invalid' }
    const hello = readHello(bytes)
    return hello && { name: 'lane', ...hello }
  }
  const isHttp1 = /^(?:GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS|CONNECT|TRACE) /.test(bytes.toString('latin1', 0, 8))
  // HTTP/2 rejects whatever else this is.
  return { name: isHttp1 ? 'http1' : 'http2' }
}

/** Reads from `socket` until its protocol is known. `found` gets all bytes that were read. */
export function sniff(socket: Socket, found: (protocol: Protocol, bytes: Buffer) => void): void {
  let seen: Buffer = Buffer.alloc(0)
  const read = (): void => {
    const more = readBuffered(socket)
    if (more === null) return // its end, or nothing yet
    seen = Buffer.concat([seen, more])
    const protocol = protocolOf(seen)
    if (protocol === undefined) return
    socket.off('readable', read)
    found(protocol, seen)
  }
  socket.on('readable', read)
}
