/** The client tells the metadata service about abandoned calls, so that it can stop working on them. */

import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { turnsUntil } from '../../support/turns.ts'

describe('an abandoned call', () => {
  let cluster: FakeCluster
  let store: Store
  /** Open requests that the service received and leaves unanswered. */
  let opens: holdfast.v1.MetaRequest[]

  beforeEach(async () => {
    cluster = await createFakeCluster(3)
    store = createClient(cluster.env, { meta: ['meta:7400'] })
    opens = []
    cluster.meta.before = (request) => {
      if (request.body !== 'openObject') return undefined
      opens.push(request)
      return 'hang'
    }
  })

  afterEach(() => store.close())

  const codeOf = (call: Promise<unknown>): Promise<unknown> =>
    call.then(
      () => 'done',
      (error: unknown) => (isStoreError(error) ? error.code : error),
    )

  it('is cancelled at the node, when the caller aborts it', async () => {
    const controller = new AbortController()
    const code = codeOf(store.stat('photos', 'cat', { signal: controller.signal }))
    await turnsUntil(() => opens.length > 0)
    expect(opens[0]?.timeoutMs).equal(0)
    controller.abort()
    expect(await code).equal('CANCELLED')
    await turnsUntil(() => cluster.meta.cancelled.length > 0)
    expect(cluster.meta.cancelled).deep.equal([opens[0]?.call])
  })

  it('has sent its timeout to the node', async () => {
    expect(await codeOf(store.stat('photos', 'cat', { timeoutMs: 150 }))).equal('TIMEOUT')
    expect(opens[0]?.timeoutMs).within(1, 150)
    await turnsUntil(() => cluster.meta.cancelled.length > 0)
  })
})
