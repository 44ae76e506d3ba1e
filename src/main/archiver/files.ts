/** Connects to the store of an archive. */

import { onAbort } from '../../base/async/on-abort.ts'
import type { ArchiveAccess } from '../../model/archive/spec.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import { s3ArchiveFiles } from '../../replication/archive/files.ts'
import { S3Connection } from '../../replication/s3/connection.ts'
import { s3Env } from '../replicator/s3-env.ts'

/** The connection closes when the signal aborts. */
export function openFiles({ place, credentials }: ArchiveAccess, signal: AbortSignal): ArchiveFiles {
  const connection = new S3Connection(s3Env(), { ...place, credentials })
  onAbort(signal, () => connection.close())
  return s3ArchiveFiles(connection, place.bucket, place.prefix, signal)
}
