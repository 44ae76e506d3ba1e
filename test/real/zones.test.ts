/** The loss of a whole zone loses no put that was acknowledged while both zones were up, or repaired since. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { connect } from '../../src/main/index.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { TestCluster } from '../support/cluster.ts'
import { until } from '../support/processes.ts'

describe('real processes: zones', () => {
  let cluster: TestCluster
  let store: Store
  const bodies = new Map<string, Buffer>()

  before(async () => {
    cluster = await TestCluster.start({ meta: 1 })
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('zones')
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  /** Resolves to the distinct values of `zones` in the results. */
  async function putMany(prefix: string): Promise<(number | undefined)[]> {
    const results = await Promise.all(
      Array.from({ length: 40 }, (_, i) => {
        const body = randomBytes(2000)
        bodies.set(`${prefix}/${i}`, body)
        return store.put('zones', `${prefix}/${i}`, body)
      }),
    )
    return [...new Set(results.map(({ zones }) => zones))]
  }

  it('survives a restart of one zone during puts, followed by the loss of the other', async () => {
    const { nodes } = await store.admin.status()
    const first = nodes.filter(({ zone }) => zone === nodes[0]?.zone).map(({ id }) => id)
    const second = nodes.filter(({ id }) => !first.includes(id)).map(({ id }) => id)
    expect(await putMany('before')).to.deep.equal([2])

    await Promise.all(second.map((id) => cluster.kill(id)))
    expect(await putMany('during')).to.deep.equal([1])
    await until('status reports every chunk in one zone', async () => {
      const { chunks, summary } = await store.admin.status()
      return chunks.singleZone === bodies.size && /^[a-z-]+: 80 chunks in one zone only/.test(summary)
    })

    for (const id of second) cluster.startNode(id)
    await cluster.untilUp()
    await until('repair is done', async () => (await store.admin.status()).chunks.singleZone === 0)
    await until('puts use both zones again', async () => (await store.put('zones', 'probe', 'x')).zones === 2)
    expect(await putMany('after')).to.deep.equal([2])

    await Promise.all(first.map((id) => cluster.kill(id)))
    for (const [key, body] of bodies) {
      expect(body.equals(await (await store.get('zones', key)).bytes()), key).to.equal(true)
    }
  })
})
