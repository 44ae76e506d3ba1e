/** Turns `If-Match` and `If-None-Match` of a write into conditions that the store checks atomically with the commit. */

import { S3Error } from '../../../../core/s3/errors.ts'
import { matchesEtag, preconditionFailed, unquoted } from '../../../../core/s3/objects/conditions.ts'
import type { Conditions } from '../../../../sdk/api/types.ts'
import type { S3Call } from '../../call.ts'
import { headIfPresent } from './existing-object.ts'

/** Call it after authorizing the write. */
export async function writeConditions(call: S3Call): Promise<Conditions> {
  const match = call.headers['if-match']
  const noneMatch = call.headers['if-none-match']
  if (match === undefined && noneMatch === undefined) return {}
  if (match === undefined && unquoted(noneMatch ?? '') === '*') return { ifAbsent: true }

  const current = await headIfPresent(call, { bucket: call.bucketName, key: call.key })
  if (current === undefined) {
    if (match === undefined) return { ifAbsent: true }
    throw new S3Error('NoSuchKey', 'The specified key does not exist', { fields: { Key: call.key } })
  }
  // The outcome tells the caller about the ETag, so S3 asks for the right to read.
  await call.authorize({ action: 's3:GetObject', object: current, effect: { partOf: { action: 's3:PutObject' } } })
  if (match !== undefined && !matchesEtag(match, current.s3Etag)) throw preconditionFailed('If-Match')
  if (noneMatch !== undefined && matchesEtag(noneMatch, current.s3Etag, true)) throw preconditionFailed('If-None-Match')
  return { ifS3Match: noneMatch === undefined && unquoted(match ?? '') === '*' ? '*' : current.s3Etag }
}
