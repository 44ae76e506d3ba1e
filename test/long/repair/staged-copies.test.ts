/** The result of a put when storage nodes are permanently lost during an upload of more than one manifest page. */

import { rm } from 'node:fs/promises'
import { expect } from 'chai'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { limits } from '../../../src/model/limits.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { PutOptions, PutResult, Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'

const chunkBytes = limits.blockBytes
const chunks = limits.pageChunksMax + 10

describe('real processes: replicas lost between staging and commit of a large object', () => {
  let cluster: TestCluster
  let store: Store

  beforeEach(async () => {
    // Repair is delayed, so that only the put creates replicas.
    const metaFlags = ['--down-after', '4s', '--repair-wait-degraded', '10m', '--repair-wait-at-risk', '10m']
    cluster = await TestCluster.start({ meta: 1, storage: 5, zones: 5, metaFlags })
    store = createClient(await createNodeEnv({ level: 'error' }), { meta: cluster.meta, chunkBytes })
    await store.buckets.create('large')
  })

  afterEach(async () => {
    await store?.close()
    await cluster?.stop()
  })

  /** Puts a stream, and destroys the nodes `lost` and their disks before its last chunk. */
  function putWhileLosing(lost: readonly string[], options: PutOptions): Promise<PutResult> {
    let stored = 0
    async function* body(): AsyncGenerator<Uint8Array> {
      for (let i = 1; i < chunks; i++) yield new Uint8Array(chunkBytes).fill(i)
      await until('most is stored', async () => stored === (chunks - 1) * chunkBytes)
      for (const id of lost) {
        await cluster.kill(id)
        await rm(cluster.node(id).directory, { recursive: true })
      }
      await until('they are down', async () => {
        const { nodes } = await store.admin.status()
        return nodes.filter(({ health }) => health === 'down').length === lost.length
      })
      yield new Uint8Array(chunkBytes)
    }
    return store.put('large', 'object', body(), { ...options, onProgress: (bytes) => void (stored = bytes) })
  }

  it('are rebuilt from the remaining replicas', async () => {
    expect(await putWhileLosing(['s1'], { replicas: 3, write: 'all' })).to.include({ durable: 3, chunks })
    const { chunks: all } = await store.stat('large', 'object')
    for (const { replicas } of all) {
      const left = replicas.filter(({ node, state }) => node !== 's1' && state === 'current')
      expect(left).to.have.length(3)
    }
    expect((await (await store.get('large', 'object')).bytes()).length).to.equal(chunks * chunkBytes)
  })

  it('fail the put definitely if none remains, and leave no object', async () => {
    const failure = await failureOf(putWhileLosing(['s1', 's2'], { replicas: 2, write: 'all' }))
    expect([failure.code, failure.outcome]).to.deep.equal(['FENCED', 'definite'])
    expect((await failureOf(store.stat('large', 'object'))).code).to.equal('NOT_FOUND')
  })
})
