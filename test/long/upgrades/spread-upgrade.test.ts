/** Replicas and stripes that 0.3.0 placed without knowing machines are moved after the upgrade. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { cliPath, until } from '../../support/processes.ts'
import { release030 } from '../../support/released.ts'

describe('real processes: spreading the data of 0.3.0 over machines', () => {
  let cluster: TestCluster
  let store: Store

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  it('names the risk until the data has moved, and then survives the loss of a machine', async () => {
    const release = await release030()
    cluster = await TestCluster.start({ meta: 1, storage: 8, zones: 1, build: release.cli })
    store = await cluster.connect()
    await store.buckets.create('data')
    const bodies = Array.from({ length: 150 }, (_, i) => randomBytes(i < 4 ? 16 * 2 ** 20 : 1000))
    for (const [i, body] of bodies.entries()) await store.put('data', `k${i}`, body, { write: 'all' })
    await cluster.ok(['erasure', 'set', 'data', '4+2', '--after', '0s'])
    await until('conversion', async () => (await store.admin.fsck()).stripes === 4)
    await store.admin.repair.pause({ forMs: 600_000, all: true, force: true })

    await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)))
    for (const node of cluster.nodes) {
      const machine = 'aaaabbcc'.charAt(Number(node.id.slice(1)) - 1)
      Object.assign(node, { build: cliPath, args: [...node.args, '--machine', machine] })
      cluster.startNode(node.id)
    }
    await cluster.untilUp()
    await until('the upgrade', async () => (await cluster.run(['upgrade', '--yes'])).code === 0)
    await until('the risk is named', async () =>
      /^at-risk: \d+ chunks dependent on one machine/.test((await store.admin.status()).summary),
    )
    expect((await cluster.run(['doctor'])).stdout).to.contain('CHUNKS_SINGLE_MACHINE')
    await store.admin.repair.resume()
    await until('the data has moved', async () => (await store.admin.status()).verdict === 'healthy')

    await Promise.all(['s1', 's2', 's3', 's4'].map((id) => cluster.kill(id)))
    for (const [i, body] of bodies.entries()) {
      expect(body.equals(await (await store.get('data', `k${i}`)).bytes()), `k${i}`).to.equal(true)
    }
  })
})
