/** Validates the arguments of `store.uploads` before anything is sent. */

import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { uploadLimits } from '../../model/objects/uploads.ts'
import type { PartsOptions, UploadName } from '../api/upload-types.ts'
import { checkRecord } from '../call/shapes.ts'
import { checkObjectName, checkText, checkWholeNumber } from '../call/validate.ts'

/** Returns only the name, because callers pass a whole `UploadEntry`. */
export function checkedUpload(upload: UploadName): UploadName {
  checkRecord(upload, 'the upload')
  const { bucket, key, uploadId } = upload
  checkObjectName(bucket, key)
  checkText(uploadId, 'the upload id')
  return { bucket, key, uploadId }
}

export function checkWithin(value: number, what: string, max: number): void {
  if (Number.isInteger(value) && value >= 1 && value <= max) return
  throw new StoreError('INVALID_ARGUMENT', `${what} ${value} is out of range: use 1 to ${max}`)
}

export function checkPartNumber(number: number): void {
  checkWithin(number, 'part number', uploadLimits.partsMax)
}

export function checkedPage({ after = 0, limit = limits.listPageMax }: PartsOptions): { after: number; limit: number } {
  checkWholeNumber(after, 'after')
  checkWithin(limit, 'limit', limits.listPageMax)
  return { after, limit }
}
