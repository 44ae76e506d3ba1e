/**
 * Listens for a child that is started only by its first connection, so that an unused console takes no memory.
 * The child then gets the listener and the connections that have waited. The port stays open throughout.
 */

import type { ChildProcess } from 'node:child_process'
import { createServer, type Server, type Socket } from 'node:net'
import type { InheritedPort } from '../../drivers/http/http-listen.ts'
import { endWithStdin } from '../process/stop-signal.ts'

const waitingMax = 64

export class HeldPort {
  readonly #server: Server
  readonly #waiting: Socket[] = []
  #isWanted = false

  /** `start` is called once. If the port cannot be had, that is at once, and the child reports why. */
  constructor(host: string, port: number, start: () => void) {
    const want = (): void => {
      if (this.#isWanted) return
      this.#isWanted = true
      start()
    }
    this.#server = createServer({ pauseOnConnect: true }, (socket) => {
      this.#waiting.push(socket.on('error', () => undefined))
      want()
    })
    this.#server.maxConnections = waitingMax
    this.#server.on('error', want).listen(port, host)
  }

  get isHeld(): boolean {
    return this.#server.listening
  }

  /** `child` has an IPC channel. If it dies before it asks, the next one gets the port. */
  offerTo(child: ChildProcess): void {
    const ignore = (): void => undefined
    child.once('exit', () => this.#dropWaiting())
    child.once('message', () => {
      child.send('listener', this.#server, (error) => {
        if (error !== null) return
        this.#server.close()
        for (const socket of this.#waiting.splice(0)) child.send('connection', socket, ignore)
        child.send('end', ignore)
      })
    })
  }

  close(): void {
    this.#isWanted = true
    this.#server.close()
    this.#dropWaiting()
  }

  #dropWaiting(): void {
    for (const socket of this.#waiting.splice(0)) socket.destroy()
  }
}

/** The child's side. Undefined unless a supervisor holds its port. The caller must listen without delay. */
export function inheritPort(): Promise<InheritedPort | undefined> {
  if (process.send === undefined || !process.argv.includes(`--${endWithStdin}`)) return Promise.resolve(undefined)
  return new Promise((resolve) => {
    const connections: Socket[] = []
    const keep = (socket: Socket): void => void connections.push(socket.on('error', () => undefined))
    let listener: Server | undefined
    const take = (kind: unknown, handle: unknown): void => {
      if (kind === 'listener') listener = (handle as Server).on('connection', keep)
      else if (kind === 'connection' && handle !== undefined) keep(handle as Socket)
      if (kind !== 'end') return
      process.off('message', take)
      resolve(listener && { listener, connections })
    }
    process.on('message', take)
    process.send?.('port')
  })
}
