/**
 * A storage node with too many clients and with a hung disk. Its other disks and repair keep working, and its memory
 * stays within limits. Everything runs in memory with a manual clock.
 */

import { expect } from 'chai'
import { emptyBytes } from '../../../src/base/bytes.ts'
import { plainKernel } from '../../../src/core/erasure/field.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../../src/model/errors.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { CallContext, Duplex, NetServer } from '../../../src/ports/net.ts'
import { Admission } from '../../../src/storage/rpc/limits.ts'
import { serveChunkStream } from '../../../src/storage/rpc/chunk-stream.ts'
import { ClientLoad } from '../../../src/storage/rpc/client-load.ts'
import { Disks } from '../../../src/storage/disks.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import { createStorageNode } from '../../../src/storage/storage.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { storageMethods } from '../../../src/wire/methods.ts'
import { DiskWorld } from '../../support/disk/world.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn, turns } from '../../support/turns.ts'
import { MetaLine } from '../fake-meta.ts'
import { codeOf } from '../../support/outcomes.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'

type ReplyOut = holdfast.v1.ChunkReply.$Properties
type Request = holdfast.v1.ChunkRequest

/** The node's end of a stream. While it is paused, the client's messages are not delivered. */
class Line {
  readonly replies: ReplyOut[] = []
  /** False: the client reads nothing. */
  reads = true
  /** False: the stream is full after the first message. */
  takesMore = true
  closed: ErrorCode | undefined
  #unsent: Request[] = []
  #paused = false
  #receive: (message: Request) => void = () => undefined
  #onClose: () => void = () => undefined

  /** Sends a message from the client. */
  say(message: object): void {
    this.#unsent.push(message as Request)
    this.#flow()
  }

  #flow(): void {
    while (!this.#paused && this.closed === undefined) {
      const message = this.#unsent.shift()
      if (message === undefined) return
      try {
        this.#receive(message)
      } catch (error) {
        this.destroy(asStoreError(error, 'receive'))
      }
    }
  }

  destroy(error?: StoreError): void {
    this.closed = error?.code ?? 'CANCELLED'
    this.#onClose()
  }

  get end(): Duplex<ReplyOut, Request> {
    const end: Partial<Duplex<ReplyOut, Request>> = {
      send: (reply, sent) => {
        this.replies.push(reply)
        if (this.reads) sent?.()
        return this.takesMore
      },
      destroy: (error) => this.destroy(error),
      pause: () => {
        this.#paused = true
      },
      resume: () => {
        this.#paused = false
        setImmediate(() => this.#flow())
      },
      onMessage: (handler) => {
        this.#receive = handler
      },
      onDrain: () => undefined,
      onEnd: () => undefined,
      onClose: (handler) => {
        this.#onClose = () => handler(undefined)
      },
    }
    return end as Duplex<ReplyOut, Request>
  }
}

type GetChunk = (request: object, context: CallContext) => Promise<{ readonly data: Uint8Array }>

/** A node over stub disks that can only open a chunk, and its RPC handlers. */
function nodeOf(...opens: ((id: number) => Promise<unknown>)[]) {
  const engines = opens.map((openRead) => ({ openRead, onFailed: () => undefined, onHealth: () => undefined }))
  const env = { clock: new ManualClock(), log: silentLog, metrics: silentMetrics }
  const config = { id: 's1', zone: 'z1', advertise: [], meta: [], heartbeatMs: 1000, metaSilenceMs: 1000 }
  const node = createStorageNode(env as unknown as Env, engines as unknown as DiskEngine[], config, () => undefined)
  let accept: (stream: Duplex<ReplyOut, Request>) => void = () => undefined
  const unary = new Map<string, GetChunk>()
  node.bind({
    stream: (method: unknown, handler: typeof accept) => {
      if (method !== storageMethods.ping) accept = handler
    },
    unary: ({ path }: { readonly path: string }, handler: GetChunk) => void unary.set(path, handler),
  } as unknown as NetServer)
  return {
    clock: env.clock,
    connect: (): Line => {
      const line = new Line()
      accept(line.end)
      return line
    },
    getChunk: async (id: number, signal = new AbortController().signal) => {
      const request = { id, disk: 0, offset: 0, length: 0 }
      const reply = await unary.get(storageMethods.getChunk.path)?.(request, { signal, peer: 'test' })
      return reply?.data.length
    },
  }
}

const never = (): Promise<never> => new Promise(() => undefined)
const notHeld = (): Promise<never> => Promise.reject(new StoreError('NOT_FOUND', 'not held'))

/** A chunk of 1 MiB. */
function readerOf(next: () => Promise<Uint8Array | undefined>) {
  return {
    length: 1 << 20,
    bytes: 1 << 20,
    offset: 0,
    root: emptyBytes,
    blockSums: emptyBytes,
    next,
    close: () => undefined,
  }
}

function wholeReader() {
  const pieces = [new Uint8Array(1 << 19), new Uint8Array(1 << 19)]
  return Promise.resolve(readerOf(() => Promise.resolve(pieces.shift())))
}

describe('a storage node under pressure', () => {
  it('accepts thousands of clients, and still accepts replication pulls at its client limit', () => {
    const node = nodeOf(never)
    const connect = (repair: boolean): Line => {
      const line = node.connect()
      line.say({ request: 1, get: { id: 1, disk: 1, trace: 0, repair, pageSums: emptyBytes } })
      return line
    }
    const clients = Array.from({ length: 4096 }, () => connect(false))
    const open = clients.filter(({ closed }) => closed === undefined)
    expect(open.length).to.equal(4096 - 256)
    expect(clients.at(-1)?.closed).to.equal('OVERLOADED')
    const pulls = Array.from({ length: 256 }, () => connect(true))
    expect(pulls.filter(({ closed }) => closed !== undefined)).to.deep.equal([])
    expect(connect(true).closed, 'all have an end').to.equal('OVERLOADED')
    for (const line of [...pulls, ...open.slice(0, 1)]) line.destroy()
    expect(connect(false).closed, 'there is room for a client again').to.equal(undefined)
  })

  it('cancels a GetChunk with its caller, however many are waiting for a hung disk', async () => {
    const node = nodeOf(never, (id) => (id === 2 ? wholeReader() : notHeld()))
    const callers = new AbortController()
    const calls = Array.from({ length: 8192 }, () => codeOf(node.getChunk(1, callers.signal)))
    expect(await codeOf(node.getChunk(2))).to.equal('OVERLOADED')
    callers.abort()
    expect(new Set(await Promise.all(calls))).to.deep.equal(new Set(['CANCELLED']))
    expect(await node.getChunk(2), 'the other disk serves').to.equal(1 << 20)
    expect(await codeOf(node.getChunk(1)), 'what hangs there has an end too').to.equal('OVERLOADED')
  })

  it('has memory for reads from other disks while GetChunk waits for a hung disk', async () => {
    const node = nodeOf(
      (id) => (id === 1 ? Promise.resolve(readerOf(never)) : notHeld()),
      (id) => (id === 2 ? wholeReader() : notHeld()),
    )
    for (let i = 0; i < 200; i++) node.getChunk(1).catch(() => undefined)
    await turn()
    let gotBytes: number | undefined
    node.getChunk(2).then(
      (bytes) => {
        gotBytes = bytes
      },
      () => undefined,
    )
    await turns(10)
    expect(gotBytes).to.equal(1 << 20)
  })

  it('has memory for writes to other disks while PutChunk without a deadline waits for a hung disk', async () => {
    const clock = new ManualClock()
    const worlds = [new DiskWorld(1, { extentBytes: 4 << 20 }), new DiskWorld(2, { extentBytes: 4 << 20 })] as const
    const engines = await Promise.all(worlds.map((world) => openDisk({ ...world.deps, clock }, world.options)))
    const meta = new MetaLine()
    const { entropy } = worlds[0].deps
    const env = { clock, entropy, log: silentLog, metrics: silentMetrics, net: meta.net } as unknown as Env
    const config = { id: 's1', zone: 'z1', advertise: [], meta: ['m1:1'], heartbeatMs: 1000, metaSilenceMs: 60_000 }
    const node = createStorageNode(env, engines, config, () => undefined)
    let putChunk: (request: object, context: CallContext) => Promise<unknown> = never
    node.bind({
      stream: () => undefined,
      unary: ({ path }: { readonly path: string }, handler: typeof putChunk) => {
        if (path === storageMethods.putChunk.path) putChunk = handler
      },
    } as unknown as NetServer)
    node.start()
    meta.register(engines.map(({ id }) => id))
    await turns(50)
    const data = new Uint8Array(1 << 20)
    const put = (id: number, disk: number): Promise<string> => {
      const begin = { id, length: data.length, disk, lease: 1, root: emptyBytes, trace: 0, blockSums: emptyBytes }
      return codeOf(putChunk({ begin, data }, { signal: new AbortController().signal, peer: 'test' }))
    }
    worlds[0].faults.stopped = true
    const codes: string[] = []
    const note = (code: string): unknown => codes.push(code)
    for (let id = 1; id <= 60; id++) put(id, 1).then(note, note)
    await turns(20)
    const refused = codes.length
    expect(refused, 'what no more may wait').to.be.within(20, 30)
    for (let step = 0; step < 6; step++) {
      clock.advance(500)
      await turn()
    }
    expect(codes.length, 'but those in the memory of the disk').to.be.within(56, 58)
    expect(new Set(codes)).to.deep.equal(new Set(['OVERLOADED']))
    // The maximum number of waiters, all at once.
    expect(new Set(await Promise.all(Array.from({ length: 32 }, (_, i) => put(100 + i, 2))))).to.deep.equal(
      new Set(['none']),
    )
  })

  it('disconnects a client that has stopped reading when others wait for its memory', async () => {
    const node = nodeOf(wholeReader)
    const [deaf, other] = [node.connect(), node.connect()]
    deaf.reads = false
    const get = { id: 1, disk: 0, offset: 0, length: 0, trace: 0, pageSums: emptyBytes }
    for (let request = 1; request <= 200; request++) deaf.say({ request, get })
    await turns(500)
    const dataOf = ({ replies }: Line): number => replies.filter(({ getData }) => getData).length
    expect(dataOf(deaf), 'no more is read for it').to.equal(256)
    other.say({ request: 1, get })
    await turns(20)
    expect(dataOf(other)).to.equal(0)
    node.clock.advance(5_000)
    await turns(20)
    expect([deaf.closed, other.closed, dataOf(other)]).to.deep.equal(['TIMEOUT', undefined, 2])
  })

  it('disconnects clients that have stopped reading when their gets hold nearly all operation slots, even with free memory', async () => {
    const node = nodeOf(wholeReader)
    const deaf = Array.from({ length: 16 }, () => node.connect())
    const get = { id: 1, disk: 0, offset: 0, length: 0, pageSums: emptyBytes }
    for (const line of deaf) {
      line.reads = false
      line.takesMore = false
      for (let request = 1; request <= 512; request++) line.say({ request, get })
    }
    await turns(50)
    node.clock.advance(5_000)
    const other = node.connect()
    other.say({ request: 1, get })
    await turns(20)
    expect([deaf[0]?.closed, other.replies[0]?.getBegin?.bytes]).to.deep.equal(['TIMEOUT', 1 << 20])
  })

  it('buffers no more one-byte replies than 4 KiB replies for clients that have stopped reading', async () => {
    const node = nodeOf(async () => ({ bytes: 1, next: async () => new Uint8Array(1), close: () => undefined }))
    const deaf = node.connect()
    deaf.reads = false
    for (let request = 1; request <= 40_000; request++) {
      deaf.say({ request, get: { id: 1, disk: 0, offset: 0, length: 1, pageSums: emptyBytes } })
      if (request % 400 === 0) await turn()
    }
    expect(deaf.replies.filter(({ getData }) => getData).length).to.equal((136 << 20) / 4096)
  })

  it('answers a short read at once while stalled clients hold all memory and all disk read slots', async () => {
    const short = { bytes: 4096, next: async () => new Uint8Array(4096), close: () => undefined }
    const node = nodeOf(async (id) => (id === 2 ? short : wholeReader()))
    for (let client = 0; client < 200; client++) {
      const deaf = node.connect()
      deaf.reads = false
      for (let request = 1; request <= 4; request++)
        deaf.say({ request, get: { id: 1, disk: 0, offset: 0, length: 0, pageSums: emptyBytes } })
    }
    await turns(500)
    const other = node.connect()
    for (let request = 1; request <= 4; request++)
      other.say({ request, get: { id: 1, disk: 0, offset: 0, length: 0, pageSums: emptyBytes } })
    other.say({ request: 5, get: { id: 2, disk: 0, offset: 0, length: 4096, pageSums: emptyBytes } })
    await turns(20)
    expect(other.replies.filter(({ getData }) => getData).map(({ request }) => request)).to.deep.equal([5])
  })

  /** The dependencies of chunk streams on these disks, with one shared memory limit. */
  async function depsOf(worlds: readonly DiskWorld[], clock: ManualClock, inflight: (deltaBytes: number) => void) {
    const engines = await Promise.all(worlds.map((world) => openDisk({ ...world.deps, clock }, world.options)))
    const disks = new Disks(engines, clock, silentLog, 60_000, () => undefined)
    disks.grant(engines.map(({ id }, i) => ({ id, number: i + 1, generation: 1 })))
    disks.contact(0)
    const clients = new ClientLoad({ clock, log: silentLog, metrics: silentMetrics }, () => 0)
    const admission = new Admission()
    const pulledPuts = { run: () => Promise.reject(new Error('no put names a source')) }
    const others = { onlyPulls: false, kernel: plainKernel, pulledPuts, tracer: undefined, onOver: () => undefined }
    return { engines, deps: { disks, clock, admission, inflight, clients, ...others } }
  }

  it('applies backpressure to a client when a slow disk has no free buffer', async () => {
    const world = new DiskWorld(1, { extentBytes: 4 << 20 })
    const { deps } = await depsOf([world], new ManualClock(), () => undefined)
    const freeBytes = deps.admission.waitingBytes.left
    world.faults.stopped = true
    const line = new Line()
    serveChunkStream(line.end, deps)
    const data = new Uint8Array(1 << 20)
    for (let request = 1; request <= 100; request++) {
      const begin = { id: request, length: data.length, disk: 1, lease: 1, root: emptyBytes, trace: 0 }
      line.say({ request, putBegin: { ...begin, blockSums: emptyBytes, data } })
    }
    await turn()
    expect(line.replies).to.deep.equal([])
    expect(freeBytes - deps.admission.waitingBytes.left).to.be.within(1, 2 * data.length)
    line.destroy()
  })

  it('rejects a put that waits for a buffer and sends empty frames', async () => {
    const world = new DiskWorld(1, { extentBytes: 4 << 20 })
    const { deps } = await depsOf([world], new ManualClock(), () => undefined)
    const freeBytes = deps.admission.waitingBytes.left
    const line = new Line()
    serveChunkStream(line.end, deps)
    const length = 1 << 20
    // The last put gets no buffer, and the earlier ones keep the stream flowing.
    const last = Math.floor((world.options.arenaBytes ?? 0) / length) + 1
    for (let request = 1; request <= last; request++) {
      const begin = { id: request, length, disk: 1, lease: 1, root: emptyBytes, trace: 0, blockSums: emptyBytes }
      line.say({ request, putBegin: { ...begin, data: emptyBytes } })
    }
    for (let i = 0; i < 200_000 && line.replies.length === 0; i++) {
      line.say({ request: last, putData: { data: emptyBytes } })
    }
    expect(line.replies.map(({ request, failure }) => [request, failure?.code])).to.deep.equal([[last, 'OVERLOADED']])
    expect(deps.admission.waitingBytes.left).to.equal(freeBytes)
    line.destroy()
  })

  it('serves a thousand clients on one disk while ten thousand of their puts go to one that hangs', async () => {
    const clock = new ManualClock()
    const worlds = [new DiskWorld(1), new DiskWorld(2)] as const
    let inflightBytes = 0
    const { engines, deps } = await depsOf(worlds, clock, (deltaBytes) => {
      inflightBytes += deltaBytes
    })
    const { admission } = deps
    const free = { operations: admission.operations.left, bytes: admission.waitingBytes.left }
    worlds[0].faults.stopped = true
    const data = new Uint8Array(4096)
    const lines = Array.from({ length: 1000 }, () => new Line())
    const put = (line: number, request: number, disk: number): void => {
      const begin = { id: line * 50 + request, length: data.length, disk, lease: 1, root: emptyBytes, trace: 0 }
      lines[line]?.say({ request, putBegin: { ...begin, blockSums: emptyBytes, data } })
    }
    for (const [at, line] of lines.entries()) {
      serveChunkStream(line.end, deps)
      for (let request = 1; request <= 10; request++) put(at, request, 1)
      put(at, 11, 2)
    }
    /** Clients whose chunk the healthy disk has stored. The others retry after the suggested delay. */
    const served = new Set<number>()
    const look = (): void => {
      for (const [at, line] of lines.entries()) {
        for (const { request, putDone, failure } of line.replies.splice(0)) {
          if (putDone) served.add(at)
          if (request === 11 && failure?.code === 'OVERLOADED') put(at, 11, 2)
        }
      }
    }
    // Well before the hung disk is marked failed.
    for (let step = 0; step < 20 && served.size < lines.length; step++) {
      await turns(20)
      look()
      clock.advance(500)
    }
    expect(served.size).to.equal(lines.length)
    expect(engines[0]?.status().state).not.to.equal('failed')
    // Only the puts that fit in the disk's buffers are left.
    expect(inflightBytes).to.be.within(1, worlds[0].options.arenaBytes ?? 0)
    expect(free.operations - admission.operations.left).to.equal(inflightBytes / data.length)
    for (const line of lines) for (let request = 1; request <= 10; request++) line.say({ request, cancel: {} })
    await turn()
    expect({ operations: admission.operations.left, bytes: admission.waitingBytes.left }).to.deep.equal(free)
    expect(inflightBytes).to.equal(0)
  })
})
