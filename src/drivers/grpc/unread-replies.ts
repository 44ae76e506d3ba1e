/**
 * Limits the memory of unary replies that clients have not read. A reply can be 1 MiB, and a stalled client can have
 * any number of calls. Above the limit, the connection with the oldest unread reply is closed.
 */

import type { ServerHttp2Stream } from 'node:http2'

export const unreadBytesMax: number = 128 * 1024 * 1024

/** A grpc-js call; what is under it is not in its types. */
interface UnaryCall {
  on(event: 'cancelled', handler: () => void): unknown
  readonly call?: { readonly stream?: ServerHttp2Stream }
}

export class UnreadReplies {
  readonly #bytesMax: number
  /** Oldest first. */
  readonly #waiting = new Map<UnaryCall, number>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Call before responding. grpc-js emits `cancelled` for every finished call, even a successful one. */
  add(call: UnaryCall, bytes: number): void {
    this.#waiting.set(call, bytes)
    this.#bytes += bytes
    call.on('cancelled', () => this.#remove(call))
    for (const oldest of this.#waiting.keys()) {
      if (this.#bytes <= this.#bytesMax) return
      this.#remove(oldest)
      // Deferred: a session that has to send while Node.js is closing one of its streams hangs forever.
      setImmediate(() => oldest.call?.stream?.session?.destroy())
    }
  }

  #remove(call: UnaryCall): void {
    this.#bytes -= this.#waiting.get(call) ?? 0
    this.#waiting.delete(call)
  }
}
