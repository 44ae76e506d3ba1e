/** The watch over the free space of a meta node's filesystem. */

import { expect } from 'chai'
import { SpaceWatch } from '../../../src/meta/raft/free-space.ts'
import type { Files } from '../../../src/ports/files.ts'
import { silentLog } from '../../support/fakes/sinks.ts'

describe("the metadata's reserve", () => {
  it('ends old images of the state once half of it is used', async () => {
    const reclaimedAt: number[] = []
    let free = 0
    const files = { freeBytes: () => Promise.resolve(free) } as Files
    const watch = new SpaceWatch(files, silentLog, 1000, () => reclaimedAt.push(free))
    for (free of [2000, 900, 499, 100, 600]) await watch.check()
    expect(reclaimedAt).to.deep.equal([499, 100])
  })
})
