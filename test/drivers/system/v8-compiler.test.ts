/** V8 is told to compile late only in a new node, and while a node copies much data with little client traffic. */

import { expect } from 'chai'
import { createTextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import { budgetOf, type CompileMode, followWork } from '../../../src/drivers/system/v8-compiler.ts'

const MiB = 1024 * 1024

/** Returns the setting at each check, given the MiB written and the puts answered before it. */
function said(...looks: readonly [mebibytes: number, puts: number][]): CompileMode[] {
  const metrics = createTextMetrics('storage')
  const look = followWork((name) => metrics.total(name))
  return looks.map(([mebibytes, puts], at) => {
    metrics.with({ disk: `${at % 2}` }).count('holdfast_disk_written_bytes_total', mebibytes * MiB)
    for (let put = 0; put < puts; put++) metrics.histogram('holdfast_chunk_seconds', { operation: 'put' }).observe(0)
    return look()
  })
}

describe('when V8 compiles', () => {
  it('is early in a node that is idle or serves clients, at any object size', () => {
    expect(said([0, 0], [1, 200], [40, 10], [4, 0])).to.deep.equal(['early', 'early', 'early', 'early'])
  })

  it('is late during a repair, also between its commits, and early again soon after it', () => {
    const quiet = Array.from({ length: 5 }, (): [number, number] => [0, 0])
    expect(said([40, 0], [0, 1], [40, 1], ...quiet).join()).to.equal('late,late,late,late,late,late,late,early')
  })

  it('moves from late to early in steps during the first half minute of work', () => {
    const budgets = [0, 7, 8, 16, 24, 32, 1e7].map((seconds) => budgetOf('early', seconds * 1000))
    expect(budgets).to.deep.equal([300_000, 300_000, 150_000, 75_000, 37_500, 20_000, 20_000])
    expect(budgetOf('late', 1e10)).to.equal(300_000)
  })

  it('is early as soon as clients come', () => {
    expect(said([40, 0], [40, 50])).to.deep.equal(['late', 'early'])
  })
})
