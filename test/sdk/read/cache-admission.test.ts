/** What the manifest cache stores during a scan and after it. */

import { expect } from 'chai'
import { CacheAdmission } from '../../../src/sdk/read/cache-admission.ts'

describe('cache admission', () => {
  it('stores little of a scan, and all of the working set that follows', () => {
    const admission = new CacheAdmission()
    const stored = new Set<number>()
    const readAll = (from: number, count: number) => {
      for (let key = from; key < from + count; key++) {
        if (stored.has(key)) admission.hit()
        else if (admission.admits()) stored.add(key)
      }
    }
    readAll(1000, 50_000)
    expect(stored.size).to.be.below(5000)
    stored.clear()
    for (let pass = 0; pass < 3; pass++) readAll(0, 1000)
    expect(stored.size).to.equal(1000)
  })
})
