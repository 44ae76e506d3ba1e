/** What the SDK says when only this client cannot reach the nodes. */

import { expect } from 'chai'
import { asStoreError, type StoreError } from '../../../src/model/errors.ts'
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
})
