/** A minimal NBD client, and a server for each test. It has its own numbers, so that a wrong one in the server shows. */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { expect } from 'chai'
import { NbdServer, type NbdSettings } from '../../../src/gateway/nbd/server.ts'
import { listenNbd } from '../../../src/main/nbd/listen.ts'
import type { LogFields } from '../../../src/ports/log.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { FakeVolumes } from './fake-volumes.ts'

export const opt = {
  name: 1,
  abort: 2,
  list: 3,
  tls: 5,
  info: 6,
  go: 7,
  structured: 8,
  contexts: 9,
  select: 10,
} as const
export const cmd = { read: 0, write: 1, disconnect: 2, flush: 3, trim: 4, zero: 6, status: 7 } as const
export const rep = {
  ack: 1,
  unsupported: 0x80000001,
  policy: 0x80000002,
  invalid: 0x80000003,
  tlsRequired: 0x80000005,
  unknown: 0x80000006,
  tooBig: 0x80000009,
} as const
export const errno = { EPERM: 1, EIO: 5, EINVAL: 22, ENOSPC: 28, EOVERFLOW: 75 } as const

export function int(bytes: number, value: number | bigint): Buffer {
  return Buffer.from(value.toString(16).padStart(2 * bytes, '0'), 'hex')
}

function text(value: string): Buffer {
  return Buffer.concat([int(4, Buffer.byteLength(value)), Buffer.from(value)])
}

export function option(code: number, data: Buffer = Buffer.alloc(0)): Buffer {
  return Buffer.concat([Buffer.from('IHAVEOPT'), int(4, code), int(4, data.length), data])
}

export function exportQuery(name: string, ...wanted: number[]): Buffer {
  return Buffer.concat([text(name), int(2, wanted.length), ...wanted.map((type) => int(2, type))])
}

export function contextQuery(name: string, ...queries: string[]): Buffer {
  return Buffer.concat([text(name), int(4, queries.length), ...queries.map(text)])
}

export interface Sent {
  readonly flags?: number
  readonly cookie?: bigint
  readonly data?: Buffer
}

export function request(command: number, offset: number | bigint, length: number, sent: Sent = {}): Buffer {
  const { flags = 0, cookie = 0xfedcba9876543210n, data = Buffer.alloc(0) } = sent
  const fields = [int(4, 0x25609513), int(2, flags), int(2, command), int(8, cookie), int(8, offset), int(4, length)]
  return Buffer.concat([...fields, data])
}

export interface OptionReply {
  readonly type: number
  readonly data: Buffer
}

export interface Reply {
  readonly cookie: bigint
  readonly error: number
  /** The type of a structured reply. */
  readonly type: number | undefined
  readonly data: Buffer
}

export class Client {
  socket: Socket

  constructor(socket: Socket) {
    this.socket = socket.on('error', () => undefined)
  }

  /** Rejects if the connection ends first. */
  async take(length: number): Promise<Buffer> {
    const { socket } = this
    const parts: Buffer[] = []
    for (let left = length; left > 0;) {
      const part = socket.read(Math.min(left, Math.max(1, socket.readableLength))) as Buffer | null
      if (part === null) {
        if (socket.destroyed || socket.readableEnded) throw new Error('the connection has ended')
        await new Promise<void>((resolve) => {
          const wake = (): void => {
            socket.off('readable', wake).off('close', wake)
            resolve()
          }
          socket.on('readable', wake).on('close', wake)
        })
      } else {
        parts.push(part)
        left -= part.length
      }
    }
    return Buffer.concat(parts)
  }

  /** True if the server closes the connection, false if it sends another byte. */
  isDropped(): Promise<boolean> {
    return this.take(1).then(
      () => false,
      () => true,
    )
  }

  async greet(flags = 3): Promise<this> {
    expect((await this.take(18)).toString('latin1')).to.equal('NBDMAGICIHAVEOPT\0\u0003')
    this.socket.write(int(4, flags))
    return this
  }

  async optionReplies(code: number): Promise<OptionReply[]> {
    const replies: OptionReply[] = []
    for (;;) {
      const head = await this.take(20)
      expect(head.subarray(0, 12)).to.deep.equal(Buffer.concat([int(8, 0x3e889045565a9), int(4, code)]))
      const type = head.readUInt32BE(12)
      replies.push({ type, data: await this.take(head.readUInt32BE(16)) })
      if (type === rep.ack || type >= 2 ** 31) return replies
    }
  }

  ask(code: number, data?: Buffer): Promise<OptionReply[]> {
    this.socket.write(option(code, data))
    return this.optionReplies(code)
  }

  /** The type of the last reply. */
  async verdict(code: number, data?: Buffer): Promise<number | undefined> {
    return (await this.ask(code, data)).at(-1)?.type
  }

  async startTls(settings: ConnectionOptions): Promise<void> {
    expect(await this.verdict(opt.tls)).to.equal(rep.ack)
    this.socket = connectTls({ ...settings, socket: this.socket, servername: 'localhost' }).on('error', () => undefined)
    await once(this.socket, 'secureConnect')
  }

  /** `readBytes` is the data that follows a successful simple reply. */
  async reply(readBytes = 0): Promise<Reply> {
    const head = await this.take(16)
    const cookie = head.readBigUInt64BE(8)
    if (head.readUInt32BE(0) === 0x67446698) {
      const error = head.readUInt32BE(4)
      return { cookie, error, type: undefined, data: await this.take(error === 0 ? readBytes : 0) }
    }
    expect([head.readUInt32BE(0), head.readUInt16BE(4)]).to.deep.equal([0x668e33ef, 1])
    const type = head.readUInt16BE(6)
    const data = await this.take((await this.take(4)).readUInt32BE(0))
    return { cookie, type, data, error: type === 0x8001 ? data.readUInt32BE(0) : 0 }
  }

  async call(command: number, offset: number | bigint = 0, length = 0, sent: Sent = {}): Promise<Reply> {
    this.socket.write(request(command, offset, length, sent))
    const reply = await this.reply(command === cmd.read ? length : 0)
    expect(reply.cookie).to.equal(sent.cookie ?? 0xfedcba9876543210n)
    return reply
  }

  /** Returns the error. */
  async write(offset: number | bigint, content: string, flags = 0): Promise<number> {
    return (await this.call(cmd.write, offset, content.length, { data: Buffer.from(content), flags })).error
  }

  async read(offset: number, length: number): Promise<string> {
    const { error, type, data } = await this.call(cmd.read, offset, length)
    expect(error).to.equal(0)
    return data.toString('latin1', type === undefined ? 0 : 8)
  }

  async disconnect(): Promise<void> {
    this.socket.write(request(cmd.disconnect, 0, 0))
    expect(await this.isDropped()).to.equal(true)
  }
}

export interface Served {
  readonly server: NbdServer
  readonly volumes: FakeVolumes
  readonly events: LogFields[]
  readonly connect: () => Client
  readonly greeted: () => Promise<Client>
  /** A client in the transmission phase. With structured replies it has selected `base:allocation`. */
  readonly attached: (name?: string, isStructured?: boolean) => Promise<Client>
  /** The last reply to NBD_OPT_GO on a new connection. */
  readonly go: (name: string) => Promise<{ type: number | undefined; message: string }>
}

/** Call it in `describe`. Each server has the volume `disk` of 64 KiB. */
export function useServers(): (settings?: Partial<NbdSettings>) => Promise<Served> {
  const endings: (() => unknown)[] = []
  afterEach(() => Promise.all(endings.splice(0).map((end) => end())))
  return async (settings = {}) => {
    const volumes = new FakeVolumes()
    volumes.add('disk', 65_536)
    const { log, events } = recordingLog()
    const usual = { volumes, log, client: 'test', mode: 'write-back', takeOver: false } as const
    const server = new NbdServer({ ...usual, ...settings, limits: { flushMs: 200, ...settings.limits } })
    const listener = await listenNbd({ host: '127.0.0.1', port: 0 }, 'nbd', (socket, peer) =>
      server.accept(socket, peer),
    )
    endings.push(
      () => listener.close(),
      () => server.stop(),
    )
    const open = (): Client => {
      const socket = connect({ port: Number(new URL(listener.uri).port), host: '127.0.0.1', noDelay: true })
      endings.push(() => socket.destroy())
      return new Client(socket)
    }
    const greeted = (): Promise<Client> => open().greet()
    const attached: Served['attached'] = async (name = 'disk', isStructured = true) => {
      const client = await greeted()
      if (isStructured) {
        await client.ask(opt.structured)
        await client.ask(opt.select, contextQuery(name, 'base:allocation'))
      }
      expect(await client.verdict(opt.go, exportQuery(name))).to.equal(rep.ack)
      return client
    }
    const go: Served['go'] = async (name) => {
      const last = (await (await greeted()).ask(opt.go, exportQuery(name))).at(-1)
      return { type: last?.type, message: String(last?.data) }
    }
    return { server, volumes, events, connect: open, greeted, attached, go }
  }
}
