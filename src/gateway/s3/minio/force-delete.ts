/**
 * DeleteObject with `x-minio-force-delete`, which in MinIO destroys every version of the key and everything below it.
 * Applications also send it for single objects, so it is served where a plain delete does the same.
 */

import { utf8Length } from '../../../base/bytes.ts'
import { keyBytesMax } from '../../../model/names.ts'
import type { S3Call, S3Response } from '../call.ts'
import { deleteObject } from '../objects/delete.ts'
import { authorizeRemoval } from '../objects/shared/existing-object.ts'
import { notImplemented } from './refusals.ts'

export async function forceDelete(call: S3Call): Promise<S3Response> {
  const { bucketName: bucket, key, store, signal } = call
  if (call.query.has('versionId')) return deleteObject(call)
  await authorizeRemoval(call, { bucket, key })
  const firstKeys = async (prefix: string): Promise<string[]> =>
    (await store.listVersions(bucket, { prefix, limit: 2, signal })).entries.map((entry) => entry.key)
  const folder = key.endsWith('/') ? key : `${key}/`
  const below = utf8Length(folder) > keyBytesMax ? [] : await firstKeys(folder)
  const hasVersions = (await call.bucket()).config.versioning !== undefined && (await firstKeys(key)).includes(key)
  if (!hasVersions && below.every((one) => one === key)) return deleteObject(call)
  const advice = 'Delete each one, as "mc rm --recursive --versions --force" does'
  throw notImplemented("MinIO's forced delete of a prefix or of all versions", advice)
}
