/** A gateway reads a small chunk during the leader's read barrier, in a simulated cluster with security on. */

import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { Prefetch } from '../../../src/sdk/read/prefetch.ts'
import { identityOf, SecureCluster } from './kit.ts'

describe('a chunk that is named before the read barrier', () => {
  const gateway = { tls: true, node: identityOf('gateway', 'g1') }
  const { startUnconfirmed } = Prefetch.prototype
  let cluster: SecureCluster
  let admin: Store
  let offers: number

  beforeEach(async () => {
    offers = 0
    Prefetch.prototype.startUnconfirmed = function counted(page) {
      offers++
      startUnconfirmed.call(this, page)
    }
    cluster = new SecureCluster('required', 3)
    admin = await cluster.start()
    await cluster.run(admin.put('photos', 'cat', 'old bytes', { write: 'all' }))
  })

  afterEach(() => {
    Prefetch.prototype.startUnconfirmed = startUnconfirmed
  })

  it('is read with a capability, and not read again', async () => {
    const host = cluster.clientHost(gateway)
    const store = createClient(cluster.env(host), { meta: cluster.metas.map(({ address }) => address) })
    const object = await cluster.run(store.get('photos', 'cat', { prefetch: true }))
    await cluster.pass(100)
    for (const storage of cluster.storages) cluster.net.cut(host, storage.host)
    expect(await cluster.run(object.text(), 1000)).to.equal('old bytes')
    expect([offers, cluster.refusals()]).to.deep.equal([1, []])
  })

  it('is not named to a user, or to a client that has not asked', async () => {
    const credentials = await cluster.run(admin.access.users.add('ann'))
    await cluster.run(admin.access.grant('ann', 'full', 'photos/'))
    await cluster.run(cluster.client({ tls: true, credentials }).get('photos', 'cat', { prefetch: true }))
    await cluster.run(cluster.client(gateway).get('photos', 'cat'))
    expect(offers).to.equal(0)
  })

  it('is dropped if its leader has lost the quorum and the object is replaced', async () => {
    const host = cluster.clientHost(gateway)
    const store = createClient(cluster.env(host), { meta: cluster.metas.map(({ address }) => address) })
    await cluster.run(store.head('photos', 'cat'))
    const leader = cluster.metas.find(({ node }) => node?.status().role === 'leader')!
    for (const other of cluster.metas.filter((meta) => meta !== leader)) {
      cluster.net.cut(leader.host, other.host)
      cluster.net.cut(other.host, leader.host)
      cluster.net.cut(host, other.host)
    }
    let isAnswered = false
    const opening = store.get('photos', 'cat', { prefetch: true }).finally(() => (isAnswered = true))
    // The new version is too long for a prefetch, so only the confirmed answer can drop the old chunk.
    const replaced = 'n'.repeat(70_000)
    await cluster.run(admin.put('photos', 'cat', replaced))
    expect([offers, isAnswered]).to.deep.equal([1, false])
    cluster.net.heal()
    const object = await cluster.run(opening)
    expect(await cluster.run(object.range(0, 65_535).text())).to.equal(replaced.slice(0, 65_536))
  })
})
