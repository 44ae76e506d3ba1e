/**
 * DeleteObject with `x-minio-force-delete`, which destroys every version of the key and of all keys below it.
 * It does so only in a bucket with MinIO compatibility, because programs that ran on 0.4 expect a plain delete.
 *
 * Invariant: each version is authorized and removed as in DeleteObjects. Repeating an interrupted request completes it.
 */

import { utf8Length } from '../../../base/bytes.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { keyBytesMax } from '../../../model/names.ts'
import { nullVersionId } from '../../../model/objects/attributes.ts'
import type { S3Call, S3Response } from '../call.ts'
import { deleteObject, removeAll } from '../objects/delete.ts'
import { authorizeRemoval } from '../objects/shared/existing-object.ts'
import { notImplemented } from './refusals.ts'

const unconditional = { ifMatch: undefined, ifSize: undefined, ifModifiedMs: undefined }

/** A name that ends in a slash stands for all keys below it. */
async function removeVersions(request: S3Call, name: string): Promise<void> {
  const { bucketName, store, signal } = request
  let after: string | undefined
  for (;;) {
    const call = await request.renewed()
    const hasVersions = (await call.bucket()).config.versioning !== undefined
    const { entries, next } = await store.listVersions(bucketName, { prefix: name, after, signal })
    const targets = entries
      .filter(({ key }) => key === name || name.endsWith('/'))
      .map(({ key, versionId }) => ({
        ...unconditional,
        key,
        versionId: hasVersions || versionId !== nullVersionId ? versionId : undefined,
      }))
    for (const outcome of (await removeAll(call, targets)).values()) if (outcome instanceof Error) throw outcome
    if (next === undefined || targets.length < entries.length) return
    // The last key of the page may have further versions.
    after = targets.findLast(({ key }) => key !== next.after)?.key ?? after
  }
}

/** Serves the request only if a plain delete has the same result. */
async function deleteWithoutForce(call: S3Call, hasVersions: boolean): Promise<S3Response> {
  const { bucketName, key, store, signal } = call
  const firstKeys = async (prefix: string): Promise<string[]> =>
    (await store.listVersions(bucketName, { prefix, limit: 2, signal })).entries.map((entry) => entry.key)
  const folder = key.endsWith('/') ? key : `${key}/`
  const below = utf8Length(folder) > keyBytesMax ? [] : await firstKeys(folder)
  if (!hasVersions && below.every((one) => one === key)) return deleteObject(call)
  const advice = `Delete without force, or allow it with "holdfast bucket minio-compatible ${bucketName} on"`
  throw notImplemented('a forced delete of versions or of a prefix in this bucket', advice)
}

export async function forceDelete(call: S3Call): Promise<S3Response> {
  const { bucketName: bucket, key, headers } = call
  // A version id or a condition names one version.
  if (call.query.has('versionId') || Object.keys(headers).some((name) => name.includes('if-match')))
    return deleteObject(call)
  await authorizeRemoval(call, { bucket, key })
  const { config } = await call.bucket()
  if (!config.minioCompatible) return deleteWithoutForce(call, config.versioning !== undefined)
  // The holder of a request that was signed for one key could otherwise add the header.
  if (!call.signedHeaders?.split(';').includes('x-minio-force-delete'))
    throw new S3Error('AccessDenied', 'The header x-minio-force-delete must be signed with Signature Version 4.')
  if (config.objectLock !== undefined)
    throw new S3Error('InvalidRequest', 'A forced delete is not allowed in a bucket with object lock.')
  await removeVersions(call, key)
  if (!key.endsWith('/') && utf8Length(key) < keyBytesMax) await removeVersions(call, `${key}/`)
  return { status: 204 }
}
