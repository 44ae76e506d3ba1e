/** The limits of multipart uploads, which are those of S3, and the errors that both meta and the SDK raise. */

import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'

export const uploadLimits = {
  /** Part numbers run from 1 to this. */
  partsMax: 10_000,
  partBytesMax: 5 * 1024 ** 3,
} as const

/** A malformed id gets this error too, because ids are opaque to clients. */
export function noSuchUpload(bucket: string, key: string): StoreError {
  const why = 'it was completed or aborted, or the id is wrong'
  return new StoreError('NOT_FOUND', `${quote(`${bucket}/${key}`)} has no such upload: ${why}: start a new one`, {
    details: { reason: 'no-upload' },
  })
}

export function invalidPart(number: number): StoreError {
  return new StoreError('INVALID_ARGUMENT', `part ${number} is missing or has another ETag: upload it again`, {
    details: { reason: 'invalid-part' },
  })
}

export function partsOutOfOrder(): StoreError {
  return new StoreError('INVALID_ARGUMENT', 'the parts are not in order: list them with rising numbers', {
    details: { reason: 'part-order' },
  })
}
