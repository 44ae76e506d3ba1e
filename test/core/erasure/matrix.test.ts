/** The property that makes the Cauchy matrix a code: any k members determine the others. */

import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import { content } from '../../support/disk/world.ts'
import { member, parityOf, range, schemes, simd } from '../../support/erasure/code.ts'

describe('the Reed-Solomon code', () => {
  // A smaller loss leaves several sets of k members, and each of them is tried here.
  it('gives every lost member from any k others, in every scheme (erasure rule 6)', () => {
    for (const { k, m } of schemes) {
      const data = range(k).map((i) => content(100 * k + i, 21))
      const members = [...data, ...parityOf(simd, data, m)]
      const positions = range(k + m)
      for (let mask = 0; mask < 2 ** (k + m); mask++) {
        const lost = positions.filter((position) => mask & (1 << position))
        if (lost.length !== m) continue
        const left = positions.filter((position) => !lost.includes(position))
        const wrong = lost.filter((one) => !equalBytes(member(simd, members, left, one), members[one] as Uint8Array))
        if (wrong.length > 0) expect.fail(`${k}+${m} without ${lost.join()}: ${wrong.join()} is wrong`)
      }
    }
  })
})
