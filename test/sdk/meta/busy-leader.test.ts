/** A leader that answers pings at once, and needs longer than one attempt for a call. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { MetaClient } from '../../../src/sdk/meta/session.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { codeOf } from '../../support/outcomes.ts'
import { createFakeCluster, FakeMeta } from '../fakes/cluster.ts'

/** After `handoverMs`, the follower leads. */
async function askLeader(answerMs: number, handoverMs = Infinity) {
  const { env, net, meta } = await createFakeCluster(1)
  const follower = new FakeMeta('follower:7400', [], metaMethods.session)
  const startMs = env.clock.monotonicMs()
  const notLeader = new StoreError('NOT_LEADER', 'ask the leader', { details: { leader: [meta.address] } })
  follower.before = () => (env.clock.monotonicMs() - startMs < handoverMs ? notLeader : undefined)
  net.listeners.set(follower.address, follower.listen)
  net.listeners.set(meta.address, (path, control) => {
    const peer = meta.listen(path, control)!
    const onBytes = (bytes: Uint8Array): void => {
      if (!metaMethods.session.decodeRequest(bytes).listBuckets) return peer.onBytes(bytes)
      env.clock.after(answerMs, () => peer.onBytes(bytes))
    }
    return { ...peer, onBytes }
  })
  const client = new MetaClient(env, [meta.address, follower.address])
  const code = await codeOf(client.call('listBuckets', {}, { signal: new AbortController().signal }))
  client.close()
  return { code, tookMs: env.clock.monotonicMs() - startMs }
}

describe('a call to a busy leader', () => {
  for (const answerMs of [3000, 10_000]) {
    it(`succeeds if the answer takes ${answerMs} ms`, async () => {
      expect((await askLeader(answerMs)).code).to.equal('none')
    })
  }

  it('reaches the next leader if the longer attempt hangs', async () => {
    expect((await askLeader(26_000, 10_000)).code).to.equal('none')
  })

  it('fails when the time for retries has passed', async () => {
    const { code, tookMs } = await askLeader(26_000)
    expect(code).to.equal('TIMEOUT')
    expect(tookMs).to.be.within(20_000, 25_000)
  })
})
