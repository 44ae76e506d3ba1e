/** A new RPC fails here until the matrix says who may call it. */

import { expect } from 'chai'
import { matrix, rpcs } from './matrix.ts'

describe('the permission matrix', () => {
  it('has an entry for every RPC (security rule 1)', () => {
    expect(Object.keys(matrix)).to.have.members([...rpcs.keys()])
  })
})
