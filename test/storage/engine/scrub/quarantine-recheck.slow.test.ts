/** One burst of read errors quarantines more chunks than the recheck list holds. All of them are restored. */

import { expect } from 'chai'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { turn } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

/** A few more than the recheck list holds. */
const chunks = 4200
const together = 100
/** Not kept in the index. */
const bytes = 17_000

describe('quarantine recheck of thousands of chunks', () => {
  it('misses none', async () => {
    const world = new DiskWorld(1, { extentBytes: 16 << 20 })
    const disk = await world.open()
    const ids = Array.from({ length: chunks }, (_, i) => i + 1)
    const body = content(1, bytes)
    const pass = async (): Promise<void> => {
      world.clock.advance(20)
      await turn()
    }
    for (let at = 0; at < chunks; at += together)
      await Promise.all(ids.slice(at, at + together).map((id) => put(disk, id, body)))
    // Extent 0 is the probe, whose errors would fail the disk.
    world.faults.failRead = (extent) => extent > 0
    for (let at = 0; at < chunks; at += together) {
      let left = together
      for (const id of ids.slice(at, at + together))
        codeOf(get(disk, id))
          .then(() => left--)
          .catch(() => undefined)
      while (left > 0) await pass()
    }
    expect(await disk.missing(ids)).to.have.length(chunks)
    world.faults.failRead = undefined
    for (let turns = 0; disk.status().chunks < chunks; turns++) {
      if (turns > 1_000_000) throw new Error(`${chunks - disk.status().chunks} chunks stay in quarantine`)
      await pass()
    }
    expect(await get(disk, chunks)).to.deep.equal(body)
    await disk.close()
  })
})
