/** Tests the journal disk itself, which must not cause the faults that it is meant to detect. */

import { expect } from 'chai'
import { DiskJournal, Image } from '../../support/disk/journal.ts'
import { turn } from '../../support/turns.ts'

const sector = 4096

describe('the journal disk', () => {
  it('does not reuse the write buffers of an engine that was not closed', async () => {
    const { extents, kv } = new DiskJournal(new Image(), turn)
    const index = await kv.open('index')
    const memory = extents.arena(sector).fill(1)
    new DiskJournal(new Image(), turn).extents.arena(sector).fill(2)
    expect(memory[0]).to.equal(1)
    await index.close()
  })
})
