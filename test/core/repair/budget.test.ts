/** The repair rate stays within its limit, falls when client latency rises, and recovers afterwards. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { budgetRules, idleSamples, NodeBudget } from '../../../src/core/repair/budget.ts'
import { Pacer } from '../../../src/core/repair/pacer.ts'
import { repairPresets } from '../../../src/model/states.ts'

const MiB = 1024 * 1024
const elapsedMs = 500

function sample(putMs: number, copiedBytes: number) {
  return { puts: 10, putMs, gets: 0, getMs: 0, copiedBytes, elapsedMs }
}

const quiet = { puts: 0, putMs: 0, gets: 0, getMs: 0, copiedBytes: 50 * MiB, elapsedMs }

describe('repair budget', () => {
  it('is unlimited without client traffic', () => {
    const budget = new NodeBudget()
    expect(budget.rate).to.equal(Number.POSITIVE_INFINITY)
    budget.sample(sample(10, 50 * MiB), budgetRules.balanced)
    expect(budget.rate).to.be.lessThan(200 * MiB)
    for (let i = 0; i < idleSamples; i++) budget.sample(quiet, budgetRules.balanced)
    expect(budget.rate).to.equal(Number.POSITIVE_INFINITY)
  })

  it('begins a repair at its minimum, also after a short pause of the clients', () => {
    const [budget, rules] = [new NodeBudget(), budgetRules.balanced]
    for (let i = 0; i < 100; i++) budget.sample(sample(10, 0), rules)
    for (let i = 0; i < 10; i++) budget.sample({ ...quiet, copiedBytes: 0 }, rules)
    expect(budget.rate).to.equal(rules.floor)
  })

  it('does not learn the latency behind running copies as normal', () => {
    const budget = new NodeBudget()
    for (const one of [sample(10, 0), sample(10, 50 * MiB), sample(200, 0), sample(200, 0), sample(30, MiB)])
      budget.sample(one, budgetRules.balanced)
    expect(budget.slowed).to.equal(true)
  })

  for (const preset of repairPresets) {
    const rules = budgetRules[preset]

    it(`${preset}: quickly falls to its minimum when client latency is high, and rises when it is normal`, () => {
      const budget = new NodeBudget()
      for (let i = 0; i < 20; i++) budget.sample(sample(10, 0), rules)
      budget.sample(sample(10, 500 * MiB), rules)
      const before = budget.rate
      let samples = 0
      while (budget.rate > rules.floor && samples < 100) {
        budget.sample(sample(10 * rules.slowdown + 5, (budget.rate * elapsedMs) / 1000), rules)
        samples++
      }
      expect(samples).to.be.at.most(Math.ceil(Math.log2(before / rules.floor)) + 1)
      for (let i = 0; i < 20; i++) budget.sample(sample(10, (budget.rate * elapsedMs) / 1000), rules)
      expect(budget.rate).to.be.at.least(rules.floor + 9 * rules.step)
    })
  }

  it('never falls below its minimum, and never rises while client latency is high', async () => {
    const one = fc.record({
      puts: fc.nat(5),
      putMs: fc.integer({ min: 0, max: 200 }),
      gets: fc.nat(5),
      getMs: fc.integer({ min: 0, max: 200 }),
      copiedBytes: fc.integer({ min: 0, max: 500 * MiB }),
      elapsedMs: fc.integer({ min: 0, max: 2000 }),
    })
    await fc.assert(
      fc.property(
        fc.array(one, { maxLength: 60, size: 'max' }),
        fc.constantFrom(...repairPresets),
        (samples, preset) => {
          const budget = new NodeBudget()
          const rules = budgetRules[preset]
          for (const drawn of samples) {
            const before = budget.rate
            budget.sample(drawn, rules)
            expect(budget.rate).to.be.at.least(rules.floor)
            if (budget.slowed && drawn.puts + drawn.gets > 0 && drawn.elapsedMs > 0) {
              expect(budget.rate).to.be.at.most(Math.max(before, rules.floor))
            }
          }
        },
      ),
    )
  })

  it('admits at most its rate plus one chunk in any interval', async () => {
    const step = fc.record({ waitMs: fc.nat(300), bytes: fc.integer({ min: 1, max: 8 * MiB }) })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80, size: 'max' }), fc.integer({ min: 1, max: 100 }), (steps, mib) => {
        const pacer = new Pacer(mib * MiB)
        const through: { atMs: number; bytes: number }[] = []
        let nowMs = 0
        for (const { waitMs, bytes } of steps) {
          nowMs += waitMs
          if (!pacer.isOpen(nowMs)) continue
          pacer.charge(bytes, nowMs)
          through.push({ atMs: nowMs, bytes })
        }
        for (const [i, first] of through.entries()) {
          let sum = 0
          for (const { atMs, bytes } of through.slice(i)) {
            sum += bytes
            // The last chunk may exceed the rate.
            expect(sum - bytes).to.be.at.most((mib * MiB * (atMs - first.atMs)) / 1000 + 1)
          }
        }
      }),
    )
  })
})
