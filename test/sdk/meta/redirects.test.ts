/** Meta nodes that name each other as the leader: the client does not loop forever, and its command is applied once. */

import { expect } from 'chai'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { createFakeCluster, FakeMeta } from '../fakes/cluster.ts'

function notLeader(leader: string): StoreError {
  return new StoreError('NOT_LEADER', `ask ${leader}`, { details: { leader: [leader] } })
}

describe('redirects', () => {
  it('in a circle end with NO_QUORUM in time, after few calls (scenario 86)', async () => {
    const cluster = await createFakeCluster(1)
    const other = new FakeMeta('other:7400', [], metaMethods.session)
    cluster.net.listeners.set(other.address, other.listen)
    cluster.meta.before = () => notLeader('other:7400')
    other.before = () => notLeader('meta:7400')
    const store = createClient(cluster.env, { meta: ['meta:7400', 'other:7400'], retryMs: 3000 })
    const failure: unknown = await store.put('photos', 'cat', '').catch((error: unknown) => error)
    expect(isStoreError(failure) && failure.code, String(failure)).to.equal('NO_QUORUM')
    expect(isStoreError(failure) && failure.outcome).to.equal('definite')
    expect(cluster.meta.calls.length + other.calls.length).to.be.within(4, 100)
    expect(cluster.meta.objects.size).to.equal(0)
    await store.close()
  })

  it('before a commit that times out do not make its outcome definite', async () => {
    const cluster = await createFakeCluster(1)
    let commits = 0
    cluster.meta.before = (request) => {
      if (!request.commit) return undefined
      return ++commits === 1 ? notLeader('meta:7400') : 'hang'
    }
    const store = createClient(cluster.env, { meta: ['meta:7400'] })
    const failure: unknown = await store.put('photos', 'cat', '', { timeoutMs: 1500 }).catch((error: unknown) => error)
    expect(commits).to.equal(2)
    expect(isStoreError(failure) && failure.outcome, String(failure)).to.equal('unknown')
    await store.close()
  })

  it('and lost replies on the way to the leader apply a command once (scenario 86)', async () => {
    const cluster = await createFakeCluster(1)
    const other = new FakeMeta('other:7400', [], metaMethods.session)
    cluster.net.listeners.set(other.address, other.listen)
    other.before = () => notLeader('meta:7400')
    let commits = 0
    cluster.meta.before = (request) => {
      if (request.commit === null || request.commit === undefined) return undefined
      commits++
      if (commits === 1) return 'break-after' // done, and the answer lost
      return commits <= 4 ? notLeader('other:7400') : undefined
    }
    const store = createClient(cluster.env, { meta: ['other:7400', 'meta:7400'], retryMs: 5000 })
    const put = await store.put('photos', 'cat', '', { ifAbsent: true })
    expect(commits).to.be.greaterThan(4)
    expect(put.version).to.equal(1)
    expect(cluster.meta.objects.size).to.equal(1)
    await store.close()
  })

  it('are not needed to skip an address that is no longer a meta node', async () => {
    const cluster = await createFakeCluster(1)
    cluster.net.listeners.set('storage:7400', (_path, stream) => {
      stream.break(new StoreError('INCOMPATIBLE_VERSION', 'the node does not implement this call'))
      return { onBytes: () => undefined, onGone: () => undefined }
    })
    const store = createClient(cluster.env, { meta: ['storage:7400', 'meta:7400'], retryMs: 3000 })
    expect((await store.put('photos', 'cat', '')).version).to.equal(1)
    await store.close()
    const lost = createClient(cluster.env, { meta: ['storage:7400'], retryMs: 500 })
    const failure: unknown = await lost.put('photos', 'cat', '').catch((error: unknown) => error)
    expect(String(failure)).to.include('no meta node answers at storage:7400 (the node does not implement this call)')
    await lost.close()
  })
})
