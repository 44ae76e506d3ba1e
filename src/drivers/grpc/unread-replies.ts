/**
 * Replies of unary calls that their callers have not taken yet, bounded over all calls of a server.
 *
 * Each call has one, of up to a megabyte, and a client that reads nothing may have any number of calls on many connections. Beyond the
 * bound the connection is cut off whose reply has waited longest: who reads has it within moments.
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
  /** The longest waiting first. */
  readonly #waiting = new Map<UnaryCall, number>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** The call is about to be answered. grpc-js says `cancelled` of every call that is over, also when all was taken. */
  add(call: UnaryCall, bytes: number): void {
    this.#waiting.set(call, bytes)
    this.#bytes += bytes
    call.on('cancelled', () => this.#remove(call))
    for (const oldest of this.#waiting.keys()) {
      if (this.#bytes <= this.#bytesMax) return
      this.#remove(oldest)
      // In a turn of its own: a session that has to send while Node.js closes one of its streams sends nothing for ever.
      setImmediate(() => oldest.call?.stream?.session?.destroy())
    }
  }

  #remove(call: UnaryCall): void {
    this.#bytes -= this.#waiting.get(call) ?? 0
    this.#waiting.delete(call)
  }
}
