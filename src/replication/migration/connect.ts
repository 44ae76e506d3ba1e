/** Opens the store that a migration reads. */

import type { Credentials } from '../../model/access/security.ts'
import type { MigrationSource } from '../../model/replication/migration.ts'
import { S3Connection, type S3Env } from '../s3/connection.ts'
import { S3Reader } from '../s3/reader.ts'

/** Few, because a version that fails is tried again as a whole, after a look at the source's health. */
const attempts = 4

export async function withReader<T>(
  env: S3Env,
  endpoint: Omit<MigrationSource, 'bucket'>,
  credentials: Credentials,
  work: (reader: S3Reader) => Promise<T>,
): Promise<T> {
  const connection = new S3Connection(env, { ...endpoint, credentials, attempts })
  try {
    return await work(new S3Reader(connection, endpoint.prefix))
  } finally {
    connection.close()
  }
}
