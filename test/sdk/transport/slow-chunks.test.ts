/** Chunks on a slow link: a put or read may outlast the silence timeout as long as it makes progress. */

import { expect } from 'chai'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { blockSumsOf, chunkRoot } from '../../../src/core/chunk/sums.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { Duplex, Traffic } from '../../../src/ports/net.ts'
import { readChunk } from '../../../src/sdk/read/chunk-read.ts'
import { ChunkStreams, type PutReceiver } from '../../../src/sdk/transport/chunk-streams.ts'
import type { MetaCaller } from '../../../src/sdk/meta/calls.ts'
import { noTrace } from '../../../src/sdk/call/trace.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'

type Sent = holdfast.v1.ChunkRequest.$Properties

const target = { disk: 1, node: 's1', addresses: ['s1:7000'], zone: '', health: 'up' }

describe('chunks on a slow link', () => {
  let clock: ManualClock
  let env: Env
  let sent: Sent[]
  let traffic: Traffic & { sentBytes: number }
  let reply: (message: holdfast.v1.ChunkReply) => void

  beforeEach(async () => {
    clock = new ManualClock()
    sent = []
    traffic = { receivedBytes: 0, queuedBytes: 0, sentBytes: 0 }
    const stream: Duplex<Sent, holdfast.v1.ChunkReply> = {
      send: (message) => {
        sent.push(message)
        traffic = { ...traffic, sentBytes: traffic.sentBytes + (message.putData?.data?.length ?? 0) }
        return true
      },
      end: () => undefined,
      destroy: () => undefined,
      pause: () => undefined,
      resume: () => undefined,
      traffic: () => traffic,
      onMessage: (handler) => {
        reply = handler
      },
      onDrain: () => undefined,
      onEnd: () => undefined,
      onClose: () => undefined,
    }
    const log = { debug: () => undefined }
    const net = { open: () => stream }
    env = { clock, net, log, hasher: await createXxHasher(), entropy: createNodeEntropy() } as unknown as Env
  })

  /** Time passes; `each` is called every 50 ms. */
  function pass(byMs: number, each: () => void = () => undefined): void {
    for (let passedMs = 0; passedMs < byMs; passedMs += 50) {
      each()
      clock.advance(50)
    }
  }

  const bytes = new Uint8Array(1024 * 1024)

  function put(): { failure?: string } {
    const out: { failure?: string } = {}
    const fields = { id: 1, lease: 1, blockSums: new Uint8Array(0), root: new Uint8Array(8), trace: noTrace }
    const receiver: PutReceiver = {
      stored: () => undefined,
      failed: ({ message }) => {
        out.failure = message
      },
    }
    new ChunkStreams(env).put(target, fields, bytes, receiver)
    return out
  }

  it('are stored while the node reports progress, and the reply timeout starts at the last byte', () => {
    const out = put()
    let takenBytes = 0
    pass(30_000, () => {
      takenBytes = Math.min(traffic.sentBytes, takenBytes + 50 * 35)
      traffic = { ...traffic, takenBytes, receivedBytes: traffic.receivedBytes + 1 }
    })
    expect([takenBytes, out.failure]).deep.equal([bytes.length, undefined])
    pass(5_000, () => {
      traffic = { ...traffic, receivedBytes: traffic.receivedBytes + 1 }
    })
    expect(out.failure).equal(undefined)
    pass(2_000, () => {
      traffic = { ...traffic, receivedBytes: traffic.receivedBytes + 1 }
    })
    expect(out.failure).include('did not answer a put')
  })

  it('are abandoned when there is no progress', () => {
    traffic = { ...traffic, takenBytes: 0 }
    const out = put()
    pass(2_900)
    expect(out.failure).equal(undefined)
    pass(700)
    expect(out.failure).include('is silent')
  })

  it('get extra time if the node does not report progress, unless the data must have arrived', () => {
    const streams = new ChunkStreams(env)
    const fields = { id: 1, lease: 1, blockSums: new Uint8Array(0), root: new Uint8Array(8), trace: noTrace }
    const ends: string[] = []
    const receiver: PutReceiver = {
      stored: () => ends.push('stored'),
      failed: ({ message }) => ends.push(message),
    }
    streams.put(target, fields, bytes, receiver)
    pass(10_000)
    expect(ends).deep.equal([])
    reply({ request: sent[0]?.request ?? 0, putDone: { id: 1, disk: 1 } } as holdfast.v1.ChunkReply)
    expect(ends).deep.equal(['stored'])
    pass(50_000)
    streams.put(target, { ...fields, id: 2 }, bytes.subarray(0, 1000), receiver)
    pass(2_900)
    expect(ends.length).equal(1)
    pass(1_200)
    expect(ends[1]).include('is silent')
    traffic = { ...traffic, sentBytes: 0 }
    const another = put()
    pass(13_000)
    expect(another.failure).include('is silent')
  })

  interface Reading {
    over: Promise<void>
    given: number
    answer: () => void
  }

  /** Starts reading a chunk with one replica, and advances time while its stream delivers the given bytes. */
  async function read(bytesPerMs: number, forMs: number): Promise<Reading> {
    const content = bytes.subarray(0, 65_536)
    const sumInto = env.hasher.sumInto.bind(env.hasher)
    const blockSums = blockSumsOf(sumInto, content)
    const root = chunkRoot(sumInto, content.length, blockSums)
    const chunk = { id: 1, length: content.length, root, candidates: [{ target, state: 'current' }] }
    const meta = { call: () => new Promise(() => undefined) } as unknown as MetaCaller
    const deps = { env, meta, streams: new ChunkStreams(env), retryMs: 20_000 }
    const out = { over: Promise.resolve(), given: 0, answer: () => undefined as void }
    const give = (piece: Uint8Array): void => {
      out.given += piece.length
    }
    out.over = readChunk(deps, chunk, 0, content.length, give, new AbortController().signal)
    await turn()
    pass(forMs, () => {
      traffic = { ...traffic, receivedBytes: traffic.receivedBytes + 50 * bytesPerMs }
    })
    out.answer = () => {
      const request = sent[0]?.request ?? 0
      const begin = { length: content.length, root, blockSums, offset: 0, bytes: content.length }
      reply({ request, getBegin: begin } as holdfast.v1.ChunkReply)
      reply({ request, getData: { data: content } } as holdfast.v1.ChunkReply)
    }
    return out
  }

  const cancels = (): number => sent.filter(({ cancel }) => cancel !== undefined).length

  it('are read from the same node as long as bytes arrive', async () => {
    const one = await read(20, 20_000)
    expect([sent.length, cancels()]).deep.equal([1, 0])
    one.answer()
    await one.over
    expect(one.given).equal(65_536)
  })

  it('are not waited for when the link is fast and only their disk is silent', async () => {
    await read(2000, 1_900)
    expect(cancels()).equal(0)
    pass(600, () => {
      traffic = { ...traffic, receivedBytes: traffic.receivedBytes + 50 * 2000 }
    })
    expect(cancels()).equal(1)
  })
})
