/**
 * Text and surrogate pairs: pairs split across pieces are joined, and unpaired surrogates are refused in bodies and
 * names.
 */

import { Readable } from 'node:stream'
import { expect } from 'chai'
import { createClient } from '../../../src/sdk/client.ts'
import type { Body, Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'
import { codeOf } from '../../support/outcomes.ts'

const cat = '\u{1f431}'
const [high = '', low = ''] = cat.split('')

describe('text that is given to a put', () => {
  let cluster: FakeCluster
  let store: Store

  before(async () => {
    cluster = await createFakeCluster(3)
    store = createClient(cluster.env, { meta: ['meta:7400'] })
  })

  after(() => store.close())

  async function* pieces(...given: readonly (string | Uint8Array)[]): AsyncGenerator<string | Uint8Array> {
    yield* given
  }

  it('may be cut anywhere, also within a character', async () => {
    const bodies: readonly Body[] = [
      pieces(`a ${high}`, `${low} sat`),
      pieces('a ', high, '', new Uint8Array(0), low, ' sat'),
      Readable.from([`a ${high}`, `${low} sat`]),
      [`a ${high}`, low, ' sat'],
    ]
    for (const body of bodies) {
      await store.put('photos', 'cat', body)
      expect(await (await store.get('photos', 'cat')).text()).to.equal(`a ${cat} sat`)
    }
  })

  it('may come from a function, like bytes and blobs, and is checked against its announced size', async () => {
    const bodies: readonly Body[] = [() => cat, () => Buffer.from(cat), () => new Blob([cat])]
    for (const body of bodies) {
      const { etag } = await store.put('photos', 'cat', body, { size: 4 })
      expect(await (await store.get('photos', 'cat')).text()).to.equal(cat)
      expect(await store.contentTag(body)).to.deep.equal({ size: 4, etag })
      expect(await codeOf(store.put('photos', 'cat', body, { size: 3 }))).to.equal('INVALID_ARGUMENT')
    }
    expect(await codeOf(store.put('photos', 'cat', () => high))).to.equal('INVALID_ARGUMENT')
  })

  it('is refused when it has an unpaired surrogate, which would be read back as another character', async () => {
    await store.put('photos', 'cat', 'meow')
    const bodies: readonly Body[] = [
      high,
      `${low}${high}`,
      pieces('a', high),
      pieces(high, 'a'),
      pieces(high, Buffer.from('a')),
      pieces(low),
    ]
    for (const body of bodies) expect(await codeOf(store.put('photos', 'cat', body))).to.equal('INVALID_ARGUMENT')
    expect(await (await store.get('photos', 'cat')).text()).to.equal('meow')
  })

  it('is refused in names, types and metadata, where two would become the same', async () => {
    cluster.meta.calls.length = 0
    const calls: readonly Promise<unknown>[] = [
      store.put('photos', high, 'x'),
      store.put(`photos${high}`, 'cat', 'x'),
      store.put('photos', 'cat', 'x', { metadata: { [high]: 'a', [`${high}${high}`]: 'b' } }),
      store.put('photos', 'cat', 'x', { metadata: { name: high } }),
      store.put('photos', 'cat', 'x', { contentType: high }),
      store.get('photos', high),
      store.delete('photos', high),
      store.copy({ bucket: 'photos', key: 'cat' }, { bucket: 'photos', key: high }),
      store.buckets.create(`photos${high}`),
      store.list('photos', { prefix: high }).next(),
      store.list('photos', { after: high }).next(),
    ]
    expect(await Promise.all(calls.map(codeOf))).to.deep.equal(calls.map(() => 'INVALID_ARGUMENT'))
    expect(cluster.meta.calls).to.deep.equal([])
  })
})
