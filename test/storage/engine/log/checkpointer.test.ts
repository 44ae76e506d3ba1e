/** An emptied extent is released promptly, even on a disk that receives no more writes. */

import { expect } from 'chai'
import { ExtentRanking } from '../../../../src/core/chunk/compaction.ts'
import { Checkpointer } from '../../../../src/storage/engine/log/checkpointer.ts'
import type { ChunkIndex } from '../../../../src/storage/engine/index/chunk-index.ts'
import type { ExtentTable } from '../../../../src/storage/engine/log/extent-table.ts'
import { SpaceAccounting } from '../../../../src/storage/engine/index/space-accounting.ts'
import { DiskGate } from '../../../../src/storage/engine/types.ts'
import { ManualClock } from '../../../support/fakes/manual-clock.ts'
import { turns } from '../../../support/turns.ts'

/** A checkpointer and the checkpoints that it started. Calling one makes it durable. */
function slowly() {
  const clock = new ManualClock()
  const saves: (() => void)[] = []
  const index = { saveCheckpoint: () => new Promise<void>((resolve) => saves.push(resolve)) }
  const retired: number[] = []
  const table = { has: () => true, retire: (extent: number) => retired.push(extent) }
  const checkpointer = new Checkpointer(
    {
      index: index as unknown as ChunkIndex,
      table: table as unknown as ExtentTable,
      ledger: new SpaceAccounting(0, new Map(), new ExtentRanking(1 << 20)),
      gate: new DiskGate('/disk'),
      clock,
    },
    { extent: 9, offset: 4096 },
    new Uint8Array(8),
  )
  return { clock, saves, retired, checkpointer }
}

describe('checkpointer', () => {
  it('starts no checkpoint during the first one after a start, which alone has the counters from the replay', async () => {
    const { clock, saves, retired, checkpointer } = slowly()
    checkpointer.emptied(1)
    const saving = checkpointer.save(false)
    clock.advance(1000)
    expect(saves).to.have.length(1)
    saves[0]?.()
    await saving
    await turns(10)
    expect(retired).to.deep.equal([1])
    checkpointer.stop()
  })

  it('releases an extent that was emptied during a slow checkpoint, even without further writes', async () => {
    const { clock, saves, retired, checkpointer } = slowly()
    checkpointer.emptied(1)
    clock.advance(1000)
    expect(saves).to.have.length(1)
    checkpointer.applying()
    checkpointer.applied({ extent: 9, offset: 8192 }, new Uint8Array(8), 4096)
    checkpointer.emptied(2)
    clock.advance(1000)
    saves[0]?.()
    await turns(10)
    expect(retired).to.deep.equal([1])
    saves[1]?.()
    await turns(10)
    expect(retired).to.deep.equal([1, 2])
    checkpointer.stop()
  })
})
