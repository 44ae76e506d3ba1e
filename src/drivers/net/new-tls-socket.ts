/** Prepares a new TLS connection for its first HTTP request. */

import type { Socket } from 'node:net'

interface Handle {
  hasPendingRead?: () => boolean
}

/**
 * Node.js 26 fails a request with "socket hang up" if its socket has unread bytes, which on a used connection are a stale
 * answer. On a new one they are TLS records, such as session tickets. This turns off that check for one request.
 */
export function allowUnreadRecords<S extends Socket>(socket: S): S {
  const handle = (socket as { _handle?: Handle | null })._handle
  if (handle?.hasPendingRead === undefined) return socket
  handle.hasPendingRead = () => {
    // The method of the prototype applies again.
    delete handle.hasPendingRead
    return false
  }
  return socket
}
