/** A run that is suspended just before its point, while its successor may prune its files. */

import assert from 'node:assert/strict'
import { openArchive } from '../../../src/archive/store/open.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { openFiles } from '../../../src/sim/archive/archiver.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import { onArchiver } from '../run/kit.ts'
import { dayMs } from './kit.ts'

describe('a suspended archiver', () => {
  it(
    'archive rule 5: stores no point when it wakes up two days after its lease was confirmed',
    onArchiver({}, async (cluster, archiver) => {
      await cluster.put('a', 1)
      const s3 = new MemoryS3(archiver.env)
      s3.createBucket('safe')
      const access = { place: { origin: s3.origin, bucket: 'safe', prefix: '' }, credentials: s3.credentials }
      const files = openFiles(archiver.env, s3, access, new AbortController().signal)
      const archive = openArchive(archiver.env, { files, masterKeys: archiver.open().masterKeys() })
      const confirmLease = async (): Promise<void> => {
        if (s3.skewMs > 0) throw new StoreError('FENCED', 'the lease has ended')
        s3.skewMs = 2 * dayMs
      }
      await assert.rejects(archiver.run({ archive, confirmLease }), { code: 'FENCED' })
      assert.deepEqual(await archive.points(), { points: [], unreadable: [] })
    }),
  )
})
