/** One client's byte stream: feeds the parser with backpressure, batches replies, and switches to TLS. */

import type { Duplex } from 'node:stream'
import { createServer } from 'node:tls'
import { Parser, ProtocolError } from './parser.ts'

/** PEM texts. Only clients with a certificate from `ca` are served. */
export interface NbdTls {
  readonly cert: string
  readonly key: string
  readonly ca: string
}

const readAheadBytes = 256 * 1024

export class Link {
  readonly parser: Parser = new Parser()
  /** Resolves when nothing can be sent or received any more. */
  readonly closed: Promise<void>
  /** Counts the packets that arrived. */
  packets = 0
  readonly #raw: Duplex
  #stream: Duplex
  #wake: ((hasMore: boolean) => void) | undefined
  #hasEnded = false
  #isCorked = false

  constructor(stream: Duplex) {
    this.#raw = stream
    this.#stream = stream
    this.closed = new Promise((resolve) => stream.once('close', () => resolve()))
    this.#listen(stream)
  }

  get isClosed(): boolean {
    return this.#stream.destroyed || this.#raw.destroyed
  }

  /** Waits for another packet. False if none will come. */
  more(): Promise<boolean> {
    if (this.#hasEnded) return Promise.resolve(false)
    this.#stream.resume()
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  /** Repeats `parse` until it has a result. Undefined if the input ends first. */
  async read<T>(parse: (parser: Parser) => T | undefined): Promise<T | undefined> {
    for (;;) {
      const result = parse(this.parser)
      if (result !== undefined || !(await this.more())) return result
    }
  }

  /** Replies of one event-loop iteration leave in one system call. `onSent` also runs if sending fails. */
  send(head: Uint8Array, body: Uint8Array | undefined, onSent: () => void): void {
    const stream = this.#stream
    if (!stream.writable) return onSent()
    if (!this.#isCorked) {
      this.#isCorked = true
      stream.cork()
      setImmediate(this.#uncork, stream)
    }
    if (body !== undefined) stream.write(head)
    stream.write(body ?? head, onSent)
  }

  /** Resolves when the bytes have left, so that a client which does not read cannot make replies pile up. */
  sendAndWait(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve) => this.send(bytes, undefined, resolve))
  }

  /** Sends `ack` in plain text, and resolves after a TLS handshake with a verified client. Rejects with a ProtocolError. */
  async startTls(ack: Uint8Array, tls: NbdTls): Promise<void> {
    const raw = this.#raw
    raw.pause().off('data', this.#onData)
    // Anyone on the path could have added these bytes. They must not count as sent by the verified client.
    if (this.parser.buffered > 0) throw new ProtocolError('plain text follows the request for TLS')
    await this.sendAndWait(ack)
    if (this.#hasEnded || this.isClosed) throw new ProtocolError('the client left before the TLS handshake')
    // Only a tls.Server verifies client certificates. This one never listens.
    const server = createServer({ ...tls, requestCert: true, rejectUnauthorized: true, minVersion: 'TLSv1.2' })
    this.#stream = await new Promise<Duplex>((resolve, reject) => {
      const fail = (why: string): void => reject(new ProtocolError(`the TLS handshake failed: ${why}`))
      server.once('secureConnection', resolve)
      server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) =>
        fail(String(socket.authorizationError ?? error.code)),
      )
      // The TLS socket closes after the raw one, and has the better reason.
      raw.once('close', () => setTimeout(fail, 10, 'the connection was closed'))
      server.emit('connection', raw)
    })
    this.#listen(this.#stream)
  }

  /** Closes the connection after what was sent so far, or after `lingerMs` if the client does not read it. */
  end(lingerMs: number): void {
    if (this.isClosed) return this.destroy()
    if (this.#stream.writableEnded) return
    const timer = setTimeout(() => this.destroy(), lingerMs)
    this.#raw.once('close', () => clearTimeout(timer))
    this.#stream.end(() => this.destroy())
  }

  destroy(): void {
    this.#stream.destroy()
    this.#raw.destroy()
  }

  #listen(stream: Duplex): void {
    stream.on('data', this.#onData).on('end', this.#onEnd).on('close', this.#onEnd)
    stream.on('error', () => this.destroy())
  }

  readonly #onData = (packet: Buffer): void => {
    this.packets++
    this.parser.push(packet)
    if (this.parser.buffered >= readAheadBytes) this.#stream.pause()
    this.#notify(true)
  }

  readonly #onEnd = (): void => {
    this.#hasEnded = true
    this.#notify(false)
  }

  readonly #uncork = (stream: Duplex): void => {
    this.#isCorked = false
    stream.uncork()
  }

  #notify(hasMore: boolean): void {
    const wake = this.#wake
    this.#wake = undefined
    wake?.(hasMore)
  }
}
