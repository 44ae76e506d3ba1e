/**
 * The S3 port of a gateway with workers. It hands each connection, unread, to the next worker that is free.
 * The port stays open while workers come and go.
 *
 * Invariant: this process keeps a connection until a worker has confirmed it, so a worker's death loses none that waits.
 */

import { createServer, type Socket } from 'node:net'
import { bindPort } from '../../drivers/http/http-listen.ts'
import { s3PortUse } from './serving.ts'

export interface Receiver {
  /** Resolves to false if it has not taken the connection. Never rejects. */
  take(socket: Socket): Promise<boolean>
}

export interface Receivers {
  /** Those that take connections now. */
  current(): readonly Receiver[]
  /** Gets a connection while there is none. False lets the connection wait for one. */
  fallback(socket: Socket): boolean
}

interface Waiting {
  readonly socket: Socket
  /** The receivers that have refused it. */
  refusals: number
}

const waitingMax = 4096

export class SharedPort {
  readonly #server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) => this.#arrive(socket))
  readonly #receivers: Receivers
  readonly #waiting: Waiting[] = []
  /** Each gets one connection at a time, so a worker that hangs delays only one. */
  readonly #occupied = new Set<Receiver>()
  #turn = 0

  constructor(receivers: Receivers) {
    this.#receivers = receivers
  }

  /** Resolves to the port. Throws PORT_IN_USE or USAGE. */
  listen(host: string, port: number): Promise<number> {
    return bindPort(this.#server, host, port, s3PortUse)
  }

  #arrive(socket: Socket): void {
    socket.on('error', () => undefined)
    if (this.#waiting.length >= waitingMax) return void socket.destroy()
    this.#waiting.push({ socket, refusals: 0 })
    this.dispatch()
  }

  /** Call it when the receivers have changed. */
  dispatch(): void {
    for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
      const all = this.#receivers.current()
      if (all.length === 0) {
        if (!this.#receivers.fallback(first.socket)) return
      } else {
        const receiver = this.#nextFree(all)
        if (receiver === undefined) return
        this.#hand(first, receiver).catch(() => undefined)
      }
      this.#waiting.shift()
    }
  }

  #nextFree(all: readonly Receiver[]): Receiver | undefined {
    for (let left = all.length; left > 0; left--) {
      this.#turn = (this.#turn + 1) % all.length
      const receiver = all[this.#turn]
      if (receiver !== undefined && !this.#occupied.has(receiver)) return receiver
    }
    return undefined
  }

  async #hand(waiting: Waiting, receiver: Receiver): Promise<void> {
    this.#occupied.add(receiver)
    const isTaken = await receiver.take(waiting.socket)
    this.#occupied.delete(receiver)
    const all = this.#receivers.current()
    // Only a worker that still runs has refused it, because it is full.
    if (!isTaken && all.includes(receiver)) waiting.refusals++
    if (isTaken || !this.#server.listening || waiting.refusals >= Math.max(1, all.length)) waiting.socket.destroy()
    else this.#waiting.unshift(waiting)
    this.dispatch()
  }

  close(): void {
    this.#server.close()
    for (const { socket } of this.#waiting.splice(0)) socket.destroy()
  }
}
