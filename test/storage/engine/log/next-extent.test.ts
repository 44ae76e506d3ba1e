/** The log's next extent is preallocated, because no writes proceed while they wait for an extent. */

import { expect } from 'chai'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import { content, DiskWorld, put } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'

const MiB = 1 << 20

/** The files of a disk with 32 MiB extents after the given number of sequential puts. */
async function filesAfter(chunks: number, bytes: number): Promise<number> {
  const world = new DiskWorld(1, { extentBytes: 32 * MiB, arenaBytes: 16 * MiB })
  const disk = await openDisk(world.deps, world.options)
  for (let id = 1; id <= chunks; id++) await put(disk, id, content(id, bytes))
  await turns(40)
  const files = await world.extents.list()
  await disk.close()
  return files.length
}

describe('the next extent', () => {
  it('is created when half of the current one is written', async () => {
    expect([await filesAfter(8, MiB), await filesAfter(17, MiB)]).to.deep.equal([1, 2])
  })

  it('is created earlier when large batches would fill the rest before it is ready', async () => {
    expect(await filesAfter(2, 4 * MiB)).to.equal(2)
  })
})
