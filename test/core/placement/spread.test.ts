/** The rule for spreading replicas, against a search of all placements. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { planBalance } from '../../../src/core/placement/balance.ts'
import { PlacementTable } from '../../../src/core/placement/placement.ts'
import { type DiskLocation, type DomainLevel, FailureDomains, overlapOf } from '../../../src/core/placement/spread.ts'
import { classify, dispensable } from '../../../src/core/repair/class.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'

const levels = ['zone', 'machine', 'node', 'disk'] as const
const runs = { seed: 25, numRuns: 200 }
const replicaCounts = fc.integer({ min: 1, max: 4 })

function clusters(isNested: boolean): fc.Arbitrary<DiskLocation[]> {
  const node = fc.record({ zone: fc.nat(2), machine: fc.nat(isNested ? 1 : 2), length: fc.integer({ min: 1, max: 2 }) })
  return fc.array(node, { minLength: 1, maxLength: 6 }).map((nodes) =>
    nodes.flatMap(({ zone, machine, length }, i) =>
      Array.from({ length }, (_, disk) => ({
        zone: `z${zone}`,
        machine: `m${isNested ? zone : ''}${machine}`,
        node: `s${i}`,
        disk: 2 * i + disk + 1,
      })),
    ),
  )
}

function span(disks: readonly DiskLocation[], level: DomainLevel): number {
  return new Set(disks.map((disk) => disk[level])).size
}

function subsets<T>(all: readonly T[], size: number): T[][] {
  return size === 0 ? [[]] : all.flatMap((one, i) => subsets(all.slice(i + 1), size - 1).map((rest) => [one, ...rest]))
}

function place(disks: readonly DiskLocation[], copies: number, seed: number, down = ''): DiskLocation[] {
  const table = new PlacementTable(seed % 2 === 0 ? 0 : 2)
  const random = new Seeded(seed)
  for (const disk of disks) table.set({ ...disk, weight: disk.node === down ? 0 : 1 + random.below(9) })
  const chosen = table.choose({ copies, exclude: [], have: [] }, () => random.unit())
  return disks.filter(({ disk }) => chosen.includes(disk))
}

const valid = (disks: readonly DiskLocation[]) => disks.map((disk) => ({ ...disk, healthy: true, leaving: false }))

describe('spreading replicas', () => {
  it('spans the most zones, machines, nodes and disks at once, with and without copysets', async () => {
    await fc.assert(
      fc.property(clusters(true), replicaCounts, fc.nat(), (disks, copies, seed) => {
        const chosen = place(disks, copies, seed)
        for (const level of levels) expect(span(chosen, level), level).to.equal(Math.min(copies, span(disks, level)))
        expect(overlapOf(chosen)).to.equal(Math.min(...subsets(disks, chosen.length).map(overlapOf)))
      }),
      runs,
    )
  })

  it('leaves nothing to repair when machines are in several zones', async () => {
    await fc.assert(
      fc.property(clusters(false), replicaCounts, fc.nat(), (disks, copies, seed) => {
        const chosen = place(disks, copies, seed)
        expect(span(chosen, 'zone')).to.equal(Math.min(copies, span(disks, 'zone')))
        expect(span(chosen, 'machine')).to.be.at.least(Math.min(2, copies, span(disks, 'machine')))
        expect(classify(Math.min(copies, disks.length), valid(chosen), new FailureDomains(disks))).to.equal('none')
      }),
      runs,
    )
  })

  it('does not share a node because another is down', async () => {
    await fc.assert(
      fc.property(clusters(true), fc.nat(), (disks, seed) => {
        const nodes = span(disks, 'node')
        expect(place(disks, nodes, seed, 's0')).to.have.length(nodes - 1)
      }),
      runs,
    )
  })

  it('asks for a move exactly if one improves the spread', async () => {
    await fc.assert(
      fc.property(fc.boolean().chain(clusters), replicaCounts, fc.nat(), (disks, copies, seed) => {
        const held = new Seeded(seed).shuffle(disks).slice(0, copies)
        const moves = disks.flatMap((disk) => (held.includes(disk) ? [] : held.map((_, i) => held.with(i, disk))))
        expect(new FailureDomains(disks).canImprove(held)).to.equal(
          moves.some((moved) => overlapOf(moved) < overlapOf(held)),
        )
      }),
      runs,
    )
  })

  it('trims without giving up a domain that the remaining replicas could span', async () => {
    await fc.assert(
      fc.property(clusters(true), replicaCounts, fc.nat(), (disks, copies, seed) => {
        const random = new Seeded(seed)
        const held = valid(random.shuffle(disks).slice(0, copies + 3))
        let left = held
        while (left.length > copies) {
          const [victim] = random.shuffle(dispensable(left, copies, new FailureDomains(disks).perNodeMax(copies)))
          left = left.filter((copy) => copy !== victim)
        }
        for (const level of levels) expect(span(left, level), level).to.equal(Math.min(copies, span(held, level)))
      }),
      runs,
    )
  })

  it('balances only within a machine that holds a replica of every chunk', () => {
    const disks = [80, 20, 50, 50, 25, 25, 25, 25].map((usedBytes, disk) => {
      const location = { disk, node: `s${disk}`, machine: 'aabbcccc'.charAt(disk), zone: 'z' }
      return { ...location, active: true, capacityBytes: 100, usedBytes, movableBytes: usedBytes }
    })
    expect(planBalance(disks, 0.05, 3)).to.deep.include({ moves: [{ disk: 0, bytes: 30 }], takers: [1] })
  })
})
