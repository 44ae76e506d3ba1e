/** The repair rate limit on nodes that serve clients. */

import { expect } from 'chai'
import { RepairBudget } from '../../../../src/meta/control/repair/budget.ts'
import type { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'

const copies = 50
const plan = { source: 's1', target: 's2', urgent: false }
const MiB = 1 << 20

describe('repair budget', () => {
  /**
   * How long a node with clients takes no further copy after some copies of this size, which were estimated as larger.
   */
  function closedMs(bytes: number): number {
    let nowMs = 0
    const budget = new RepairBudget({ nowMs: () => nowMs } as LeaderContext)
    budget.set('balanced', 0)
    const clients = { puts: 10, putMs: 2, gets: 0, getMs: 0 }
    budget.heard('s1', clients)
    nowMs = 500
    budget.heard('s1', clients)
    for (let i = 0; i < copies; i++) {
      budget.charge(plan, 4 << 20)
      budget.charge(plan, bytes, 4 << 20)
    }
    return (budget.nextMs ?? nowMs) - nowMs
  }

  it('delays other copies while last replicas are repaired, but not for all their bytes afterwards', () => {
    const budget = new RepairBudget({ nowMs: () => 0 } as LeaderContext)
    budget.set('balanced', 4 * MiB)
    for (let i = 0; i < copies; i++) budget.charge({ ...plan, urgent: true }, 4 * MiB)
    expect(budget.nextMs).to.equal(1000)
  })

  it('applies a new limit at once, including the outstanding debt', () => {
    const budget = new RepairBudget({ nowMs: () => 0 } as LeaderContext)
    budget.set('balanced', MiB)
    budget.charge(plan, 8 * MiB)
    budget.set('balanced', 4 * MiB)
    expect(budget.nextMs).to.equal(2000)
    budget.set('balanced', 0)
    expect(budget.capped).to.equal(false)
  })

  it('charges a rebuild once for each member that it reads', () => {
    const budget = new RepairBudget({ nowMs: () => 0 } as LeaderContext)
    budget.set('balanced', 4 * MiB)
    budget.charge({ ...plan, rebuild: { nodes: ['s1', 's3', 's4', 's5'] } }, 2 * MiB)
    expect(budget.nextMs).to.equal(2000)
  })

  it('charges a small chunk as 128 KiB, and a large one by its size', () => {
    expect(closedMs(1000)).to.be.greaterThan(50)
    expect(closedMs(1000)).to.equal(closedMs(128 * 1024))
    expect(closedMs(1 << 20)).to.be.closeTo(8 * closedMs(1000), 1)
  })

  it('gives each lost disk a floor that repairs it in 40 hours, within the cap', () => {
    let nowMs = 0
    const budget = new RepairBudget({ nowMs: () => nowMs } as LeaderContext)
    const hoursOfTwoDisks = (chunkBytes = 4 * MiB): number[] => {
      const copied = [0, 0]
      for (const endMs = nowMs + 100_000; nowMs < endMs; nowMs += 5) {
        for (const [disk, bytes] of copied.entries()) {
          if (budget.capped || !budget.isBelowFloor(disk, 16e12)) continue
          budget.charge({ ...plan, urgent: true, floorOf: disk }, chunkBytes)
          copied[disk] = bytes + chunkBytes
        }
      }
      return copied.map((bytes) => Math.round(16e12 / (bytes / 100) / 3600))
    }
    expect(hoursOfTwoDisks()).to.deep.equal([40, 40])
    expect(hoursOfTwoDisks(0.75 * MiB)).to.deep.equal([40, 40])
    budget.set('balanced', 10 * MiB)
    expect(Math.min(...hoursOfTwoDisks())).to.be.above(400)
  })
})
