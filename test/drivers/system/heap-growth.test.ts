/** Only the small heap of a busy process grows further than V8 would let it. */

import { expect } from 'chai'
import { growHeapWhenBusy } from '../../../src/drivers/system/heap-growth.ts'

describe('heap growth of a storage node', () => {
  it('is raised while the node is busy and its heap is small, and the flag is set only when it changes', () => {
    const percents: number[] = []
    let mebibytes = 20
    const sample = growHeapWhenBusy({
      usedBytes: () => mebibytes * 1024 * 1024,
      setGrowthPercent: (percent) => percents.push(percent),
    })
    const run = (idleMs: number): number[] => {
      for (let i = 0; i < 3; i++) sample({ idleMs })
      return percents.splice(0)
    }
    expect(run(1000)).to.deep.equal([])
    expect(run(0)).to.deep.equal([400])
    expect(run(1000)).to.deep.equal([0])
    expect(run(0)).to.deep.equal([400])
    mebibytes = 200
    expect(run(0)).to.deep.equal([0])
  })
})
