/** Encrypted objects with more than one manifest page, from parts and from one put. */

import { createHash } from 'node:crypto'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { concatBytes } from '../../../src/base/bytes.ts'
import { plainBlockBytes } from '../../../src/core/object/encrypted-size.ts'
import { limits } from '../../../src/model/limits.ts'
import { content } from '../../support/content.ts'
import { failureOf } from '../../support/outcomes.ts'
import { simulated } from './kit.ts'

const customerKey = content(101, 32)

describe('encrypted objects with several manifest pages', () => {
  const on = simulated('permissive')

  it(
    'reads any range of uneven parts, also from a copy under another key',
    on(async ({ store, bucket }) => {
      const upload = await store.uploads.create(bucket, 'a', { encryption: { customerKey } })
      expect((await failureOf(store.uploads.putPart(upload, 1, 'text'))).details.reason).to.equal('key-required')
      const bodies = Array.from({ length: 540 }, (_, i) => content(i + 1, i % 100 === 10 ? 2 * plainBlockBytes : 1 + i))
      const parts = await Promise.all(
        bodies.map((body, i) => store.uploads.putPart(upload, 2 * i + 1, body, { customerKey, replicas: 1 })),
      )
      const whole = concatBytes(bodies)
      expect((await store.uploads.complete(upload, parts)).size).to.equal(whole.length)
      await store.copy({ bucket, key: 'a', customerKey }, { bucket, key: 'b' }, { encryption: 'cluster' })
      const object = await store.get(bucket, 'b')
      expect(await object.bytes()).to.deep.equal(whole)
      // The second page holds the last 150,000 bytes or so.
      const ranges = fc.property(fc.integer({ min: 1, max: 300_000 }), fc.nat(3000), async (fromEnd, more) => {
        const first = whole.length - fromEnd
        expect(await object.range(first, first + more).bytes()).to.deep.equal(whole.subarray(first, first + more + 1))
      })
      await fc.assert(ranges, { numRuns: 30 })
    }),
  )

  it(
    'commits a staged put with its attributes, and seeks in it',
    on(async ({ store, bucket }) => {
      const pageBytes = limits.pageChunksMax * plainBlockBytes
      const body = content(1, pageBytes + 100_000)
      const options = { encryption: 'cluster', md5: true, tags: { a: 'b' }, replicas: 1 } as const
      await store.put(bucket, 'a', body, options)
      const object = await store.get(bucket, 'a')
      const s3Etag = createHash('md5').update(body).digest('hex')
      expect(object.head).to.deep.include({ size: body.length, s3Etag, tags: options.tags })
      for (const first of [pageBytes - 1, pageBytes, body.length - 1]) {
        expect(await object.range(first).bytes()).to.deep.equal(body.subarray(first))
      }
    }),
  )
})
