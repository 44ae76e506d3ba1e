/** Every `deep.equal` of the suite goes through test/support/equal-bytes.ts, so it must judge exactly as chai does. */

import { expect, util } from 'chai'
import { deepEqual } from '../support/equal-bytes.ts'

describe('deep equality with the fast paths for bytes and maps', () => {
  it("agrees with chai's own, also inside objects, arrays and maps", () => {
    const flat = (): unknown[] => [
      Uint8Array.of(),
      Uint8Array.of(1, 2),
      Uint8Array.of(1, 3),
      Uint8Array.of(1, 2, 0),
      Uint8Array.of(0, 1, 2).subarray(1),
      Buffer.from([1, 2]),
      Int8Array.of(1, 2),
      [1, 2],
      new Map(),
      new Map([['other', undefined]]),
      new Map(Object.entries({ key: 0, other: 1 })),
      new Map(Object.entries({ other: 1, key: 0 })),
      Number.NaN,
      0,
      -0,
      null,
      undefined,
    ]
    const values = (): unknown[] => flat().flatMap((value) => [value, [value], { value }, new Map([['key', value]])])
    for (const [i, left] of values().entries()) {
      for (const [j, right] of values().entries())
        expect(deepEqual(left, right), `values ${i} and ${j}`).to.equal(util.eql(left, right))
    }
  })
})
