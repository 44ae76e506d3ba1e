/** What the SDK says when it gives up on a cluster that may be healthy. */

import { expect } from 'chai'
import { asStoreError, StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { FakeMeta } from '../fakes/cluster.ts'
import { storePerTest } from '../fakes/store-per-test.ts'

async function failureOf(work: Promise<unknown>): Promise<StoreError> {
  const error = await work.then(
    () => undefined,
    (reason: unknown) => asStoreError(reason, 'test'),
  )
  return error ?? expect.fail('the call succeeded')
}

describe('store with unreachable nodes', () => {
  const test = storePerTest({ retryMs: 20_000 })

  it('names the address when a put times out', async () => {
    for (const node of test.cluster.storage.slice(1)) node.kill()
    const error = await failureOf(test.store.put('photos', 'cat', new Uint8Array(10), { timeoutMs: 5000 }))
    expect(error.code).to.equal('TIMEOUT')
    expect(error.message).to.match(/s[23] at storage-[23]:7000/)
  })

  it('does not claim that there is no leader when no meta node answered', async () => {
    await test.store.buckets.list()
    test.cluster.meta.before = () => 'break'
    const error = await failureOf(test.store.buckets.list())
    expect(error.code).to.equal('NO_QUORUM')
    expect(error.message).to.match(/no meta node answered within \d+ s/)
  })

  describe('whose leader answers UNAVAILABLE', () => {
    const refusal = new StoreError('UNAVAILABLE', 'machine b does not answer', { details: { isFromLeader: true } })

    /** The call is cut off by the follower's answer number `redirects`, after a member that is down. */
    async function failureAfter(redirects: number, leaderAnswer: (redirected: number) => StoreError | 'break') {
      const { cluster } = test
      const time = new AbortController()
      const follower = new FakeMeta('follower:7400', cluster.storage, metaMethods.session)
      let redirected = 0
      follower.before = () => {
        if (++redirected === redirects) time.abort(new StoreError('TIMEOUT', 'the time is over'))
        return new StoreError('NOT_LEADER', 'ask the leader', { details: { leader: ['meta:7400'] } })
      }
      cluster.net.listeners.set('follower:7400', follower.listen)
      const client = createClient(cluster.env, { meta: ['meta:7400', 'down:7400', 'follower:7400'] })
      await client.buckets.list()
      cluster.meta.before = () => leaderAnswer(redirected)
      return await failureOf(client.buckets.list({ signal: time.signal })).finally(() => client.close())
    }

    it('reports that answer when its retries end', async () => {
      test.cluster.meta.before = () => refusal
      expect(await failureOf(test.store.buckets.list())).to.include({ code: 'UNAVAILABLE', message: refusal.message })
    })

    it('reports that answer although it has asked other members since', async () => {
      expect(await failureAfter(3, () => refusal)).to.include({ code: 'UNAVAILABLE', message: refusal.message })
    })

    it('reports NO_QUORUM if the leader has gone since', async () => {
      const error = await failureAfter(4, (redirected) => (redirected < 2 ? refusal : 'break'))
      expect(error.code).to.equal('NO_QUORUM')
    })
  })
})
