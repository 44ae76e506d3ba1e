/** Connects to the store of an archive. */

import { onAbort } from '../../base/async/on-abort.ts'
import { childDirectories } from '../../drivers/archive/directory/directories.ts'
import { type ArchiveAccess, inDirectory } from '../../model/archive/place.ts'
import type { Directories } from '../../ports/archive/directory.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import { directoryArchiveFiles } from '../../replication/archive/directory/files.ts'
import { s3ArchiveFiles } from '../../replication/archive/files.ts'
import { S3Connection } from '../../replication/s3/connection.ts'
import { s3Env } from '../replicator/s3-env.ts'

const readDirectories = childDirectories()
export const archiverDirectories: Directories = childDirectories(undefined, 'write')

/** The connection or the directory closes when the signal aborts. An archiver bypasses this machine's page cache. */
export function openFiles(access: ArchiveAccess, signal: AbortSignal, isArchiver = false): ArchiveFiles {
  const directories = isArchiver ? archiverDirectories : readDirectories
  if (inDirectory(access)) return directoryArchiveFiles({ ...s3Env(), directories }, access.place, signal, isArchiver)
  const { place, credentials } = access
  const connection = new S3Connection(s3Env(), { ...place, credentials })
  onAbort(signal, () => connection.close())
  return s3ArchiveFiles(connection, place.bucket, place.prefix, signal)
}
