/** Block salvage from corrupt replicas: real engines with flipped bytes and real handlers, without a network. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { CallContext, NetServer } from '../../../src/ports/net.ts'
import { copyChunk } from '../../../src/storage/copy/copier.ts'
import type { CopyOrder } from '../../../src/storage/copy/copy-order.ts'
import { PullStreams } from '../../../src/storage/copy/pull-streams.ts'
import { createStorageNode } from '../../../src/storage/storage.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { storageMethods } from '../../../src/wire/methods.ts'
import { content, DiskWorld, get, put, testHasher } from '../../support/disk/world.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'

type GetChunk = (request: unknown, context: CallContext) => Promise<unknown>

const { blockBytes } = limits
const id = 7
const bytes = content(id, 5 * blockBytes + 1000)

/** Nodes with one disk each, addressed by list position. Each holds the chunk, with a flip in the given blocks. */
class Copies {
  readonly disks: DiskEngine[] = []
  readonly #handlers = new Map<string, GetChunk>()
  #root = new Uint8Array(0)
  readonly #env: Env

  constructor() {
    const net = {
      open: () => this.#refusing(),
      call: async (address: string, _method: unknown, request: object, { signal }: { signal: AbortSignal }) => {
        const asked = storageMethods.getChunk.decodeRequest(storageMethods.getChunk.encodeRequest(request))
        const handler = this.#handlers.get(address)
        if (handler === undefined) throw new StoreError('UNAVAILABLE', `${address} is away`)
        return handler(asked, { signal, peer: 'a test' })
      },
    }
    const world = new DiskWorld()
    this.#env = { ...world.deps, net, hasher: testHasher, log: silentLog, metrics: silentMetrics } as unknown as Env
  }

  /** The reply to a pull of a whole quarantined chunk. */
  #refusing(): unknown {
    let answer: (reply: unknown) => void = () => undefined
    const nothing = (): void => undefined
    return {
      send: ({ request }: { request: number }) => {
        answer({ request, failure: { code: 'NOT_FOUND', message: 'this node does not hold it' } })
        return true
      },
      onMessage: (handler: (reply: unknown) => void) => (answer = handler),
      onClose: nothing,
      destroy: nothing,
      traffic: () => ({ receivedBytes: 0, queuedBytes: 0 }),
    }
  }

  async add(...badBlocks: readonly number[]): Promise<void> {
    const world = new DiskWorld()
    const disk = await world.open()
    this.#root = (await put(disk, id, bytes)).root.slice()
    const file = Buffer.from(world.extents.files.get(1)?.current ?? [])
    for (const block of badBlocks) {
      world.extents.flip(1, file.indexOf(bytes.subarray(block * blockBytes, block * blockBytes + 64)))
    }
    expect(await disk.verify(id)).to.equal(badBlocks.length > 0 ? 'corrupt' : 'intact')
    const config = { id: 's', zone: 'z', advertise: [], meta: [], heartbeatMs: 500, metaSilenceMs: 5000 }
    const node = createStorageNode(this.#env, [disk], config, () => undefined)
    node.bind({
      unary: (method, handler) => {
        if (method.path === storageMethods.getChunk.path) {
          this.#handlers.set(`s${this.disks.length}`, handler as unknown as GetChunk)
        }
      },
      stream: () => undefined,
    } satisfies NetServer)
    this.disks.push(disk)
  }

  /** Orders a copy to the first node's disk, with all nodes as sources. */
  async copy(): Promise<void> {
    const sources = this.disks.map((_, i) => ({ disk: i + 1, node: `s${i}`, addresses: [`s${i}`] }))
    const order: CopyOrder = { chunk: id, length: bytes.length, root: this.#root, sources, replace: true }
    const engine = this.disks[0] as DiskEngine
    const parts = { env: this.#env, engine, streams: new PullStreams(this.#env) }
    const done = await copyChunk(parts, order, new AbortController().signal)
    expect(done).to.deep.equal({ bytes: bytes.length, source: 0, without: sources.map(({ disk }) => disk) })
  }

  async close(): Promise<void> {
    for (const disk of this.disks) await disk.close()
  }
}

describe('copying a chunk whose replicas are all corrupt', () => {
  let copies: Copies

  beforeEach(() => {
    copies = new Copies()
  })

  afterEach(() => copies.close())

  it('combines the intact blocks of all replicas', async () => {
    await copies.add(0, 3)
    await copies.add(1, 5)
    await copies.add(0, 5, 4)
    for (const disk of copies.disks) expect(await codeOf(get(disk, id))).to.equal('NOT_FOUND')
    await copies.copy()
    const [first] = copies.disks
    expect(first === undefined ? undefined : await get(first, id)).to.deep.equal(bytes)
    expect(await first?.verify(id)).to.equal('intact')
  })

  it('stores nothing and reports the lost range when a block is corrupt in all replicas', async () => {
    await copies.add(1, 2, 4)
    await copies.add(1, 2, 3, 5)
    await copies.add(1, 2, 5, 4)
    const { code, message } = await failureOf(copies.copy())
    expect(code).to.equal('CORRUPT')
    expect(message).to.include(`no copy that can be read has bytes ${blockBytes} to ${3 * blockBytes - 1} intact`)
    for (const disk of copies.disks) expect(await codeOf(get(disk, id))).to.equal('NOT_FOUND')
  })

  it('reports the lost ranges of a chunk with one replica', async () => {
    await copies.add(0, 5)
    const { message } = await failureOf(copies.copy())
    expect(message).to.include(`bytes 0 to ${blockBytes - 1}, ${5 * blockBytes} to ${bytes.length - 1} intact`)
  })
})
