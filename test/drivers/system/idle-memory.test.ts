/** An idle process releases its memory once after each growth, and never keeps a small heap under load. */

import { expect } from 'chai'
import { releaseWhenIdle } from '../../../src/drivers/system/idle-memory.ts'

describe('memory of an idle process', () => {
  it('is released once after each growth, and the small heap ends when load returns', () => {
    const events: string[] = []
    let [nowMs, idleMs, mebibytes] = [0, 0, 100]
    const sample = releaseWhenIdle(
      () => nowMs,
      () => events.push('drop'),
      {
        residentBytes: () => mebibytes * 1024 * 1024,
        preferSmall: (isOn) => events.push(isOn ? 'small' : 'fast'),
        collectYoung: () => events.push('collect'),
      },
    )
    const run = (seconds: number, cpuShare: number): string => {
      for (let second = 0; second < seconds; second++) {
        nowMs += 1000
        idleMs = cpuShare === 0 ? idleMs + 1000 : 0
        sample({ cpuShare, idleMs })
      }
      return events.splice(0).join()
    }
    expect(run(1, 0) + run(20, 1)).to.equal('')
    expect(run(60, 0)).to.equal('drop,small,collect,fast')
    expect(run(5, 1) + run(60, 0)).to.equal('')
    mebibytes = 150
    expect(run(10, 0)).to.equal('drop,small,collect')
    expect(run(1, 1)).to.equal('fast')
    expect(run(3, 0)).to.equal('drop,small,collect')
  })
})
