/** The judgement of a stripe, against trying every loss. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { canDropCopy, type StripeCopies, stripeHealth } from '../../../src/core/erasure/stripe-health.ts'

const nodes = 7
const k = 4

/** Node n is in zone n % 3, and its disk has the same number. */
function on(...members: number[][]): StripeCopies {
  return members.map((list) =>
    list.map((node) => ({ disk: node, node: `n${node}`, machine: `m${node}`, zone: `z${node % 3}` })),
  )
}

function survivors(members: StripeCopies, isLost: (node: number) => boolean): number {
  return members.filter((copies) => copies.some(({ disk }) => !isLost(disk))).length
}

describe('stripe health', () => {
  it('never promises a failure that the stripe does not survive', async () => {
    const member = fc.uniqueArray(fc.nat(nodes - 1), { maxLength: 2 })
    await fc.assert(
      fc.property(fc.array(member, { minLength: 6, maxLength: 6 }), (lists) => {
        const members = on(...lists)
        const { spare, zoneSpare, isDecodable } = stripeHealth(k, members, 'node')
        expect(isDecodable).to.equal(survivors(members, () => false) >= k)
        const byZone = [0, 1, 2].map((zone) => survivors(members, (node) => node % 3 === zone))
        expect(zoneSpare).to.equal(Math.min(...byZone) - k)
        for (let lost = 0; lost < 2 ** nodes; lost++) {
          if (lost.toString(2).replaceAll('0', '').length > spare) continue
          expect(survivors(members, (node) => ((lost >> node) & 1) === 1)).to.be.at.least(k)
        }
      }),
    )
  })

  it('counts two members on one node once, unless one has another replica', () => {
    expect(stripeHealth(k, on([0], [0], [2], [3], [4], [5]), 'node')).to.include({ spare: 1, isWhole: false })
    expect(stripeHealth(k, on([0, 1], [0], [2], [3], [4], [5]), 'node')).to.include({ spare: 2, isWhole: true })
  })

  it('drops a replica only from a stripe that stays whole and spread', () => {
    const moved = on([0], [1, 6], [2], [3], [4], [5])
    expect(canDropCopy({ k, unit: 'node' }, moved, { position: 1, disk: 6 })).to.equal(true)
    expect(canDropCopy({ k, unit: 'node' }, moved, { position: 1, disk: 1 })).to.equal(false)
    expect(canDropCopy({ k, unit: 'node' }, moved, { position: 1, disk: 1, mayLoseZone: true })).to.equal(true)
    expect(canDropCopy({ k, unit: 'node' }, on([0], [1, 6], [2], [3], [4], []), { position: 1, disk: 6 })).to.equal(
      false,
    )
  })
})
