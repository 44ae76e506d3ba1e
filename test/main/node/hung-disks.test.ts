/** What a hung disk costs outside its engine (docs/design/disk.md, "Hung disks"). */

import { expect } from 'chai'
import { withRunningTimeout } from '../../../src/base/async/timeout.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { onDisk } from '../../../src/main/node/disks/hung-disks.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('calls to a disk', () => {
  it('block three threads and a bounded queue while it hangs, and continue when it answers', async () => {
    let [started, answer] = [0, (): void => undefined]
    const hang = new Promise<void>((resolve) => (answer = resolve))
    const call = (): Promise<void> => {
      started++
      return hang
    }
    const codes = Array.from({ length: 68 }, () => codeOf(onDisk('/hung', call)))
    expect(await codes.pop()).to.equal('DISK_FAILED')
    expect(await onDisk('/other', async () => started)).to.equal(3)
    answer()
    expect(new Set(await Promise.all(codes))).to.eql(new Set(['none']))
  })

  it('time out only by the time in which the process ran', async () => {
    const clock = createNodeClock()
    const twoSteps = new Promise((resolve) => setTimeout(() => setTimeout(resolve, 1, 'done'), 1))
    const ends = [twoSteps, new Promise(() => undefined)].map((work) =>
      withRunningTimeout(clock, 100, work, () => 'late'),
    )
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150)
    expect(await Promise.all(ends)).to.eql(['done', 'late'])
  })
})
