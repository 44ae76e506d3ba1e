/** How cluster time follows the wall clocks. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { majorityMs, type Reading, skewMaxMs } from '../../../src/core/time/agreement.ts'
import { decide, followAfterMs, gapMaxMs, type Times } from '../../../src/core/time/decide.ts'

const startMs = 1_800_000_000_000
const dayMs = 86_400_000
const running: Times = { nowMs: startMs, confirmedMs: startMs, isDisputed: false, isResuming: false }
const on = (machine: string, timeMs: number): Reading => ({ role: 'meta', node: machine, machine, timeMs })
const passed = (times: Times, ms: number): Times => ({
  ...times,
  nowMs: times.nowMs + ms,
  confirmedMs: times.confirmedMs + ms,
})

describe('the decision about cluster time', () => {
  it('never confirms a future time, whatever one machine shows and whichever others are down', async () => {
    const step = fc.record({
      errorMs: fc.oneof(
        fc.constant(0),
        fc.integer({ min: 1, max: 1e5 }).chain((n) => fc.constantFrom(2 * n * gapMaxMs, -2 * n * gapMaxMs)),
      ),
      heard: fc.shuffledSubarray(['wrong', 'wrong', 'wrong', 'a', 'b', 'c'], { minLength: 1 }),
      runsMs: fc.nat(dayMs),
      stopsMs: fc.option(fc.nat(100 * dayMs)),
      differedMs: fc.nat(2 * followAfterMs),
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        let [times, trueMs] = [running, startMs]
        for (const { errorMs, heard, runsMs, stopsMs, differedMs } of steps) {
          trueMs += runsMs + (stopsMs ?? 0)
          const readings = heard.map((machine) => on(machine, trueMs + (machine === 'wrong' ? errorMs : 0)))
          times = decide(
            { ...passed(times, runsMs), isResuming: times.isResuming || stopsMs !== null },
            readings,
            differedMs,
          )
          expect(times.confirmedMs).to.be.at.most(Math.min(times.nowMs, trueMs + skewMaxMs))
        }
      }),
    )
  })

  it('counts the nodes of one machine as one clock', () => {
    const wrong = on('a', startMs + dayMs)
    expect(majorityMs([wrong, wrong, wrong, on('b', startMs)])).to.equal(undefined)
    expect(majorityMs([wrong, wrong, wrong, on('b', startMs), on('c', startMs)])).to.equal(startMs)
  })

  it('does not confirm a clock that gains time in small steps', () => {
    let times = running
    for (let second = 1; second <= 1000; second++) {
      times = decide(passed(times, 1000), [on('a', startMs + second * 4000)], followAfterMs)
    }
    expect(times.confirmedMs).to.equal(startMs + 1_000_000)
  })

  it('waits for the operator if new objects may have got dates that are too old', () => {
    const trueMs = startMs + 30 * dayMs
    const behind = decide({ ...running, isResuming: true }, [on('a', startMs), on('b', trueMs)], 0)
    const outvoted = decide(behind, [on('a', startMs), on('b', trueMs), on('c', trueMs)], 0)
    expect(outvoted).to.include({ nowMs: trueMs, confirmedMs: startMs })
  })
})
