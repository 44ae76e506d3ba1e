/**
 * A minimal NBD client: fixed newstyle negotiation, NBD_OPT_GO and simple replies. It shares no code with the gateway,
 * so that a mistake in one does not hide in the other.
 */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { BlockDevice } from '../volume/block-load.ts'
import { StoreError } from '../../model/errors.ts'

const optionMagic = 'IHAVEOPT'
const fixedNewstyle = 1
const optionGo = 7
const replyAck = 1
const replyError = 2 ** 31
const optionReplyBytesMax = 64 * 1024
const requestMagic = 0x25_60_95_13
const simpleReplyMagic = 0x67_44_66_98
const commands = { read: 0, write: 1, flush: 3 } as const

interface Pending {
  readonly command: keyof typeof commands
  readonly length: number
  resolve(bytes: Uint8Array): void
  reject(error: StoreError): void
}

function failure(why: string): StoreError {
  return new StoreError('UNAVAILABLE', `NBD: ${why}`, { outcome: 'unknown' })
}

export class NbdClient implements BlockDevice {
  readonly ended: Promise<void>
  readonly #socket: Socket
  readonly #chunks: AsyncIterator<Buffer, undefined>
  readonly #pending = new Map<bigint, Pending>()
  #received: Buffer = Buffer.alloc(0)
  #cookie = 0n
  #failure: StoreError | undefined

  private constructor(socket: Socket) {
    this.#socket = socket
    this.#chunks = socket[Symbol.asyncIterator]()
    // The reader reports errors.
    socket.on('error', () => undefined)
    this.ended = once(socket, 'close').then(
      () => undefined,
      () => undefined,
    )
  }

  /** Rejects with UNAVAILABLE. The signal covers only the negotiation. */
  static async connect(path: string, name: string, signal: AbortSignal): Promise<NbdClient> {
    signal.throwIfAborted()
    const client = new NbdClient(connect(path))
    const close = (): void => client.close()
    signal.addEventListener('abort', close)
    try {
      await client.#negotiate(Buffer.from(name))
    } catch (error) {
      close()
      throw error
    } finally {
      signal.removeEventListener('abort', close)
    }
    client.#readReplies().catch((error: unknown) => client.#fail(error as StoreError))
    return client
  }

  read(offset: number, length: number): Promise<Uint8Array> {
    return this.#request('read', offset, length)
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    await this.#request('write', offset, bytes.length, bytes)
  }

  async flush(): Promise<void> {
    await this.#request('flush', 0, 0)
  }

  close(): void {
    this.#socket.destroy()
  }

  async #take(length: number): Promise<Buffer> {
    const parts = [this.#received]
    for (let have = this.#received.length; have < length;) {
      const { value } = await this.#chunks.next().catch((error: unknown) => {
        throw failure(`the connection failed: ${error instanceof Error ? error.message : String(error)}`)
      })
      if (value === undefined) throw failure('the gateway closed the connection')
      parts.push(value)
      have += value.length
    }
    const all = parts.length === 1 ? this.#received : Buffer.concat(parts)
    this.#received = all.subarray(length)
    return all.subarray(0, length)
  }

  async #negotiate(name: Buffer): Promise<void> {
    const greeting = await this.#take(18)
    if (greeting.toString('latin1', 0, 16) !== `NBDMAGIC${optionMagic}` || !(greeting.readUInt16BE(16) & fixedNewstyle))
      throw failure('the server does not offer fixed newstyle negotiation')
    // The client's flags, then the option. Its last two bytes stay zero: it requests no further information.
    const go = Buffer.alloc(26 + name.length)
    go.writeUInt32BE(fixedNewstyle, 0)
    go.write(optionMagic, 4)
    go.writeUInt32BE(optionGo, 12)
    go.writeUInt32BE(name.length + 6, 16)
    go.writeUInt32BE(name.length, 20)
    name.copy(go, 24)
    this.#socket.write(go)
    for (;;) {
      const head = await this.#take(20)
      const [type, length] = [head.readUInt32BE(12), head.readUInt32BE(16)]
      if (length > optionReplyBytesMax) throw failure(`an option reply has ${length} bytes`)
      const body = await this.#take(length)
      if (type === replyAck) return
      if (type >= replyError) throw failure(`the gateway refused the volume: ${body.toString()}`)
    }
  }

  #request(command: Pending['command'], offset: number, length: number, payload?: Uint8Array): Promise<Uint8Array> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    const cookie = ++this.#cookie
    const head = Buffer.alloc(28)
    head.writeUInt32BE(requestMagic, 0)
    head.writeUInt16BE(commands[command], 6)
    head.writeBigUInt64BE(cookie, 8)
    head.writeBigUInt64BE(BigInt(offset), 16)
    head.writeUInt32BE(length, 24)
    this.#socket.write(payload === undefined ? head : Buffer.concat([head, payload]))
    return new Promise((resolve, reject) => {
      this.#pending.set(cookie, { command, length: command === 'read' ? length : 0, resolve, reject })
    })
  }

  async #readReplies(): Promise<never> {
    for (;;) {
      const head = await this.#take(16)
      const [errno, cookie] = [head.readUInt32BE(4), head.readBigUInt64BE(8)]
      const pending = this.#pending.get(cookie)
      if (head.readUInt32BE(0) !== simpleReplyMagic || pending === undefined) throw failure('a reply fits no request')
      if (errno === 0) pending.resolve(await this.#take(pending.length))
      else pending.reject(failure(`a ${pending.command} failed with error ${errno}`))
      this.#pending.delete(cookie)
    }
  }

  #fail(error: StoreError): void {
    this.#failure = error
    for (const pending of this.#pending.values()) pending.reject(error)
    this.#pending.clear()
    this.close()
  }
}
