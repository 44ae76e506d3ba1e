/**
 * Kills the engine many times under mixed load (puts of many sizes, deletes, overwrites, reads, compaction, scrub).
 * Each run must hold what the earlier ones acknowledged. A kill happens after a number of acknowledgements, never after
 * a time. Some runs shut down cleanly, to add checkpoints and closing watermarks.
 */

import { expect } from 'chai'
import { seeded } from './world.ts'
import { EngineRuns } from './engine-runs.ts'

const extentBytes = 2 << 20
/** The active extent, the preallocated one, and two free ones. */
const fixedExtents = 4

export async function killRun(kills: number, seed: number): Promise<void> {
  const random = seeded(seed)
  const runs = await EngineRuns.inTemporary({ lanes: 6, ids: 300, largestBytes: 400_000, extentBytes, scrub: true })
  try {
    for (let life = 0; life < kills; life++) {
      const killAfter = 1 + Math.floor(random() ** 2 * 400)
      const end = await runs.live({ seed: seed * 10_000 + life, steps: 1_000_000 }, { killAfter })
      expect(end.signal, `life ${life}: ${end.lines.slice(-3).join(', ')} ${end.stderr}`).to.equal('SIGKILL')
      if (random() < 0.15) {
        const inOrder = await runs.live({ seed: seed * 10_000 + 5000 + life, steps: 50 })
        expect(inOrder.code, inOrder.stderr).to.equal(0)
      }
    }
    const last = await runs.live({ seed, steps: 0, settle: true })
    expect(last.code, last.stderr).to.equal(0)
    const live = Number(/settled (\d+)/.exec(last.lines.join('\n'))?.[1])
    expect(live, 'live bytes').to.be.greaterThan(extentBytes)
    const used = await runs.extentBytes()
    expect(used - fixedExtents * extentBytes, `${used} bytes of extents for ${live} live bytes`).to.be.at.most(
      live * 1.1,
    )
  } finally {
    await runs.remove()
  }
}
