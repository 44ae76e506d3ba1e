/** Lets a server end its connections for a while without failing a request, as before its address moves. */

import type { Socket } from 'node:net'
import { lastUnanswered } from './http-exchange.ts'

/** Makes a gateway shed its connections. A process that has no handler yet ignores it. */
export const shedSignal = 'SIGURG'

const shedMs = 1000
/** A busy client would send its next request into the closing connection. It gets `Connection: close` instead. */
const quietMs = 1000

export class Shedding {
  readonly #sockets = new Set<Socket>()
  #seen = new WeakMap<Socket, { readonly bytes: number; readonly sinceMs: number }>()
  #ending = new WeakSet<Socket>()
  #untilMs = 0

  get isActive(): boolean {
    return this.#untilMs > 0 && performance.now() < this.#untilMs
  }

  /** True if the connection should end after this answer. */
  ends(socket: Socket): boolean {
    return this.isActive || this.#ending.has(socket)
  }

  endCurrent(): void {
    this.#ending = new WeakSet(this.#sockets)
  }

  /** `socket` carries HTTP, so it is the TLS socket if there is one. */
  add(socket: Socket): void {
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
  }

  /** It ends by itself unless the call is repeated. */
  renew(): void {
    const nowMs = performance.now()
    if (!this.isActive) this.#seen = new WeakMap()
    this.#untilMs = nowMs + shedMs
    for (const socket of this.#sockets) {
      const bytes = socket.bytesRead + socket.bytesWritten
      const seen = this.#seen.get(socket)
      if (seen?.bytes !== bytes || lastUnanswered(socket) !== undefined)
        this.#seen.set(socket, { bytes, sinceMs: nowMs })
      else if (nowMs - seen.sinceMs >= quietMs) socket.destroySoon()
    }
  }
}
