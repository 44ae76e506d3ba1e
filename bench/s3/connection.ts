/**
 * One keep-alive connection for puts, gets and deletes. It shares the cores with the servers, so it writes HTTP itself and reads
 * into a shared buffer. It checks the status and length of every answer, and every byte of every get.
 * After an answer with `Connection: close`, it connects again, as S3 clients do.
 */

import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { hasAt, partOf, type Payload, piecesOf } from './payload.ts'
import type { Signer } from './signer.ts'

const readBuffer = Buffer.allocUnsafe(1 << 20)
const silenceMs = 120_000
const nothing: Payload = { start: 0, bytes: 0 }

interface Exchange {
  readonly what: string
  /** The body that the answer must have. */
  readonly expected: Payload
  readonly resolve: (head: string) => void
  readonly reject: (error: Error) => void
  head: string
  /** Bytes of the body so far. Undefined until the head is complete. */
  received: number | undefined
}

export class Connection {
  /** Signs the next request. */
  signer: Signer
  readonly #endpoint: string
  readonly #ca: string | undefined
  #socket: Socket
  #exchange: Exchange | undefined
  #failure: Error | undefined
  #stallsInBody = false

  constructor(signer: Signer, endpoint: string, ca?: string) {
    this.signer = signer
    this.#endpoint = endpoint
    this.#ca = ca
    this.#socket = this.#connect()
  }

  #connect(): Socket {
    const ca = this.#ca
    const [host, port] = this.#endpoint.split(':') as [string, string]
    const onread = { buffer: readBuffer, callback: (bytes: number) => this.#read(readBuffer.subarray(0, bytes)) }
    const options = { host, port: Number(port), timeout: silenceMs, onread }
    const socket = (ca === undefined ? connect(options) : connectTls({ ...options, ca })).setNoDelay()
    const fail = (reason: string): void => void (socket === this.#socket && this.#fail(reason))
    socket.on('error', (error) => fail(error.message))
    socket.on('timeout', () => fail(`the server was silent for ${silenceMs / 1000} s`))
    return socket.on('close', () => fail('the connection was closed'))
  }

  /** Whether the body of an answer has begun to arrive and is not complete. */
  get isInBody(): boolean {
    return (this.#exchange?.received ?? 0) > 0
  }

  /** Resolves with the head of the answer. Only the first `sent` bytes go out: `send` continues the body. */
  put(target: string, payload: Payload, sent: number = payload.bytes): Promise<string> {
    this.#socket.cork()
    const answer = this.#request('PUT', target, `content-length: ${payload.bytes}\r\n`, nothing)
    this.send({ start: payload.start, bytes: sent })
    this.#socket.uncork()
    return answer
  }

  /** The socket queues only references to the payload, so even a large one needs no backpressure. */
  send(payload: Payload): void {
    for (const piece of piecesOf(payload)) this.#socket.write(piece)
  }

  /** With `stalls`, the connection stops reading after the first bytes of the body. */
  get(target: string, expected: Payload, stalls = false): Promise<string> {
    this.#stallsInBody = stalls
    return this.#request('GET', target, '', expected)
  }

  /** Gets `bytes` from `offset` of the object whose content is `whole`. */
  getRange(target: string, whole: Payload, offset: number, bytes: number): Promise<string> {
    return this.#request(
      'GET',
      target,
      `range: bytes=${offset}-${offset + bytes - 1}\r\n`,
      partOf(whole, offset, bytes),
    )
  }

  delete(target: string): Promise<string> {
    return this.#request('DELETE', target, '', nothing)
  }

  close(): void {
    this.#fail('the client closed the connection')
  }

  #request(method: string, target: string, moreHeaders: string, expected: Payload): Promise<string> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    let head = `${method} ${target} HTTP/1.1\r\n${moreHeaders}`
    const headers = this.signer.headers(method, this.#endpoint, target)
    for (const name in headers) head += `${name}: ${headers[name]}\r\n`
    this.#socket.write(`${head}\r\n`, 'latin1')
    return new Promise((resolve, reject) => {
      this.#exchange = { what: `${method} ${target}`, expected, resolve, reject, head: '', received: undefined }
    })
  }

  /** Returns whether to go on reading. */
  #read(piece: Buffer): boolean {
    const exchange = this.#exchange
    if (exchange === undefined) return this.#fail('the server sent bytes that answer no request')
    let body = piece
    if (exchange.received === undefined) {
      const text = exchange.head + piece.toString('latin1', 0, 2048)
      const end = text.indexOf('\r\n\r\n')
      if (end < 0) {
        exchange.head = text
        return piece.length <= 2048 || this.#fail('the head of the answer is too long')
      }
      body = piece.subarray(end + 4 - exchange.head.length)
      exchange.head = text.slice(0, end)
      exchange.received = 0
      const isDeleted = text.startsWith('HTTP/1.1 204') && exchange.what.startsWith('DELETE')
      const length = isDeleted ? 0 : Number(/\r\ncontent-length: *(\d+)/i.exec(exchange.head)?.[1])
      if (!isDeleted && !text.startsWith('HTTP/1.1 200') && !text.startsWith('HTTP/1.1 206'))
        return this.#fail(`the answer is ${text}`)
      if (length !== exchange.expected.bytes) return this.#fail(`the length is wrong: ${exchange.head}`)
    }
    if (!hasAt(exchange.expected, exchange.received, body)) {
      return this.#fail(`the content is wrong after byte ${exchange.received}`)
    }
    exchange.received += body.length
    if (exchange.received < exchange.expected.bytes) return !(this.#stallsInBody && this.isInBody)
    this.#exchange = undefined
    if (/\r\nconnection: close/i.test(exchange.head)) {
      this.#socket.destroy()
      this.#socket = this.#connect()
    }
    exchange.resolve(exchange.head)
    return true
  }

  #fail(reason: string): false {
    this.#failure ??= new Error(`${this.#exchange?.what ?? 'between requests'} at ${this.#endpoint}: ${reason}`)
    this.#exchange?.reject(this.#failure)
    this.#exchange = undefined
    this.#socket.destroy()
    return false
  }
}
