/** The disk balancing plan terminates, moves no more than necessary, and ignores disks within the tolerance. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { type DiskFill, planBalance } from '../../../src/core/placement/balance.ts'

const disks = fc.array(
  fc.record({
    capacityBytes: fc.integer({ min: 1000, max: 100_000 }),
    part: fc.double({ min: 0, max: 1, noNaN: true }),
  }),
  { minLength: 1, maxLength: 12 },
)

const place = (disk: number, zone = 'a') => ({ disk, node: `s${disk}`, machine: `m${disk}`, zone, active: true })

describe('disk balancing', () => {
  it('moves only the excess over the mean utilization, and only off disks beyond the tolerance', async () => {
    await fc.assert(
      fc.property(disks, fc.integer({ min: 1, max: 50 }), (drawn, percent) => {
        const all: DiskFill[] = drawn.map(({ capacityBytes, part }, i) => ({
          ...place(i + 1),
          capacityBytes,
          usedBytes: Math.floor(capacityBytes * part),
          movableBytes: Math.floor(capacityBytes * part),
        }))
        const plan = planBalance(all, percent / 100, 1)
        const after = new Map(all.map((disk) => [disk.disk, disk.usedBytes]))
        for (const { disk, bytes } of plan.moves) after.set(disk, (after.get(disk) ?? 0) - bytes)
        for (const { disk, capacityBytes } of all) {
          expect((after.get(disk) ?? 0) / capacityBytes).to.be.at.most(plan.share + percent / 100 + 0.001)
        }
        // The targets have enough space: they do not exceed the mean utilization after receiving everything.
        const room = all
          .filter(({ disk }) => plan.takers.includes(disk))
          .reduce((sum, { capacityBytes, usedBytes }) => sum + plan.share * capacityBytes - usedBytes, 0)
        const moved = plan.moves.reduce((sum, { bytes }) => sum + bytes, 0)
        expect(moved).to.be.at.most(room + all.length)
        expect(planBalance(all, 1, 1).moves).to.deep.equal([])
      }),
    )
  })

  it('moves no more off a disk than its chunk bytes, and assigns no target for unmovable data', () => {
    const disk = (number: number, usedBytes: number, movableBytes: number): DiskFill => {
      return { ...place(number), capacityBytes: 1000, usedBytes, movableBytes }
    }
    const some = planBalance([disk(1, 800, 100), disk(2, 200, 200)], 0.05, 1)
    expect(some).to.deep.include({ moves: [{ disk: 1, bytes: 100 }], takers: [2] })
    expect(planBalance([disk(1, 800, 0), disk(2, 200, 200)], 0.05, 1)).to.deep.include({ moves: [], takers: [] })
  })

  it('limits moves between zones so that no chunk spans fewer zones', () => {
    /**
     * Small disks in zone b beside large ones. Returns the bytes moved off each, given the replicas in total and per
     * zone.
     */
    const moves = (copies: number, held: Readonly<Record<string, readonly number[]>>) => {
      const all = Object.entries(held).flatMap(([zone, bytes]) => bytes.map((usedBytes) => ({ zone, usedBytes })))
      const disks = all.map(({ zone, usedBytes }, i) => ({
        ...place(i + 1, zone),
        capacityBytes: zone === 'a' ? 100_000 : 1000,
        usedBytes,
        movableBytes: usedBytes,
      }))
      const { moves: planned, takers } = planBalance(disks, 0.05, copies)
      return { moves: planned.map(({ disk, bytes }) => [disk, bytes]), takers }
    }
    const none = { moves: [], takers: [] }
    // Each zone has a replica of every chunk.
    expect(moves(2, { a: [400, 400, 400], b: [600, 600] })).to.deep.equal(none)
    // The same holds with three replicas, two of them in the other zone.
    expect(moves(3, { a: [800, 800, 800], b: [600, 600] })).to.deep.equal(none)
    // Zone a has a replica of every chunk, and would get a second one of any chunk moved there.
    expect(moves(2, { a: [400, 400, 400], b: [300, 300], c: [300, 300] })).to.deep.equal(none)
    // Moves within the zone are allowed.
    expect(moves(2, { a: [400, 400, 400], b: [900, 300] })).to.deep.equal({ moves: [[4, 300]], takers: [5] })
    // Unless each node of the zone has a replica.
    expect(moves(4, { a: [400, 400, 400], b: [900, 300] })).to.deep.equal(none)
    // A chunk with two replicas in zone b may move one out.
    expect(moves(3, { a: [400, 400, 400], b: [900, 900, 600] }).moves).to.not.deep.equal([])
  })
})
