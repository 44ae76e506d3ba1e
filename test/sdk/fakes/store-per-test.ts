/** A fresh fake cluster and client for each test of a `describe` block. */

import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from './cluster.ts'

interface PerTest {
  cluster: FakeCluster
  store: Store
  /** Replaces the store. */
  reopen(): Promise<void>
}

export function storePerTest(options: { readonly retryMs?: number } = {}): PerTest {
  const open = (): Store => createClient(fresh.cluster.env, { meta: ['meta:7400'], ...options })
  const fresh = {
    reopen: async () => {
      await fresh.store.close()
      fresh.store = open()
    },
  } as PerTest
  beforeEach(async () => {
    fresh.cluster = await createFakeCluster(3)
    fresh.store = open()
  })
  afterEach(() => fresh.store.close())
  return fresh
}
