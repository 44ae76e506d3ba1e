/** How a rehearsal draws its sample, and how it judges what it could not read. */

import { expect } from 'chai'
import { toHex, utf8 } from '../../src/base/bytes.ts'
import { Prng } from '../../src/base/prng.ts'
import { nodeCrypto } from '../../src/drivers/system/crypto.ts'
import { isFault, type Witness } from '../../src/export/rehearse/confirm.ts'
import { WeightedSample } from '../../src/export/rehearse/sample.ts'
import type { Suspect } from '../../src/export/rehearse/types.ts'
import { type ErrorCode, StoreError } from '../../src/model/errors.ts'
import { codeOf } from '../support/outcomes.ts'

const { signal } = new AbortController()
const names = { bucket: 'photos', key: 'cat', problem: 'it is damaged' }

function md5Of(text: string): string {
  const hash = nodeCrypto.md5()
  hash.update(utf8(text))
  return toHex(hash.digest())
}

describe('a suspect of a trial export', () => {
  const replica: Suspect = { ...names, kind: 'replica', chunk: 7, disks: [1, 2] }
  const judge = (suspect: Suspect, store: object): Promise<boolean> =>
    isFault(nodeCrypto, store as Witness, suspect, signal)
  const placed = (...replicas: { disk: number; counts: boolean }[]): Promise<boolean> =>
    judge(replica, { chunks: { why: async () => ({ replicas }) } })
  const refused = (code: ErrorCode): Promise<boolean> =>
    judge(replica, { chunks: { why: () => Promise.reject(new StoreError(code, 'refused')) } })

  it('is a fault only while the leader counts the replica on that disk', async () => {
    expect(await placed({ disk: 3, counts: true }, { disk: 2, counts: true })).to.equal(true)
    expect(await placed({ disk: 3, counts: true }, { disk: 2, counts: false })).to.equal(false)
    expect([await refused('NOT_FOUND'), await codeOf(refused('NO_QUORUM'))]).to.eql([false, 'NO_QUORUM'])
  })

  it('is a fault only if the cluster returns other bytes for the same object', async () => {
    const content: Suspect = { ...names, kind: 'content', etag: 'first', md5: md5Of('exported') }
    const served = (etag: string, text: string): Promise<boolean> =>
      judge(content, { get: async () => ({ etag, stream: () => [utf8(text)] }) })
    const verdicts = [served('first', 'other'), served('first', 'exported'), served('second', 'other')]
    expect(await Promise.all(verdicts)).to.eql([true, false, false])
  })
})

describe('a weighted sample', () => {
  it('is bounded, finds the few heavy items, and spreads over the others', () => {
    const random = new Prng(Number(process.env['HOLDFAST_SEED'] ?? 1))
    const sample = new WeightedSample<number>({ unit: () => random.below(2 ** 30) / 2 ** 30 }, 200)
    for (let item = 0; item < 20_000; item++) sample.add(item, item % 5000 === 1 ? 10_000 : 1)
    const items = sample.items()
    expect(new Set(items).size).to.equal(200)
    expect(items).to.include.members([1, 5001, 10_001, 15_001])
    expect(items.filter((item) => item < 10_000).length).to.be.within(60, 140)
  })
})
