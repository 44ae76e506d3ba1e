/** `parseLifecycle` and `parseCors`. */

import { expect } from 'chai'
import { parseCors, parseLifecycle } from '../../../src/sdk/apply/bucket-rules.ts'

const rule = { Status: 'Enabled', Expiration: { Days: 7 } }

describe('lifecycle and CORS rules in the JSON of awscli', () => {
  it('reads every field of a lifecycle rule', () => {
    const And = { Prefix: 'a/', Tags: [{ Key: 'k', Value: 'v' }], ObjectSizeGreaterThan: 1, ObjectSizeLessThan: 9 }
    const Rules = [
      { ...rule, ID: 'all', Filter: { And }, Transitions: [] },
      {
        Status: 'Disabled',
        Prefix: 'b/',
        Expiration: { ExpiredObjectDeleteMarker: true },
        NoncurrentVersionExpiration: { NoncurrentDays: 3, NewerNoncurrentVersions: 2 },
        AbortIncompleteMultipartUpload: { DaysAfterInitiation: 4 },
      },
    ]
    const rules = parseLifecycle(
      JSON.stringify({ TransitionDefaultMinimumObjectSize: 'varies_by_storage_class', Rules }),
    )
    expect(rules).to.deep.equal([
      {
        id: 'all',
        enabled: true,
        filter: { prefix: 'a/', tags: { k: 'v' }, sizeAbove: 1, sizeBelow: 9 },
        expireDays: 7,
      },
      {
        id: 'rule-2',
        enabled: false,
        filter: { prefix: 'b/' },
        legacyPrefix: true,
        expireDeleteMarkers: true,
        noncurrentDays: 3,
        noncurrentKept: 2,
        abortUploadDays: 4,
      },
    ])
    expect(parseLifecycle(JSON.stringify(rules))).to.deep.equal(rules)
  })

  it('reads the dates that awscli takes and prints', () => {
    const times = ['', 'T00:00:00', ' 00:00:00', 'T00:00:00.000Z', 'T00:00:00+00:00']
    for (const date of [1_893_456_000, ...times.map((time) => `2030-01-01${time}`)]) {
      expect(parseLifecycle([{ ...rule, Expiration: { Date: date } }])[0]?.expireAtMs).to.equal(1_893_456_000_000)
    }
  })

  it('refuses a rule that it could only read as a wider one', () => {
    for (const [more, message] of [
      [{ Filtr: { Prefix: 'a' } }, 'Rules[1].Filtr: unknown field: did you mean Filter?'],
      [{ filter: { prefix: 'a' } }, 'did you mean Filter?'],
      [{ Filter: { Tags: [] } }, 'Filter.Tags: unknown field'],
      [{ Filter: { Prefix: null } }, 'the value is missing'],
      [{ Filter: { Prefix: {} } }, 'expected a single value'],
      [{ Filter: { Prefix: 1.1 } }, 'in quotes'],
      [{ Filter: '' }, 'expected a mapping'],
      [{ Filter: { Prefix: 'a', ObjectSizeLessThan: 1 } }, 'Rules[1]: put several conditions of a Filter inside And'],
      [{ Expiration: { Days: 0 } }, 'Rules[1]: expireDays is not valid'],
      [{ Expiration: { Date: 0 } }, 'ISO 8601'],
      [{ Transitions: [{ Days: 1, StorageClass: 'GLACIER' }] }, 'one storage class'],
      [{ ID: 'rule-1' }, 'an id of its own'],
    ] as const) {
      expect(() => parseLifecycle({ Rules: [rule, { ...rule, ...more }] })).to.throw(message)
    }
  })

  it('names the line of a syntax error or a repeated field', () => {
    expect(() => parseLifecycle('{"Rules": [\n{},\n]}', 'a.json')).to.throw('a.json, line 3, column 1')
    expect(() => parseCors('[{"ID": "a",\n"ID": "b"}]')).to.throw(/line 2.*appears twice/)
  })

  it("reads CORS rules as a document, and as the list of AWS's console", () => {
    const CORSRules = [{ AllowedOrigins: ['*'], AllowedMethods: ['GET'], ExposeHeaders: ['ETag'], MaxAgeSeconds: 5 }]
    const rules = [{ origins: ['*'], methods: ['GET'], headers: [], exposeHeaders: ['ETag'], maxAgeSeconds: 5 }]
    for (const document of [{ CORSRules }, CORSRules, rules]) expect(parseCors(document)).to.deep.equal(rules)
    expect(() => parseCors([{ ...CORSRules[0], AllowedMethods: ['PATCH'] }])).to.throw('unsupported HTTP method')
  })
})
