/** An outdated DNS answer can connect a client to the wrong storage node. The client must not keep that stream. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { noTrace } from '../../../src/sdk/call/trace.ts'
import { ChunkStreams } from '../../../src/sdk/transport/chunk-streams.ts'
import { blockSumsOf, chunkRoot } from '../../../src/core/chunk/sums.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import type { FakeStorage } from '../fakes/storage.ts'

const bytes = new Uint8Array(100).fill(7)
const noDisk = new StoreError('NOT_FOUND', 'store a chunk: this node has no disk 1')

describe('a stream to a storage node', () => {
  let cluster: FakeCluster
  let streams: ChunkStreams
  let right: FakeStorage
  let wrong: FakeStorage

  beforeEach(async () => {
    cluster = await createFakeCluster(2, new ManualClock())
    ;[right, wrong] = cluster.storage as [FakeStorage, FakeStorage]
    wrong.onPut = () => noDisk
    streams = new ChunkStreams(cluster.env)
  })
  afterEach(() => streams.close())

  function put(address = right.address): Promise<string> {
    const { hasher } = cluster.env
    const blockSums = blockSumsOf(hasher.sumInto.bind(hasher), bytes)
    const root = chunkRoot(hasher.sumInto.bind(hasher), bytes.length, blockSums)
    const target = { disk: 1, node: 's1', addresses: [address], zone: '', health: 'up' }
    return new Promise((done) => {
      const receiver = { stored: () => done('stored'), failed: ({ code }: StoreError) => done(code) }
      streams.put(target, { id: 1, lease: 1, blockSums, root, trace: noTrace }, bytes, receiver)
    })
  }

  it('is replaced when its name leads to a node without the disk, after its other puts have ended', async () => {
    cluster.net.listeners.set(right.address, wrong.listen)
    expect(await Promise.all([put(), put()])).to.deep.equal(['NOT_FOUND', 'NOT_FOUND'])
    cluster.net.listeners.set(right.address, right.listen)
    expect(await put()).to.equal('stored')
    expect([right.streams, wrong.streams]).to.deep.equal([1, 0])
  })

  it('is kept once it has served', async () => {
    expect(await put()).to.equal('stored')
    right.onPut = () => noDisk
    expect([await put(), await put()]).to.deep.equal(['NOT_FOUND', 'NOT_FOUND'])
    expect(cluster.net.opened).to.equal(1)
  })

  it('is kept for an IP address', async () => {
    cluster.net.listeners.set('10.0.0.1:7000', wrong.listen)
    expect([await put('10.0.0.1:7000'), await put('10.0.0.1:7000')]).to.deep.equal(['NOT_FOUND', 'NOT_FOUND'])
    expect(cluster.net.opened).to.equal(1)
  })
})
