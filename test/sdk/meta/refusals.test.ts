/** Refused credentials and failed TLS handshakes: which end a call, and after how many attempts. */

import { expect } from 'chai'
import { type ErrorCode, StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { sleep } from '../../../src/sdk/call/scope.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { createFakeCluster, FakeMeta } from '../fakes/cluster.ts'

type Cluster = Awaited<ReturnType<typeof createFakeCluster>>

function failHandshakes({ net }: Cluster, ...addresses: string[]): void {
  for (const address of addresses) {
    net.listeners.set(address, (_path, stream) => {
      stream.break(new StoreError('TLS_FAILED', `${address} is not trusted`))
      return { onBytes: () => undefined, onGone: () => undefined }
    })
  }
}

function addFollower({ net }: Cluster, address: string, leader: () => string[]): FakeMeta {
  const follower = new FakeMeta(address, [], metaMethods.session)
  follower.before = () => new StoreError('NOT_LEADER', 'ask the leader', { details: { leader: leader() } })
  net.listeners.set(address, follower.listen)
  return follower
}

function codeOf(call: Promise<unknown>): Promise<ErrorCode | 'ok'> {
  return call.then(
    () => 'ok',
    (error: StoreError) => error.code,
  )
}

describe('a refused client', () => {
  for (const code of ['UNAUTHENTICATED', 'PERMISSION_DENIED'] as const) {
    it(`makes one attempt of a call that fails with ${code}`, async () => {
      const cluster = await createFakeCluster(1)
      cluster.meta.before = () => new StoreError(code, 'refused')
      const store = createClient(cluster.env, { meta: ['meta:7400'] })
      expect(await codeOf(store.buckets.list())).to.equal(code)
      expect(cluster.meta.calls).to.deep.equal(['listBuckets'])
      expect(await codeOf(store.admin.survey())).to.equal(code)
      await store.close()
    })
  }

  it('stops renewing its session', async () => {
    const cluster = await createFakeCluster(1, 5000)
    const store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 600_000 })
    await store.buckets.create('more')
    let keepalives = 0
    cluster.meta.before = ({ keepSession }) => {
      if (keepSession) keepalives++
      return new StoreError('UNAUTHENTICATED', 'the key was revoked')
    }
    await sleep(cluster.env.clock, 600_000, new AbortController().signal)
    expect(keepalives).to.equal(1)
    await store.close()
  })

  it('learns the cluster id without the right to read the status', async () => {
    const cluster = await createFakeCluster(1)
    cluster.meta.before = () => new StoreError('PERMISSION_DENIED', 'refused')
    const store = createClient(cluster.env, { meta: ['meta:7400'] })
    expect(await store.admin.clusterId()).to.equal('c1')
    await store.close()
  })
})

describe('a failed TLS handshake', () => {
  it('ends the call after one attempt at each address, even if a node is down', async () => {
    const cluster = await createFakeCluster(1)
    failHandshakes(cluster, 'a:7400', 'c:7400')
    const store = createClient(cluster.env, { meta: ['a:7400', 'down:7400', 'c:7400'] })
    expect(await codeOf(store.buckets.list())).to.equal('TLS_FAILED')
    // The first call also probes each address for its cluster id.
    expect(cluster.net.opened).to.equal(6)
    await store.close()
  })

  for (const reads of ['leader', 'any'] as const) {
    it(`with one node does not stop a client that reads from ${reads}`, async () => {
      const cluster = await createFakeCluster(1)
      failHandshakes(cluster, 'a:7400')
      const store = createClient(cluster.env, { meta: ['a:7400', 'meta:7400'], reads })
      await Promise.all(Array.from({ length: 20 }, () => store.buckets.list()))
      await store.close()
    })
  }

  it('with a follower does not end a call that waits for an election', async () => {
    const cluster = await createFakeCluster(1)
    failHandshakes(cluster, 'a:7400')
    const follower = addFollower(cluster, 'b:7400', () => (follower.calls.length > 4 ? ['meta:7400'] : []))
    const store = createClient(cluster.env, { meta: ['a:7400', 'b:7400'] })
    expect(await codeOf(store.buckets.list())).to.equal('ok')
    await store.close()
  })

  it('with the leader ends the call when a follower names that leader again', async () => {
    const cluster = await createFakeCluster(1)
    failHandshakes(cluster, 'a:7400')
    const follower = addFollower(cluster, 'b:7400', () => ['a:7400'])
    const store = createClient(cluster.env, { meta: ['b:7400'] })
    expect(await codeOf(store.buckets.list())).to.equal('TLS_FAILED')
    expect(follower.calls).to.have.length(2)
    await store.close()
  })
})
