/** Puts whose commit would be refused are detected before their data is sent. */

import { Readable } from 'node:stream'
import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { Body, PutOptions, Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'

const chunkBytes = limits.blockBytes
const room = 4 * chunkBytes

describe('a put that its commit would refuse', () => {
  let cluster: FakeCluster
  let store: Store

  beforeEach(async () => {
    cluster = await createFakeCluster(3)
    store = createClient({ ...cluster.env, crypto: nodeCrypto }, { meta: ['meta:7400'], retryMs: 1_000, chunkBytes })
    cluster.meta.bytesMax = room
  })

  afterEach(() => store.close())

  /** Puts that were begun at any storage node. */
  const begun = (): number => cluster.storage.reduce((sum, { puts }) => sum + puts, 0)

  async function refusal(body: Body, options: PutOptions = {}, bucket = 'photos'): Promise<string> {
    return store.put(bucket, 'cat', body, options).then(
      () => 'stored',
      ({ code, outcome }: StoreError) => `${code}/${outcome}`,
    )
  }

  /** Chunk by chunk, as from a pipe. */
  const pipe = (chunks: number): Readable =>
    Readable.from(Array.from({ length: chunks }, () => new Uint8Array(chunkBytes)))

  it('sends nothing when its size is known', async () => {
    expect(await refusal(new Uint8Array(room + 1))).to.equal('QUOTA_EXCEEDED/definite')
    expect(await refusal(pipe(5), { size: 5 * chunkBytes })).to.equal('QUOTA_EXCEEDED/definite')
    expect(await refusal('x', {}, 'phtos')).to.equal('NOT_FOUND/definite')
    cluster.meta.bytesMax = 10
    expect(await refusal(new Uint8Array(11)), 'a small one').to.equal('QUOTA_EXCEEDED/definite')
    expect(begun()).to.equal(0)
  })

  it('stops when its running total exceeds the remaining quota', async () => {
    expect(await refusal(pipe(50))).to.equal('QUOTA_EXCEEDED/definite')
    expect(begun()).to.equal((3 * room) / chunkBytes)
    expect(cluster.meta.commitRequests).to.deep.equal([])
    expect(await refusal(pipe(4))).to.equal('stored')
  })

  it('is checked together with the rest of its commit', async () => {
    const puts = ['a', 'b', 'c'].map((key) => ({ put: { bucket: 'photos', key, body: new Uint8Array(room / 2) } }))
    const error = await store.commit(puts).catch((cause: unknown) => cause as StoreError)
    expect(error).to.be.instanceOf(StoreError).and.include({ code: 'QUOTA_EXCEEDED', outcome: 'definite' })
    expect(begun()).to.equal(0)
    await store.commit(puts.slice(1))
  })

  it('costs small puts a preflight call only after a failed commit, or when little quota is left', async () => {
    const small = new Uint8Array(chunkBytes / 2)
    const asked = async (): Promise<number> => {
      cluster.meta.calls.length = 0
      expect(await refusal(small)).to.equal('stored')
      return cluster.meta.calls.filter((call) => call === 'checkCommit').length
    }
    const counts: number[] = []
    for (let puts = 0; puts < 10; puts++) counts.push(await asked())
    expect(counts).to.deep.equal([1, 0, 0, 0, 0, 0, 0, 0, 1, 0])
    const full = new StoreError('QUOTA_EXCEEDED', 'others were faster', { outcome: 'definite' })
    cluster.meta.before = ({ body }) => (body === 'commit' ? full : undefined)
    expect(await refusal(small)).to.equal('QUOTA_EXCEEDED/definite')
    cluster.meta.before = () => undefined
    expect(await asked()).to.equal(1)
  })

  describe('for lack of encryption', () => {
    const required = new StoreError('INVALID_ARGUMENT', 'encrypt it', { details: { reason: 'encryption-required' } })
    const isPlain = ({ commit, checkCommit }: Parameters<FakeCluster['meta']['before']>[0]): boolean =>
      (commit ?? checkCommit)?.operations.some(({ put }) => !put?.attributes?.encryption) === true

    it('is encrypted even if it is empty and its first commit gets no answer', async () => {
      let commits = 0
      cluster.meta.before = (request) => {
        if (request.body === 'commit' && commits++ === 0) return 'break'
        return isPlain(request) ? required : undefined
      }
      expect(await refusal('')).to.equal('stored')
    })

    it('reports an outage during the check as that outage', async () => {
      let checks = 0
      cluster.meta.before = (request) => {
        if (request.body === 'checkCommit' && checks++ > 0)
          return new StoreError('NO_QUORUM', 'no leader', { outcome: 'definite' })
        return isPlain(request) ? required : undefined
      }
      expect(await refusal('')).to.equal('NO_QUORUM/definite')
    })
  })

  it('is refused only at the commit if meta does not support the preflight call', async () => {
    const unknown = new StoreError('INVALID_ARGUMENT', 'a session request without a known call')
    cluster.meta.before = ({ body }) => (body === 'checkCommit' ? unknown : undefined)
    expect(await refusal(new Uint8Array(room + 1))).to.equal('stored')
  })
})
