/** The cache of metadata replies stays within its size limit. */

import { expect } from 'chai'
import { openedBytes, type OpenedObject } from '../../../src/sdk/read/download.ts'
import { TtlCache } from '../../../src/sdk/meta/ttl-cache.ts'
import { v1 } from '../../../src/wire/messages.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'

function opened(version: number, chunks: number): OpenedObject {
  const chunk = { id: 1, length: 1, root: new Uint8Array(8), candidates: [] }
  return {
    record: { bucket: 'b', key: 'k', size: 1, etag: '', version, modifiedMs: 0, contentType: '', chunks },
    entry: new v1.ObjectEntry(),
    manifest: { manifest: 'm', pages: 1, first: Array.from({ length: chunks }, () => chunk), chunkBytes: 0 },
  }
}

describe('recently opened objects', () => {
  it('are bounded, and the least recently used is evicted first', () => {
    const cache = new TtlCache<string, OpenedObject>(new ManualClock(), openedBytes)
    cache.set('used', opened(1, 1))
    for (let i = 0; i < 200; i++) {
      cache.set(`k${i}`, opened(i, 512))
      expect(cache.get('used')?.record.version).to.equal(1)
    }
    expect(cache.bytes).to.be.at.most(8 * 1024 * 1024)
    expect(cache.get('k0')).to.equal(undefined)
    expect(cache.get('k199')?.record.version).to.equal(199)
  })

  it('are kept while they are fresh, and freed soon after they expire', () => {
    const clock = new ManualClock()
    const cache = new TtlCache<number, string>(clock, () => 0)
    cache.set(0, 'object')
    const one = cache.bytes
    for (let second = 1; second <= 300; second++) {
      clock.advance(1000)
      cache.set(second, 'object')
      expect(cache.bytes).to.be.at.most(30 * one)
      expect(cache.get(Math.max(0, second - 9))).to.equal('object')
    }
  })

  it('count once when they are replaced or removed', () => {
    const cache = new TtlCache<string, OpenedObject>(new ManualClock(), openedBytes)
    for (let i = 0; i < 100; i++) cache.set('k', opened(i, 4))
    const one = cache.bytes
    cache.delete('k')
    expect(cache.bytes).to.equal(0)
    cache.set('k', opened(1, 4))
    expect(cache.bytes).to.equal(one)
  })
})
