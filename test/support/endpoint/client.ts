/**
 * An S3 client on a machine of the test's network. It never retries. A socket stays in the namespace where it was made, so
 * a small program on that machine connects, and this process uses the socket.
 */

import { Agent, type ClientRequest, type ClientRequestArgs, type IncomingMessage, request } from 'node:http'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { allowUnreadRecords } from '../../../src/drivers/net/new-tls-socket.ts'
import type { Dial, Dialed } from './dial-program.ts'
import type { Machine, Program } from './network.ts'

type Connected = (error: Error | null, socket: Duplex) => void

export class Dialer {
  readonly #program: Program
  readonly #waiting = new Map<number, (socket: Socket | Error) => void>()
  #ids = 0

  constructor(machine: Machine) {
    const command = [process.execPath, join(import.meta.dirname, 'dial-program.js')]
    this.#program = machine.spawn(command, ['ignore', 'pipe', 'pipe', 'ipc'])
    this.#program.child.on('message', ({ id, error }: Dialed, socket: Socket | undefined) => {
      this.#waiting.get(id)?.(socket ?? new Error(error ?? 'the connection was reset'))
      this.#waiting.delete(id)
    })
  }

  dial(host: string, port: number): Promise<Socket> {
    const id = ++this.#ids
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, (socket) => (socket instanceof Error ? reject(socket) : resolve(socket)))
      this.#program.child.send({ id, host, port } satisfies Dial, (error) => error && reject(error))
    })
  }
}

export interface Request {
  readonly method: string
  /** Sent as it is. */
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
}

export interface Reply {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly bytes: Buffer
}

/** Keeps its connections alive. With `ca`, it speaks TLS. */
export class Client extends Agent {
  readonly #dialer: Dialer
  readonly #url: URL
  readonly #ca: string | undefined

  constructor(dialer: Dialer, endpoint: string, ca?: string) {
    super({ keepAlive: true })
    this.#dialer = dialer
    this.#url = new URL(endpoint)
    this.#ca = ca
  }

  override createConnection(_options: ClientRequestArgs, connected: Connected): undefined {
    const { hostname: host, port } = this.#url
    const ca = this.#ca
    this.#dialer.dial(host, Number(port || 443)).then(
      (socket) => connected(null, ca === undefined ? socket : allowUnreadRecords(connectTls({ socket, host, ca }))),
      (error: Error) => connected(error, undefined as never),
    )
  }

  /** The caller writes the body to `sent`. */
  open({ method, path, headers }: Request): { sent: ClientRequest; answer: Promise<IncomingMessage> } {
    const { host, hostname } = this.#url
    const sent = request({ agent: this, host: hostname, method, path, headers: { host, ...headers } })
    const answer = new Promise<IncomingMessage>((resolve, reject) => sent.on('response', resolve).on('error', reject))
    answer.catch(() => undefined) // the caller may await it later
    return { sent, answer }
  }

  /** Rejects if the connection breaks, or after `timeoutMs`. */
  send(what: Request, timeoutMs = 60_000): Promise<Reply> {
    const { sent, answer } = this.open(what)
    sent.end(what.body === undefined ? undefined : Buffer.from(what.body))
    return new Promise((resolve, reject) => {
      // A request that still waits for its connection reports nothing when it is destroyed.
      const timer = setTimeout(() => {
        reject(new Error(`no answer within ${timeoutMs} ms`))
        sent.destroy()
      }, timeoutMs)
      answer
        .then(replyOf)
        .finally(() => clearTimeout(timer))
        .then(resolve, reject)
    })
  }
}

export async function replyOf(response: IncomingMessage): Promise<Reply> {
  return { status: response.statusCode ?? 0, headers: response.headers, bytes: await buffer(response) }
}
