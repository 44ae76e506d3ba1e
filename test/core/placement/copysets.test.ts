/**
 * Limited scatter width: copysets keep the placement constraints, limit a node's partners, and match the predicted loss
 * rate.
 */

import type { NodeLocation } from '../../../src/core/placement/spread.ts'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { copysetsOf, lossChance } from '../../../src/core/placement/copysets.ts'
import { PlacementTable } from '../../../src/core/placement/placement.ts'
import { Prng } from '../../../src/base/prng.ts'

function members(count: number, zones: number): NodeLocation[] {
  return Array.from({ length: count }, (_, i) => ({ node: `n${i}`, machine: `n${i}`, zone: `z${i % zones}` }))
}

function partnersOf(all: readonly NodeLocation[], width: number): Map<string, Set<string>> {
  return new Map(
    [...copysetsOf(all, width)].map(([node, sets]) => [node, new Set(sets.flat().filter((one) => one !== node))]),
  )
}

describe('copysets', () => {
  it('give every node symmetric partners in enough zones, and not many more than requested', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 3, max: 60 }),
        fc.integer({ min: 1, max: 5 }),
        fc.integer({ min: 2, max: 12 }),
        (count, zones, width) => {
          const all = members(count, zones)
          const zoneOf = new Map(all.map(({ node, zone }) => [node, zone]))
          const partners = partnersOf(all, width)
          for (const { node } of all) {
            const own = [...(partners.get(node) ?? [])]
            for (const other of own) expect(partners.get(other)?.has(node)).to.equal(true)
            expect(own.length).to.be.at.least(2)
            // The last group of a permutation may have up to five nodes.
            expect(own.length).to.be.at.most(Math.ceil(width / 2) * 4)
            if (count >= 3 * zones && zones >= 3) {
              expect(new Set([node, ...own].map((one) => zoneOf.get(one))).size).to.be.at.least(2)
            }
          }
        },
      ),
    )
  })

  it('keep replicas among partners, and place them elsewhere only when no partner is eligible', () => {
    const table = new PlacementTable(4)
    const all = members(30, 3)
    all.forEach(({ node, zone }, i) => table.set({ disk: i + 1, node, zone, weight: 1 }))
    const partners = partnersOf(all, 4)
    const random = new Prng(7)
    const unit = (): number => random.unit()
    const sets = new Set<string>()
    for (let i = 0; i < 3000; i++) {
      const disks = table.choose({ copies: 3, exclude: [], have: [] }, unit)
      const nodes = disks.map((disk) => `n${disk - 1}`)
      expect(new Set(disks.map((disk) => (disk - 1) % 3)).size).to.equal(3)
      for (const other of nodes.slice(1)) expect(partners.get(nodes[0] ?? '')?.has(other)).to.equal(true)
      sets.add([...nodes].sort().join())
    }
    // With unrestricted placement, 3,000 choices would cover about 950 of the 1,000 possible sets.
    expect(sets.size).to.be.lessThan(150)
    const first = table.choose({ copies: 1, exclude: [], have: [] }, unit)[0] ?? 0
    for (const partner of partners.get(`n${first - 1}`) ?? []) {
      const disk = Number(partner.slice(1)) + 1
      table.set({ disk, node: partner, zone: `z${(disk - 1) % 3}`, weight: 0 })
    }
    expect(table.choose({ copies: 2, exclude: [], have: [first] }, unit)).to.have.length(2)
  })

  it('lose data as rarely as the formula predicts', () => {
    const nodes = 60
    const all = members(nodes, 3)
    const table = new PlacementTable(4)
    all.forEach(({ node, zone }, i) => table.set({ disk: i + 1, node, zone, weight: 1 }))
    const random = new Prng(11)
    const unit = (): number => random.unit()
    const sets = new Set<string>()
    const name = (disks: readonly number[]): string => [...disks].sort((a, b) => a - b).join()
    for (let i = 0; i < 20_000; i++) sets.add(name(table.choose({ copies: 3, exclude: [], have: [] }, unit)))
    let lost = 0
    const rounds = 4000
    for (let round = 0; round < rounds; round++) {
      const down = new Set<number>()
      while (down.size < 6) down.add(1 + Math.floor(unit() * nodes))
      if ([...sets].some((set) => set.split(',').every((disk) => down.has(Number(disk))))) lost++
    }
    const told = lossChance(nodes, 6, 4)
    expect(lost / rounds).to.be.within(told / 3, told * 3)
    expect(lossChance(nodes, 6, 0)).to.equal(1)
    expect(lossChance(nodes, 2, 4)).to.equal(0)
  })
})
