/** What copies cost the nodes that clients use. */

import { expect } from 'chai'
import { RepairBudget } from '../../../../src/meta/control/repair/budget.ts'
import type { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'

const copies = 50
const plan = { source: 's1', target: 's2', urgent: false }
const MiB = 1 << 20

describe('repair budget', () => {
  /** How long a node with clients takes no further copy after some of so many bytes each, which were taken for larger ones. */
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

  it('has others wait while last copies go through, and not for all their bytes afterwards', () => {
    const budget = new RepairBudget({ nowMs: () => 0 } as LeaderContext)
    budget.set('balanced', 4 * MiB)
    for (let i = 0; i < copies; i++) budget.charge({ ...plan, urgent: true }, 4 * MiB)
    expect(budget.nextMs).to.equal(1000)
  })

  it('follows a new cap at once, with what is still owed', () => {
    const budget = new RepairBudget({ nowMs: () => 0 } as LeaderContext)
    budget.set('balanced', MiB)
    budget.charge(plan, 8 * MiB)
    budget.set('balanced', 4 * MiB)
    expect(budget.nextMs).to.equal(2000)
    budget.set('balanced', 0)
    expect(budget.capped).to.equal(false)
  })

  it('takes a copy of a small chunk for one of 128 KiB, and a large one for what it has', () => {
    expect(closedMs(1000)).to.be.greaterThan(50)
    expect(closedMs(1000)).to.equal(closedMs(128 * 1024))
    expect(closedMs(1 << 20)).to.be.closeTo(8 * closedMs(1000), 1)
  })
})
