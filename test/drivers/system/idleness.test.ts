/** When a process counts as idle. */

import { expect } from 'chai'
import { followIdleness, sampleIntervalMs } from '../../../src/drivers/system/activity.ts'

describe('the samples of a process', () => {
  it('follow its CPU use', () => {
    const intervals = [0.01, 0.05, 0.1, 0.5, 2].map((cpuShare) => sampleIntervalMs(cpuShare, 0))
    expect(intervals).to.deep.equal([1000, 1000, 500, 100, 100])
    expect(sampleIntervalMs(0.01, 60_000)).to.equal(3000)
  })
})

describe('a pause of a process', () => {
  it('is idle at once after a start or a short task, and only after a minute if there was load', () => {
    const idleAfter = followIdleness()
    const workAndPause = (workMs: number, pauseMs: number) => idleAfter(workMs, 0.5) + idleAfter(pauseMs, 0.01)
    expect(workAndPause(3000, 2000)).to.equal(2000)
    expect(workAndPause(20_000, 30_000)).to.equal(0)
    expect(workAndPause(1000, 65_000)).to.equal(5000)
    expect(workAndPause(1000, 2000)).to.equal(2000)
  })

  it('is idle at once after a start that had to wait for the processor', () => {
    const idleAfter = followIdleness()
    expect([idleAfter(30_000, 0.1), idleAfter(2000, 0.01)]).to.deep.equal([0, 2000])
  })
})
