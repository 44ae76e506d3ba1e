/** The buckets that a container gets from its environment. */

import { expect } from 'chai'
import { createBuckets, readPresets } from '../../../src/main/server/presets.ts'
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

describe('MINIO_KMS_SECRET_KEY', () => {
  const key = 'c2VjcmV0c2VjcmV0'

  it('gives its name and nothing else', () => {
    const presets = readPresets({ MINIO_KMS_SECRET_KEY: `my-key:${key}` })
    expect(presets).to.eql({ rootKey: undefined, kmsKey: 'my-key', buckets: [], warnings: [] })
  })

  it('stops no start if it is not valid, and is not repeated', () => {
    const values = [key, `:${key}`, `a b:${key}`, `a:${key}:c`].map((value) => ({ MINIO_KMS_SECRET_KEY: value }))
    for (const environment of [...values, { MINIO_KMS_SECRET_KEY_FILE: `name:${key}` }]) {
      const { kmsKey, warnings } = readPresets(environment)
      expect([kmsKey, warnings.length]).to.eql([undefined, 1])
      expect(warnings[0]).to.include('is ignored').and.not.include(key)
    }
  })
})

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
