/** When a process counts as idle. */

import { expect } from 'chai'
import { followIdleness } from '../../../src/drivers/system/activity.ts'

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
