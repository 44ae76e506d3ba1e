/** When lifecycle rules expire something. */

import { expect } from 'chai'
import { currentExpiry, noncurrentExpiry, prefixesOf } from '../../../src/core/object/expiry.ts'
import type { LifecycleFilter, LifecycleRule } from '../../../src/model/objects/bucket-config.ts'

const rule = (more: Partial<LifecycleRule>): LifecycleRule => ({ id: 'r', enabled: true, filter: {}, ...more })
const object = { key: 'logs/a', size: 10, tags: { kind: 'log' }, modifiedMs: Date.parse('2030-03-01T15:00Z') }

describe('lifecycle expiry', () => {
  it('rounds a period up to midnight UTC', () => {
    expect(currentExpiry([rule({ expireDays: 1 })], object)?.atMs).to.equal(Date.parse('2030-03-03T00:00Z'))
  })

  it('takes the earliest of the enabled rules', () => {
    const rules = [
      rule({ id: 'late', expireDays: 9 }),
      rule({ id: 'off', expireDays: 1, enabled: false }),
      rule({ id: 'date', expireAtMs: Date.parse('2030-03-05') }),
      rule({ id: 'other', noncurrentDays: 1 }),
    ]
    expect(currentExpiry(rules, object)?.ruleId).to.equal('date')
  })

  it('needs every condition of a filter, and excludes the ends of a size range', () => {
    const matches = (filter: LifecycleFilter): boolean =>
      currentExpiry([rule({ filter, expireDays: 1 })], object) !== undefined
    const all = { prefix: 'logs/', tags: { kind: 'log' }, sizeAbove: 9, sizeBelow: 11 }
    expect(matches(all)).to.equal(true)
    const misses: LifecycleFilter[] = [
      { prefix: 'log/' },
      { tags: { kind: 'log', b: '' } },
      { sizeAbove: 10 },
      { sizeBelow: 10 },
    ]
    for (const miss of misses) expect(matches({ ...all, ...miss }), JSON.stringify(miss)).to.equal(false)
  })

  it('counts the days of a noncurrent version from its replacement, and spares the newest', () => {
    const rules = [rule({ noncurrentDays: 2, noncurrentKept: 2 })]
    const version = { ...object, replacedMs: Date.parse('2030-04-01T01:00Z') }
    expect(noncurrentExpiry(rules, { ...version, newer: 1 })).to.equal(undefined)
    expect(noncurrentExpiry(rules, { ...version, newer: 2 })?.atMs).to.equal(Date.parse('2030-04-04'))
  })

  it('scans no key twice', () => {
    const rules = ['b/x', 'a', 'b/', 'ab', 'b/'].map((prefix) => rule({ filter: { prefix } }))
    expect(prefixesOf(rules)).to.deep.equal(['a', 'b/'])
    expect(prefixesOf([...rules, rule({})])).to.deep.equal([''])
  })
})
