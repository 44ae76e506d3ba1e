/**
 * Reads with replicas that hang, are slow, are corrupt or fail: how long a reader waits, and which requests it sends.
 */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import type { FakeStorage } from '../fakes/storage.ts'
import { settle, timed as timedBy } from '../fakes/virtual-time.ts'

const MiB = 1024 * 1024
const never = Number.POSITIVE_INFINITY

describe('reads', () => {
  let clock: ManualClock
  let cluster: FakeCluster
  let store: Store

  const timed = <T>(work: Promise<T>, stepMs?: number): Promise<{ value: T; tookMs: number }> =>
    timedBy(clock, work, stepMs)

  async function read(key: string): Promise<Uint8Array> {
    return (await store.get('photos', key)).bytes()
  }

  const gets = (): number => cluster.storage.reduce((sum, node) => sum + node.gets, 0)
  const cancels = (): number => cluster.storage.reduce((sum, node) => sum + node.cancels, 0)

  /** Every node but `odd` takes `usualMs` for a frame; `odd` takes `oddMs`. */
  function pace(usualMs: number, odd?: FakeStorage, oddMs: (id: number, frame: number) => number = () => never): void {
    for (const node of cluster.storage) node.frameMs = node === odd ? oddMs : () => usualMs
  }

  beforeEach(async () => {
    clock = new ManualClock()
    cluster = await createFakeCluster(3, clock)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 60_000 })
  })

  afterEach(async () => {
    await timed(store.close(), 100)
  })

  describe('of small objects', () => {
    const small = new Uint8Array(randomBytes(4096))

    beforeEach(async () => {
      await timed(store.put('photos', 'cat', small, { write: 'all' }))
      pace(2)
      for (let i = 0; i < 70; i++) await timed(read('cat'))
      for (const node of cluster.storage) node.gets = 0
    })

    it('need one message to meta and one to a storage node', async () => {
      cluster.meta.calls.length = 0
      await timed(read('cat'))
      expect(cluster.meta.calls).to.deep.equal(['openObject'])
      expect(gets()).to.equal(1)
      expect(cancels()).to.equal(0)
    })

    it('wait briefly for a hung node once, and not at all while it stays hung', async () => {
      const [hung] = cluster.storage as [FakeStorage]
      pace(2, hung)
      const times: number[] = []
      for (let i = 0; i < 200; i++) times.push((await timed(read('cat'))).tookMs)
      times.sort((a, b) => a - b)
      expect(times.at(-1), 'the longest').to.be.lessThan(20)
      expect(times.at(-2), 'the second longest').to.equal(2)
      // The first replica is chosen at random: the second read waits for the node to come back.
      expect(hung.gets, 'the one that was late, and one that waits').to.be.within(1, 2)
    })

    it('come back to the node as soon as it answers again', async () => {
      const [hung] = cluster.storage as [FakeStorage]
      pace(2, hung)
      for (let i = 0; i < 20; i++) await timed(read('cat'))
      hung.gets = 0
      pace(2)
      for (let i = 0; i < 200; i++) {
        clock.advance(50)
        await timed(read('cat'))
      }
      // The replica is chosen at random, so a node gets a third on average. A node that stays down is asked once or
      // twice.
      expect(hung.gets).to.be.greaterThan(5)
    })

    it('hedge at most one read in twenty, plus a small burst, when the whole cluster is slow', async () => {
      pace(40)
      for (let i = 0; i < 200; i++) await timed(read('cat'))
      expect(gets() - 200).to.be.within(1, 200 / 20 + 16)
    })

    it('are not hedged in an overloaded cluster', async () => {
      const [busy] = cluster.storage as [FakeStorage]
      busy.onGetFrame = () => new StoreError('OVERLOADED', 'too much to do')
      while (busy.gets === 0) await timed(read('cat'))
      for (const node of cluster.storage) node.gets = 0
      busy.onGetFrame = (_, __, bytes) => bytes
      pace(60)
      await timed(Promise.all(Array.from({ length: 10 }, () => read('cat'))))
      expect(gets()).to.equal(10)
    })

    it('retry overloaded nodes no sooner than they ask', async () => {
      const busy = new StoreError('OVERLOADED', 'too much to do', { details: { retryAfterMs: 700 } })
      for (const node of cluster.storage) node.onGetFrame = (_, __, bytes) => (gets() <= 3 ? busy : bytes)
      expect((await timed(read('cat'))).tookMs).to.be.within(700, 1_500)
    })
  })

  describe('of a large chunk', () => {
    const bytes = new Uint8Array(randomBytes(4 * MiB))

    beforeEach(async () => {
      await timed(store.put('photos', 'cat', bytes, { write: 'all' }))
      pace(2)
      for (let i = 0; i < 10; i++) await timed(read('cat'))
    })

    interface End {
      readonly name: string
      /** The time per frame of the first node asked, and how it alters the frame. */
      readonly frameMs?: (frame: number) => number
      readonly part?: (frame: number, part: Uint8Array) => Uint8Array | 'break'
      /** Bytes that nodes send at once. */
      readonly frameBytes?: number
      readonly code?: string
    }
    const ends: End[] = [
      {
        name: 'resets the connection',
        part: (frame, part) => (frame === 3 ? 'break' : part),
        code: 'UNAVAILABLE',
      },
      { name: 'falls silent', frameMs: (frame) => (frame < 3 ? 2 : never) },
      { name: 'goes on at a trickle', frameMs: (frame) => (frame < 3 ? 2 : 900) },
      { name: 'sends little at a time, but that often', frameMs: () => 3, frameBytes: limits.blockBytes },
      {
        name: 'sends a block that does not match its sum',
        part: (frame, part) => {
          if (frame === 3) part[70_000] = (part[70_000] ?? 0) ^ 1
          return part
        },
        code: 'CORRUPT',
      },
    ]
    for (const { name, frameMs, part, frameBytes, code } of ends) {
      it(`continue at the same offset from another replica when a node ${name}`, async () => {
        let bad: FakeStorage | undefined
        for (const node of cluster.storage) {
          node.frameMs = (_, frame) => {
            if (bad === undefined && frameBytes !== undefined) node.frameBytes = frameBytes
            bad ??= node
            return node === bad ? (frameMs?.(frame) ?? 2) : 2
          }
          node.onGetFrame = (_, frame, bytesOfFrame) =>
            node === bad ? (part?.(frame, bytesOfFrame) ?? bytesOfFrame) : bytesOfFrame
          node.sentBytes = 0
        }
        const { value, tookMs } = await timed(read('cat'))
        expect(Buffer.compare(value, bytes)).to.equal(0)
        expect(tookMs).to.be.lessThan(40)
        const sent = cluster.storage.reduce((sum, node) => sum + node.sentBytes, 0)
        expect(sent, 'what was verified is not read again').to.be.within(bytes.length, bytes.length + limits.frameBytes)
        expect(cluster.meta.reports).to.deep.equal(
          code === undefined ? [] : [{ chunk: cluster.meta.reports[0]?.chunk, disk: bad?.disk, code }],
        )
      })
    }

    it('succeed when every replica is slower than the silence timeout', async () => {
      pace(2_500)
      const { value } = await timed(read('cat'), 50)
      expect(Buffer.compare(value, bytes)).to.equal(0)
    })
  })

  describe('that end early', () => {
    const bytes = new Uint8Array(16 * MiB)

    beforeEach(async () => {
      await timed(store.put('photos', 'big', bytes, { write: 'all' }))
      pace(5)
      for (const node of cluster.storage) {
        node.gets = 0
        node.cancels = 0
      }
    })

    async function stopped(): Promise<void> {
      await settle()
      expect(cancels()).to.equal(gets())
      const sent = cluster.storage.reduce((sum, node) => sum + node.sentBytes, 0)
      clock.advance(1000)
      await settle()
      expect(cluster.storage.reduce((sum, node) => sum + node.sentBytes, 0)).to.equal(sent)
    }

    it('stop the nodes when the caller cancels', async () => {
      const controller = new AbortController()
      const object = (await timed(store.get('photos', 'big', { signal: controller.signal }))).value
      const reading = object.bytes().catch((error: unknown) => error)
      await settle()
      expect(gets()).to.be.greaterThan(0)
      controller.abort()
      const error = await reading
      expect(isStoreError(error) && error.code).to.equal('CANCELLED')
      await stopped()
    })

    it('stop the nodes at the deadline', async () => {
      const object = (await timed(store.get('photos', 'big', { timeoutMs: 7 }))).value
      const { value: error, tookMs } = await timed(object.bytes().catch((reason: unknown) => reason))
      expect(isStoreError(error)).to.equal(true)
      expect(tookMs).to.be.within(7, 8)
      await stopped()
    })

    it('stop the nodes when the reader leaves the stream', async () => {
      const stream = (await timed(store.get('photos', 'big'))).value.stream()
      await timed(stream.next())
      await stream.return()
      await stopped()
    })
  })

  describe('of many open streams', () => {
    it('hold only the budget plus a small part each when nobody consumes them', async () => {
      await timed(store.put('photos', 'big', new Uint8Array(16 * MiB), { write: 'all' }))
      for (const node of cluster.storage) node.sentBytes = 0
      const streams = await Promise.all(
        Array.from({ length: 60 }, async () => (await store.get('photos', 'big')).stream()),
      )
      await Promise.all(streams.map((stream) => stream.next()))
      clock.advance(10)
      await settle()
      const sent = cluster.storage.reduce((sum, node) => sum + node.sentBytes, 0)
      expect(sent).to.be.at.most(64 * MiB + 60 * 256 * 1024)
      // A stream that continues is served, although the others hold the budget.
      const last = streams.at(-1) as AsyncGenerator<Uint8Array>
      let got = 0
      for await (const piece of last) got += piece.length
      expect(got).to.be.greaterThan(15 * MiB)
      await Promise.all(streams.map((stream) => stream.return(undefined)))
    })

    it('read no more than a range and the blocks it lies in', async () => {
      await timed(store.put('photos', 'big', new Uint8Array(16 * MiB), { write: 'all' }))
      for (const node of cluster.storage) node.sentBytes = 0
      const range = [5 * MiB - 1, 5 * MiB] as const
      const object = await store.get('photos', 'big', { range })
      let got = 0
      for await (const piece of object.stream()) got += piece.length
      expect(got).to.equal(2)
      expect(cluster.storage.reduce((sum, node) => sum + node.sentBytes, 0)).to.equal(2 * limits.blockBytes)
    })
  })

  describe('of an object that was opened before', () => {
    beforeEach(async () => {
      await timed(store.put('photos', 'cat', 'meow', { write: 'all' }))
      await read('cat')
    })

    it('ask whether it is still that version, and follow a change at once', async () => {
      let full = 0
      cluster.meta.before = ({ openObject }) => {
        if (openObject && openObject.knownVersion === 0) full++
        return undefined
      }
      expect(Buffer.from(await read('cat')).toString()).to.equal('meow')
      expect(full).to.equal(0)
      const other = createClient(cluster.env, { meta: ['meta:7400'] })
      await timed(other.put('photos', 'cat', 'purr', { write: 'all' }))
      expect(Buffer.from(await read('cat')).toString()).to.equal('purr')
      await timed(other.delete('photos', 'cat'))
      const error: unknown = await read('cat').catch((reason: unknown) => reason)
      expect(isStoreError(error) && error.code).to.equal('NOT_FOUND')
      await timed(other.close(), 100)
    })

    it('understand an older node, that always answers in full', async () => {
      cluster.meta.knowsVersions = false
      expect(Buffer.from(await read('cat')).toString()).to.equal('meow')
    })

    it('refresh replica locations after a while', async () => {
      const known: number[] = []
      cluster.meta.before = ({ openObject }) => {
        if (openObject) known.push(openObject.knownVersion)
        return undefined
      }
      clock.advance(9_000)
      await read('cat')
      clock.advance(1_000)
      await read('cat')
      expect(known).to.deep.equal([1, 0])
    })
  })
  it('of a chunk look up its location once, and again when it has moved', async () => {
    await timed(store.put('photos', 'cat', 'meow', { write: 'all' }))
    const id = (65_536).toString(16)
    cluster.meta.calls.length = 0
    for (let i = 0; i < 3; i++) expect(Buffer.from(await store.chunks.get(id)).toString()).to.equal('meow')
    expect(cluster.meta.calls).to.deep.equal(['statChunk'])
    const moved = cluster.storage[0] as FakeStorage
    for (const node of cluster.storage.slice(1)) node.chunks.clear()
    expect(Buffer.from(await store.chunks.get(id)).toString()).to.equal('meow')
    moved.chunks.clear()
    cluster.meta.objects.clear()
    const { value: error } = await timed(store.chunks.get(id).catch((reason: unknown) => reason))
    expect(isStoreError(error) && error.code).to.equal('NOT_FOUND')
  })
})
