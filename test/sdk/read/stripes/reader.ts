/** A client of the simulated cluster whose traffic a test observes, and whose view of nodes and chunks it can spoil. */

import assert from 'node:assert/strict'
import { blockSumsOf, chunkRoot } from '../../../../src/core/chunk/sums.ts'
import { plainKernel } from '../../../../src/core/erasure/field.ts'
import { createSimdKernel } from '../../../../src/drivers/erasure/simd-kernel.ts'
import { nodeCrypto } from '../../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import { limits } from '../../../../src/model/limits.ts'
import type { Env } from '../../../../src/ports/env.ts'
import type { ErasureKernel } from '../../../../src/ports/compute/erasure-kernel.ts'
import type { Duplex, NetClient } from '../../../../src/ports/net.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import type { ClientOptions } from '../../../../src/sdk/client.ts'
import { simHasher } from '../../../../src/sim/world/sinks.ts'
import type { holdfast } from '../../../../src/wire/messages.ts'
import {
  bucket,
  type ListedStripe,
  onStripes,
  type StripeCluster,
  type StripeClusterOptions,
} from '../../../support/stripes.ts'

export const blockBytes: number = limits.blockBytes
/** More than one window of the decoder. */
export const memberBytes: number = 10 * blockBytes
export const sum = (bytes: Uint8Array, out: Uint8Array, at: number): void => simHasher.sumInto(bytes, out, at)

const kernel = createSimdKernel(plainKernel)
const diskSizes = { extentBytes: 4 * 2 ** 20, arenaBytes: 4 * 2 ** 20 }
const readers = new Map<string, Reader>()

type Request = holdfast.v1.ChunkRequest.$Properties & holdfast.v1.MetaRequest.$Properties
type Reply = Partial<holdfast.v1.ChunkReply> & Partial<holdfast.v1.MetaReply>

export class Reader {
  readonly store: Store
  /** Nodes that refuse this client's connections. */
  readonly refused: Set<string> = new Set()
  /** The blocks that arrive with a flipped bit, by chunk. */
  readonly badBlocks: Map<number, readonly number[]> = new Map()
  /** Other content for a parity chunk. Meta and its node both seem to know it under the root of that content. */
  readonly replaced: Map<number, Uint8Array> = new Map()
  kernel: ErasureKernel = kernel
  /** The client's environment, without the tap. */
  env!: Env
  gets = 0
  receivedBytes = 0
  /** Calls for locations and reports of replicas. A lookup of stripes is `stripes`. */
  calls: string[] = []
  readonly #cluster: StripeCluster

  constructor(cluster: StripeCluster, options: Partial<ClientOptions> = {}) {
    const id = `reader${readers.size}`
    readers.set(id, this)
    this.#cluster = cluster
    this.store = cluster.client(id, { retryMs: 3_000, ...options })
  }

  async read(key: string, from?: number, to?: number): Promise<Uint8Array> {
    const range = from === undefined || to === undefined ? undefined : ([from, to - 1] as const)
    return (await this.store.get(bucket, key, { range })).bytes()
  }

  /** Collects the pieces in `into`, so that a test sees what arrived before a failure. */
  async stream(key: string, into: Uint8Array[] = []): Promise<Uint8Array> {
    for await (const piece of (await this.store.get(bucket, key)).stream({ lend: true })) into.push(Buffer.from(piece))
    return Buffer.concat(into)
  }

  /** Resolves to the virtual time that it takes. */
  async timed(work: () => Promise<void>): Promise<number> {
    const startMs = this.#cluster.world.nowMs
    await work()
    return this.#cluster.world.nowMs - startMs
  }

  reset(): void {
    this.gets = 0
    this.receivedBytes = 0
    this.calls = []
  }

  wrap(env: Env): Env {
    this.env = env
    const net: NetClient = Object.create(env.net) as NetClient
    net.open = (address, method) => {
      const node = `s${/^10\.0\.1\.(\d+):/.exec(address)?.[1]}`
      if (this.refused.has(node)) throw new StoreError('UNAVAILABLE', `${node} refuses the connection`)
      const stream = env.net.open(address, method)
      this.#tap(stream as unknown as Duplex<Request, Reply>)
      return stream
    }
    return { ...env, net, erasureKernel: { addProducts: (...args) => this.kernel.addProducts(...args) } }
  }

  #tap(stream: Duplex<Request, Reply>): void {
    const reading = new Map<number, { id: number; at: number }>()
    const send = stream.send.bind(stream)
    const onMessage = stream.onMessage.bind(stream)
    stream.send = (message, sent) => {
      const { get, manifestPage, request } = message
      if (get) reading.set(request ?? 0, { id: get.id ?? 0, at: 0 })
      if (get) this.gets++
      if (manifestPage) this.calls.push(manifestPage.stripesOf?.length ? 'stripes' : 'manifestPage')
      for (const call of ['openObject', 'statChunk', 'reportReplica'] as const) if (message[call]) this.calls.push(call)
      return send(message, sent)
    }
    stream.onMessage = (handler) =>
      onMessage((reply) => {
        for (const member of reply.manifestPage?.stripes.flatMap(({ members }) => members) ?? []) {
          const content = this.replaced.get(member.id)
          if (content !== undefined) member.root = chunkRoot(sum, content.length, blockSumsOf(sum, content))
        }
        const read = reading.get(reply.request ?? 0)
        if (read !== undefined) this.#spoil(read, reply)
        handler(reply)
      })
  }

  #spoil(read: { id: number; at: number }, { getBegin, getData }: Reply): void {
    const content = this.replaced.get(read.id)
    if (getBegin) read.at = getBegin.offset
    if (getBegin && content !== undefined) {
      getBegin.blockSums = blockSumsOf(sum, content)
      getBegin.root = chunkRoot(sum, content.length, getBegin.blockSums)
    }
    if (!getData) return
    const data = new Uint8Array(content?.subarray(read.at, read.at + getData.data.length) ?? getData.data)
    for (const block of this.badBlocks.get(read.id) ?? []) {
      const at = block * blockBytes - read.at
      if (at >= 0 && at < data.length) data[at] = data[at]! ^ 1
    }
    getData.data = data
    read.at += data.length
    this.receivedBytes += data.length
  }
}

/** A test body on a cluster whose clients may be Readers. */
export function withReaders(
  options: StripeClusterOptions,
  work: (cluster: StripeCluster) => Promise<void>,
): () => Promise<void> {
  const env = (plain: Env, host: string): Env => {
    const full = { ...plain, crypto: nodeCrypto, erasureKernel: kernel }
    return readers.get(host)?.wrap(full) ?? full
  }
  return () => onStripes({ ...options, diskSizes, env }, work)().finally(() => readers.clear())
}

export async function put(
  cluster: StripeCluster,
  key: string,
  length: number,
  chunkBytes: number = memberBytes,
): Promise<Uint8Array> {
  const bytes = cluster.content(length)
  const writer = cluster.client(`writer of ${key}`, { chunkBytes })
  await writer.put(bucket, key, bytes, { write: 'all' })
  await writer.close()
  return bytes
}

/** Converts the bucket, and stops repair so that lost members stay lost. */
export async function convert(cluster: StripeCluster, scheme = '4+2'): Promise<ListedStripe[]> {
  const stripes = await cluster.convert(scheme)
  await cluster.store.admin.repair.pause({ all: true, force: true })
  return stripes
}

export function nodeOf(stripe: ListedStripe, position: number): string {
  return stripe.nodes[position]![0]!
}

export function assertBytes(actual: Uint8Array, expected: Uint8Array, what = 'the bytes'): void {
  assert.ok(Buffer.compare(actual, expected) === 0, `${what} differ`)
}
