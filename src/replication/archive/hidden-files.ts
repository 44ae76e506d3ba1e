/**
 * MinIO lists nothing in `points/` while an object `points` exists, and an intruder can write and lock such an object.
 * Once the empty object `points/` exists too, MinIO lists the files again, but only under a longer prefix.
 */

import { S3Failure } from '../../core/s3/client/failure.ts'
import type { ListedVersion } from '../../core/s3/client/listing.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { CallOptions, S3Connection } from '../s3/connection.ts'
import { type ListOptions, S3Reader } from '../s3/reader.ts'
import { S3Writer } from '../s3/writer.ts'

const firstCharacters = '0123456789abcdefghijklmnopqrstuvwxyz'

async function hasVersions(
  connection: S3Connection,
  bucket: string,
  key: string,
  options: CallOptions,
): Promise<boolean> {
  try {
    await connection.send({ method: 'HEAD', bucket, key }, options, (response) => response.discard())
    return true
  } catch (error) {
    if (!(error instanceof S3Failure) || error.retryable) throw error
    // 400 is the answer for an object under a customer's key.
    return error.status === 400 || error.details.reason === 'delete-marker'
  }
}

/** Lists versions below `root`, including those that an object with the name of their folder hides. */
export async function* versionsWithHidden(
  connection: S3Connection,
  bucket: string,
  root: string,
  options: ListOptions & { readonly prefix: string },
): AsyncGenerator<readonly ListedVersion[]> {
  const { prefix, after = '' } = options
  const reader = new S3Reader(connection)
  const folder = prefix.slice(0, prefix.lastIndexOf('/') + 1)
  const object = folder.slice(0, -1)
  let isEmpty = true
  for await (const page of reader.versions(bucket, options)) {
    const files = page.filter(({ key }) => key !== folder)
    isEmpty &&= files.length === 0
    yield files
  }
  if (!isEmpty || folder === root || !(await hasVersions(connection, bucket, object, options))) return
  if (!(await new S3Reader(connection, root).isMinio(bucket, options))) return
  if (!(await hasVersions(connection, bucket, folder, options))) {
    await new S3Writer(connection)
      .put(bucket, folder, { contentType: '', metadata: {} }, [], options)
      .catch((cause: unknown) => {
        const { code, message } = asStoreError(cause, 'write to the store')
        const advice = `remove all its versions, or create the empty object ${quote(folder)}`
        throw new StoreError(code, `the object ${quote(object)} hides files of the archive: ${advice} (${message})`, {
          cause,
        })
      })
  }
  for (const longer of prefix === folder ? Array.from(firstCharacters, (one) => folder + one) : [prefix]) {
    for await (const page of reader.versions(bucket, { ...options, prefix: longer, after: undefined })) {
      yield page.filter(({ key }) => key > after)
    }
  }
}
