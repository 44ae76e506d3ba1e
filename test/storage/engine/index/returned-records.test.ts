/** Under an earlier release, LevelDB could bring the record of a deleted chunk back. */

import { expect } from 'chai'
import { indexKeys } from '../../../../src/core/chunk/keyspace.ts'
import type { createLevelFactory } from '../../../../src/drivers/leveldb/kv.ts'
import type { Kv } from '../../../../src/ports/kv.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { openRealDisk } from '../../../support/disk/real-engine.ts'
import { content, get, put } from '../../../support/disk/world.ts'
import { silentLog } from '../../../support/fakes/sinks.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { release050 } from '../../../support/released.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

/** Two of these fill an extent. */
const chunkBytes = 1_500_000

describe('an index with the record of a deleted chunk', () => {
  const path = temporaryDirectory()

  async function onDisk(work: (disk: DiskEngine) => Promise<unknown>): Promise<void> {
    const disk = await openRealDisk(path())
    try {
      await work(disk)
    } finally {
      await disk.close()
    }
  }

  async function onReleasedIndex<T>(work: (kv: Kv) => Promise<T>): Promise<T> {
    const driver = await (await release050()).load<{ createLevelFactory: typeof createLevelFactory }>(
      'drivers/leveldb/kv',
    )
    const kv = await driver.createLevelFactory(path()).open('index')
    try {
      return await work(kv)
    } finally {
      await kv.close()
    }
  }

  const cases = {
    'its extent is in use': { deleted: [1], failsFirst: false },
    'its extent is gone': { deleted: [1, 2], failsFirst: false },
    'the first start failed while it counted': { deleted: [1], failsFirst: true },
  }
  for (const [name, { deleted, failsFirst }] of Object.entries(cases)) {
    it(`keeps the other chunks when it is deleted again, and ${name}`, async () => {
      const [key, ids] = [indexKeys.chunk(1), [1, 2, 3, 4, 5]]
      const kept = ids.filter((id) => !deleted.includes(id))
      await onDisk(async (disk) => {
        for (const id of ids) await put(disk, id, content(id, chunkBytes))
      })
      const value = (await onReleasedIndex((kv) => kv.get(key))) as Uint8Array
      await onDisk((disk) => disk.delete(deleted))
      await onReleasedIndex((kv) => kv.batch([{ type: 'put', key, value }], { sync: true }))
      if (failsFirst) {
        const log = { ...silentLog, warn: () => expect.fail('the start ends here') }
        expect(await codeOf(openRealDisk(path(), {}, log))).to.not.equal('none')
      }
      await onDisk(async (disk) => {
        expect((await disk.list(1, 2, 1)).ids).to.deep.equal([1])
        await disk.delete([1])
      })
      await onDisk(async (disk) => {
        expect(disk.status().chunks).to.equal(kept.length)
        for (const id of kept) expect(Buffer.compare(await get(disk, id), content(id, chunkBytes))).to.equal(0)
      })
    })
  }
})
