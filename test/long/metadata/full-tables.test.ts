/** A new client reads and frees space while the tables of client sessions and writer leases are full. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { connect } from '../../../src/main/index.ts'
import { MetaClient } from '../../../src/sdk/meta/session.ts'
import { codeOf } from '../../support/outcomes.ts'
import { type SmallCluster, startSmallCluster } from '../../support/s3/cluster.ts'

async function repeatUntilRefused(call: () => Promise<unknown>): Promise<void> {
  const caller = async (): Promise<void> => {
    let code = 'none'
    while (code === 'none') code = await codeOf(call())
    expect(code).to.equal('OVERLOADED')
  }
  await Promise.all(Array.from({ length: 250 }, caller))
}

describe('shortage: full session and lease tables', () => {
  let cluster: SmallCluster

  before(async () => {
    cluster = await startSmallCluster()
    const { store } = cluster
    await store.buckets.create('data')
    await store.put('data', 'key', 'content')
    await store.volumes.create('disk', { size: 1 << 20, fill: (volume) => volume.write(0, randomBytes(8192)) })
    const env = await createNodeEnv({ level: 'error' })
    const meta = new MetaClient(env, [cluster.meta])
    const options = { signal: new AbortController().signal, final: () => true }
    try {
      await repeatUntilRefused(() => meta.call('openSession', { session: randomBytes(16).toString('hex') }, options))
      await repeatUntilRefused(() => meta.call('grantLease', { ttlMs: 600_000 }, options))
    } finally {
      meta.close()
      await env.net.close()
    }
  })

  after(() => cluster?.stop())

  it('lets a new client read, delete and trim', async () => {
    const store = await connect({ meta: [cluster.meta] })
    try {
      expect(await (await store.get('data', 'key')).text()).to.equal('content')
      await store.delete('data', 'key')
      await store.buckets.delete('data')
      const volume = await store.volumes.open('disk')
      await volume.trim(0, 4096)
      await volume.close()
      await store.volumes.delete('disk')
    } finally {
      await store.close()
    }
  })
})
