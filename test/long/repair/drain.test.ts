/**
 * A storage node is drained and removed under load. No chunk is ever under-replicated, and the cluster forgets the
 * node.
 */

import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { expectWhole } from '../../support/fsck.ts'
import { until } from '../../support/processes.ts'
import { PutGetStream, verifyAll } from '../../support/clients/stream.ts'

describe('real processes: a node leaves', () => {
  let cluster: TestCluster
  let store: Store

  before(async () => {
    cluster = await TestCluster.start()
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('stream')
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  it('drains under load, is removed, and is rejected when it restarts', async () => {
    const stream = new PutGetStream(store, 'stream', 'drain', 200_000)
    await until('some puts acknowledged', () => stream.acknowledged >= 20)
    expect((await store.admin.nodes.drain('s1')).done).to.equal(true)
    let short = 0
    await until(
      'drained',
      async () => {
        short = Math.max(short, (await cluster.status()).chunks.degraded)
        // The disk's own count is no guide: chunks that arrived too late for a put stay until the writer lease expires.
        return (await store.admin.nodes.impact('s1')).chunks === 0
      },
      90_000,
    )
    // The check that the documentation gives operators, still under load.
    expect(await cluster.ok(['node', 'ls'])).to.match(/^s1 .*drained/m)
    const report = await stream.stop()
    expect(report.errors).to.deep.equal([])
    expect(short).to.equal(0)
    expect((await store.admin.nodes.remove('s1')).done).to.equal(true)
    await until('forgotten', async () => !(await cluster.status()).nodes.some((node) => node.id === 's1'))
    await verifyAll(store, 'stream', report.acknowledged)
    await cluster.kill('s1')
    cluster.startNode('s1')
    await until('refused', () => cluster.node('s1').running?.output().includes('was removed from the cluster') === true)
    expect((await cluster.status()).nodes.map((node) => node.id)).to.deep.equal(['s2', 's3', 's4'])
    await expectWhole(cluster)
  })
})
