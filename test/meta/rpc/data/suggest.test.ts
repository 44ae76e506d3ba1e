/** Edit distance between names: exact for close names, with an early exit for the others. */

import { expect } from 'chai'
import { editDistance } from '../../../../src/meta/rpc/data/suggest.ts'

describe('suggestions for buckets', () => {
  it('is exact for distances of one and two, and reports others only as larger', () => {
    const changes = (pairs: readonly string[]) =>
      pairs.map((pair) => editDistance(...(pair.split(' ') as [string, string])))
    expect(changes(['photos photos', 'photos fotos', 'photos photo', 'photos phottos', 'photos hpotos'])).to.deep.equal(
      [0, 2, 1, 1, 2],
    )
    expect(
      changes(['abc xyzabc', 'photos pets', 'abc xyz', 'abcdef defabc', `${'a'.repeat(63)} ${'b'.repeat(63)}`]),
    ).to.deep.equal([3, 3, 3, 3, 3])
  })
})
