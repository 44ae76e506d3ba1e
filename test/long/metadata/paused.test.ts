/**
 * A storage node is paused (SIGSTOP) or killed during a transfer. Although a paused node keeps its connections open,
 * reads and writes fail over to other nodes within seconds.
 */

import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'

const MiB = 1024 * 1024
const size = 64 * MiB

describe('real processes: paused nodes', () => {
  let cluster: TestCluster
  let store: Store
  const bytes = content(5, size)
  const sum = sha256(bytes)

  before(async () => {
    cluster = await TestCluster.start()
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('pauses')
    await store.put('pauses', 'before', bytes, { write: 'all' })
  })

  after(async () => {
    process.kill(cluster.pid('s1'), 'SIGCONT')
    await store?.close()
    await cluster?.stop()
  })

  /** Yields `bytes` in pieces, and calls `harm` after a third of them. */
  async function* harmed(harm: () => void): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < size; at += MiB) {
      if (at === 20 * MiB) harm()
      yield bytes.subarray(at, at + MiB)
    }
  }

  async function read(key: string): Promise<string> {
    return sha256(await (await store.get('pauses', key)).bytes())
  }

  it('fails reads and writes over to other nodes', async () => {
    const object = await store.get('pauses', 'before')
    const parts: Uint8Array[] = []
    let longestMs = 0
    let lastMs = performance.now()
    for await (const part of object.stream()) {
      if (parts.length === 0) process.kill(cluster.pid('s1'), 'SIGSTOP')
      longestMs = Math.max(longestMs, performance.now() - lastMs)
      lastMs = performance.now()
      parts.push(new Uint8Array(part))
    }
    expect(sha256(Buffer.concat(parts))).to.equal(sum)
    expect(longestMs).to.be.lessThan(5000)
    const startMs = performance.now()
    const put = await store.put('pauses', 'during', bytes, { write: 'all' })
    expect(put.durable).to.equal(3)
    expect(performance.now() - startMs).to.be.lessThan(20_000)
    expect(await read('during')).to.equal(sum)
    process.kill(cluster.pid('s1'), 'SIGCONT')
    await cluster.untilUp()
  })

  /** Runs eight concurrent gets of 4 KiB for `forMs`, and returns their sorted latencies. */
  async function smallGets(forMs: number): Promise<number[]> {
    const times: number[] = []
    const endMs = performance.now() + forMs
    const lane = async (first: number): Promise<void> => {
      for (let i = first; performance.now() < endMs; i++) {
        const startMs = performance.now()
        expect((await (await store.get('pauses', `small${i % 40}`)).bytes()).length).to.equal(4096)
        times.push(performance.now() - startMs)
      }
    }
    await Promise.all(Array.from({ length: 8 }, (_, at) => lane(at)))
    return times.sort((a, b) => a - b)
  }

  it('keeps the latency of small reads low while a node is paused', async () => {
    const p99 = (times: readonly number[]): number => times[Math.floor(times.length * 0.99)] ?? 0
    for (let i = 0; i < 40; i++) await store.put('pauses', `small${i}`, content(i, 4096), { write: 'all' })
    await smallGets(1_000)
    const healthyMs = p99(await smallGets(2_000))
    process.kill(cluster.pid('s1'), 'SIGSTOP')
    const paused = await smallGets(4_000)
    process.kill(cluster.pid('s1'), 'SIGCONT')
    expect(p99(paused)).to.be.lessThan(3 * Math.max(healthyMs, 20))
    expect(paused.at(-1), 'the longest').to.be.lessThan(1_500)
    await cluster.untilUp()
  })

  it('stores with every write concern when a node is paused in the middle of the put', async () => {
    for (const write of ['quorum', 'all'] as const) {
      const body = harmed(() => process.kill(cluster.pid('s1'), 'SIGSTOP'))
      const startMs = performance.now()
      const put = await store.put('pauses', write, body, { write })
      expect(put.durable, write).to.be.at.least(write === 'all' ? 3 : 2)
      expect(performance.now() - startMs, write).to.be.lessThan(20_000)
      expect(await read(write), write).to.equal(sum)
      process.kill(cluster.pid('s1'), 'SIGCONT')
      await cluster.untilUp()
    }
  })

  it('replaces a node that is killed in the middle of a put, unnoticed', async () => {
    let killed: Promise<unknown> | undefined
    const body = harmed(() => {
      killed = cluster.kill('s2')
    })
    const put = await store.put('pauses', 'killed', body, { write: 'all' })
    await killed
    expect(put.durable).to.equal(3)
    expect(await read('killed')).to.equal(sum)
    cluster.startNode('s2')
    await cluster.untilUp()
  })
})
