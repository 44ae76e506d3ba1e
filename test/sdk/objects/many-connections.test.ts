/** One client serves many slow callers, as in a gateway. */

import { expect } from 'chai'
import { createClient } from '../../../src/sdk/client.ts'
import type { FillSource } from '../../../src/sdk/api/types.ts'
import { content } from '../../support/content.ts'
import { createFakeCluster } from '../fakes/cluster.ts'
import { collect, streamOf } from './kit.ts'

const KiB = 1024
const MiB = 1024 * KiB

describe('a client with many stalled callers', () => {
  it('bounds the buffers of 1,000 stalled bodies, serves other puts meanwhile, and recovers', async () => {
    const { env } = await createFakeCluster(1, 4)
    const gatherBytes = 40 * MiB
    const store = createClient(env, { meta: ['meta:7400'], gatherBytes })
    const stop = new AbortController()
    const buffers: number[] = []
    let allStalled = (): void => undefined
    const stalling = new Promise<void>((resolve) => (allStalled = resolve))
    const stalled = (): FillSource => ({
      fill: (into) => {
        if (buffers.push(into.buffer.byteLength) === 1000) allStalled()
        return new Promise(() => undefined)
      },
    })
    const options = { size: 100 * MiB, replicas: 1, signal: stop.signal }
    const puts = Promise.allSettled(
      Array.from({ length: 1000 }, (_, i) => store.put('photos', `k${i}`, stalled(), options)),
    )
    await stalling
    expect(buffers.reduce((sum, bytes) => sum + bytes)).to.be.at.most(gatherBytes + 1000 * 128 * KiB)
    const body = content(1, MiB)
    const put = async (): Promise<number> => (await store.put('photos', 'a', streamOf(body), { replicas: 1 })).chunks
    expect(await put()).to.equal(8)
    expect(await (await store.get('photos', 'a')).bytes()).to.deep.equal(body)
    stop.abort()
    await puts
    expect(await put()).to.equal(1)
    await store.close()
  })

  it('serves a read while stalled readers hold the whole read-ahead', async () => {
    const { env } = await createFakeCluster(1, 1)
    const store = createClient(env, { meta: ['meta:7400'] })
    const body = content(1, 4 * MiB)
    await store.put('photos', 'a', body, { replicas: 1 })
    const object = await store.get('photos', 'a')
    const readers = Array.from({ length: 30 }, () => object.stream())
    await Promise.all(readers.map((reader) => reader.next()))
    expect(await collect(object.stream())).to.deep.equal(body)
    await Promise.all(readers.map((reader) => reader.return()))
    await store.close()
  })

  it('reads single blocks while hundreds of readers stall, and larger parts when they have left', async () => {
    const { env } = await createFakeCluster(1, 1)
    const store = createClient(env, { meta: ['meta:7400'] })
    const body = content(1, 4 * MiB)
    await store.put('photos', 'a', body, { replicas: 1 })
    const object = await store.get('photos', 'a')
    const firstPieceBytes = async (): Promise<number> => {
      for await (const piece of object.stream()) return piece.length
      return 0
    }
    const readers = Array.from({ length: 200 }, () => object.stream())
    for (const reader of readers) await reader.next()
    expect(await firstPieceBytes()).to.equal(64 * KiB)
    expect(await collect(object.stream())).to.deep.equal(body)
    await Promise.all(readers.slice(30).map((reader) => reader.return()))
    expect(await firstPieceBytes()).to.equal(256 * KiB)
    await Promise.all(readers.map((reader) => reader.return()))
    await store.close()
  })
})
