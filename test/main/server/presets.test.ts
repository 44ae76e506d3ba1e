/** The buckets that a container gets from its environment. */

import { expect } from 'chai'
import { createBuckets } from '../../../src/main/server/presets.ts'
import { type ErrorCode, StoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { SavedState } from '../../../src/server/start/saved-state.ts'

/** The first request for the bucket `two` fails with `code`. */
async function startWith(code: ErrorCode): Promise<{ buckets: string[]; said: string[] }> {
  const failures = [new StoreError(code, 'why')]
  const create = async (name: string): Promise<void> => {
    if (name === 'two') for (const failure of failures.splice(0)) throw failure
  }
  const store = { buckets: { create }, close: async () => undefined } as unknown as Store
  const [current, said] = [{ buckets: [] }, [] as string[]]
  const state = { current, update: async (change: object) => Object.assign(current, change) } as unknown as SavedState
  const say = (line: string): void => void said.push(line)
  await createBuckets({ buckets: ['one', 'two'] }, async () => store, state, say, new AbortController().signal)
  return { ...current, said }
}

describe('the preset buckets', () => {
  it('wait for a cluster that has no leader yet', async () => {
    expect(await startWith('NO_QUORUM')).to.eql({
      buckets: ['one', 'two'],
      said: ['HOLDFAST_BUCKETS waits for the cluster: why'],
    })
  })

  it('do not hold up the start if the cluster refuses one', async () => {
    expect(await startWith('NO_SPACE')).to.eql({ buckets: ['one'], said: ['HOLDFAST_BUCKETS: why'] })
  })
})
