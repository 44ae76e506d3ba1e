/** The ranges and conditions of S3 reads. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { failedCondition, parseHttpDate, rangeApplies } from '../../../../src/core/s3/objects/conditions.ts'
import { selectCopyRange, selectRange } from '../../../../src/core/s3/objects/range.ts'
import { outcomeOf } from './kit.ts'

const rangeText = fc
  .array(fc.constantFrom('bytes=', '-', ',', ' ', '0', '7', '19', '9'.repeat(25), '9'.repeat(400), '1e3', '.', 'x'), {
    maxLength: 5,
  })
  .map((pieces) => `bytes=${pieces.join('')}`)

describe('S3 ranges', () => {
  it('selects the bytes that slicing an array selects', async () => {
    const end = fc.option(fc.nat(24), { nil: undefined })
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 20 }), end, end, (size, from, to) => {
        const all = Array.from({ length: size }, (_, at) => at)
        const outcome = outcomeOf(() => selectRange(`bytes=${from ?? ''}-${to ?? ''}`, size))
        const isMalformed = from === undefined ? to === undefined : to !== undefined && to < from
        const wanted = all.filter((at) => (from === undefined ? size - at <= to! : at >= from && at <= (to ?? size)))
        if (isMalformed) expect(outcome).to.equal(undefined)
        else expect(outcome).to.deep.equal(wanted.length === 0 ? 'InvalidRange' : [wanted[0], wanted.at(-1)])
      }),
      { numRuns: 2000 },
    )
  })

  it('never selects a byte outside the object, whatever the header', async () => {
    await fc.assert(
      fc.property(
        fc.oneof(rangeText, fc.string()),
        fc.nat(30),
        fc.constantFrom(selectRange, selectCopyRange),
        (header, size, select) => {
          const range = outcomeOf(() => select(header, size))
          if (typeof range !== 'object') return true
          return range.every(Number.isInteger) && range[0] >= 0 && range[0] <= range[1] && range[1] < size
        },
      ),
      { numRuns: 5000 },
    )
  })

  it('ignores several ranges and a suffix of an empty object', () => {
    expect(selectRange('bytes=0-1,3-4', 10)).to.equal(undefined)
    expect(selectRange('bytes=-5', 0)).to.equal(undefined)
    expect(outcomeOf(() => selectRange('bytes=0-', 0))).to.equal('InvalidRange')
  })

  it('needs both ends of a copy range inside the source', () => {
    const outcomes = ['bytes=1-4', 'bytes=1-5', 'bytes=1-', 'bytes=-2', 'bytes=3-2', '1-2'].map((header) =>
      outcomeOf(() => selectCopyRange(header, 5)),
    )
    expect(outcomes).to.deep.equal([[1, 4], 'InvalidRange', ...Array(4).fill('InvalidArgument')])
  })
})

describe('S3 read conditions', () => {
  const version = { s3Etag: 'abc', modifiedMs: Date.UTC(2030, 0, 2, 3, 4, 5, 678) }
  const dateAt = (seconds: number): string => new Date(version.modifiedMs + seconds * 1000).toUTCString()

  it('reads every date that it would send, and no other text as a date', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 2 ** 33 }), (seconds) => {
        expect(parseHttpDate(new Date(seconds * 1000).toUTCString())).to.equal(seconds * 1000)
      }),
    )
    expect(parseHttpDate('Wed, 2 Jan 2030 04:04:05 +0100')).to.equal(version.modifiedMs - 678)
    for (const text of ['', '123', 'Wed, 30 Feb 2030 03:04:05 GMT', 'Wed, 02 Foo 2030 03:04:05 GMT']) {
      expect(parseHttpDate(text), text).to.be.NaN
    }
  })

  it('lets an ETag condition replace its date condition, and compares dates in whole seconds', async () => {
    const etags = new Map([
      ['"abc"', true],
      ['abc', true],
      ['*', true],
      ['"x", "abc"', true],
      ['"ab"', false],
      ['', false],
    ])
    const etag = fc.constantFrom(undefined, ...etags.keys())
    const seconds = fc.constantFrom(undefined, -1, 0, 1)
    await fc.assert(
      fc.property(
        etag,
        etag,
        seconds,
        seconds,
        fc.constantFrom('', 'x-'),
        (match, none, unmodified, modified, prefix) => {
          const headers = {
            [`${prefix}if-match`]: match,
            [`${prefix}if-none-match`]: none,
            [`${prefix}if-unmodified-since`]: unmodified === undefined ? undefined : dateAt(unmodified),
            [`${prefix}if-modified-since`]: modified === undefined ? 'no date' : dateAt(modified),
          }
          const failures = [
            match !== undefined && !etags.get(match) && 'If-Match',
            match === undefined && unmodified === -1 && 'If-Unmodified-Since',
            none !== undefined && etags.get(none) && 'If-None-Match',
            none === undefined && (modified === 0 || modified === 1) && 'If-Modified-Since',
          ]
          expect(failedCondition(headers, version, prefix)).to.equal(failures.find(Boolean))
        },
      ),
      { numRuns: 2000 },
    )
  })

  it('accepts a weak ETag only in If-None-Match', () => {
    expect(failedCondition({ 'if-none-match': 'W/"abc"' }, version)).to.equal('If-None-Match')
    expect(failedCondition({ 'if-match': 'W/"abc"' }, version)).to.equal('If-Match')
  })

  it('applies a range only to the version that If-Range names', () => {
    const values = [undefined, '"abc"', dateAt(0), '"x"', 'W/"abc"', dateAt(1)]
    expect(values.map((value) => rangeApplies(value, version))).to.deep.equal([true, true, true, false, false, false])
  })
})
