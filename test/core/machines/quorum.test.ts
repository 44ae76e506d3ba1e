/** The failures that the meta nodes survive, against a search of all failures. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { quorumTolerance, type Voter } from '../../../src/core/machines/quorum.ts'

function search(domains: readonly unknown[], voters: number): number {
  if (domains.length * 2 <= voters) return -1
  const without = (lost: unknown): unknown[] => domains.filter((domain) => domain !== lost)
  return 1 + Math.min(...domains.map((lost) => search(without(lost), voters)))
}

describe('quorum tolerance', () => {
  it('is the number of failures that every order of failures survives', async () => {
    const name = fc.constantFrom('a', 'b', 'c', 'd', 'e')
    const voter = fc.record({ reachable: fc.nat(5).map((n) => n > 0), machine: name, zone: name })
    const property = fc.property(fc.array(voter, { minLength: 1, maxLength: 7 }), (voters) => {
      const up = voters.filter(({ reachable }) => reachable)
      const by = (domain: (one: Voter, at: number) => unknown): number =>
        Math.max(0, search(up.map(domain), voters.length))
      const expected = { disks: by((_, at) => at), machines: by((one) => one.machine), zones: by((one) => one.zone) }
      expect(quorumTolerance(voters, false)).to.deep.equal(expected)
    })
    await fc.assert(property, { seed: 1, numRuns: 200 })
  })

  it('promises nothing about unknown zones, or while the leader has the only copy', () => {
    const voters = ['a', 'b', undefined].map((zone, at) => ({ reachable: true, machine: `m${at}`, zone }))
    expect(quorumTolerance(voters, false)).to.deep.equal({ disks: 1, machines: 1, zones: 0 })
    expect(quorumTolerance(voters, true)).to.deep.equal({ disks: 0, machines: 0, zones: 0 })
  })
})
