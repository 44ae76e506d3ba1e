/** What the archive needs of a store. Both drivers of the ArchiveFiles port must give it. */

import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { markerName } from '../../../src/core/archive/names.ts'
import { openFiles } from '../../../src/main/archiver/files.ts'
import { markerOf } from '../../../src/replication/archive/directory/marker.ts'
import { s3ArchiveFiles } from '../../../src/replication/archive/files.ts'
import { S3Connection } from '../../../src/replication/s3/connection.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import { defineContract } from '../../support/archive/contract.ts'
import { s3Env } from '../../support/peers/client.ts'

describe("an archive's files: the contract of an S3 store", () =>
  defineContract((signal) => {
    const s3 = new MemoryS3(s3Env)
    s3.pageSize = 2
    s3.createBucket('safe')
    const connection = new S3Connection(
      { ...s3Env, openHttp: s3.openHttp },
      { origin: s3.origin, credentials: s3.credentials },
    )
    return s3ArchiveFiles(connection, 'safe', 'site/', signal)
  }))

for (const isUncached of [false, true]) {
  describe(`an archive's files: the contract of a directory, ${isUncached ? 'without' : 'with'} the page cache`, () => {
    let path: string
    defineContract((signal) => {
      const id = randomBytes(16).toString('hex')
      path = mkdtempSync(join(tmpdir(), 'holdfast-contract-'))
      writeFileSync(join(path, markerName), markerOf(id))
      return openFiles({ place: { path, id } }, signal, isUncached)
    })
    after(() => rmSync(path, { recursive: true }))
  })
}
