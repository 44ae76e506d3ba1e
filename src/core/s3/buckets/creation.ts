/** Reads what a CreateBucket request asks for: the name, the headers and the CreateBucketConfiguration. */

import { isStoreError } from '../../../model/errors.ts'
import { checkBucketName } from '../../../model/names.ts'
import { type BucketConfig, objectOwnerships } from '../../../model/objects/bucket-config.ts'
import { S3Error } from '../errors.ts'
import type { RequestHeaders } from '../objects/header-text.ts'
import { bucketTagsMax, tagsOfXml } from '../objects/tags.ts'
import type { XmlElement } from '../xml.ts'
import { Fields, present } from './fields.ts'

function nameProblem(name: string): string | undefined {
  // The store allows these two, but they do not work as host names.
  if (/^\d+(\.\d+){3}$/.test(name)) return 'it must not look like an IP address'
  if (/\.-|-\./.test(name)) return 'it must not have a "-" next to a "."'
  try {
    checkBucketName(name)
    return undefined
  } catch (error) {
    if (!isStoreError(error)) throw error
    return 'use 3 to 63 of a-z, 0-9, "-" and single ".", starting and ending with a letter or digit'
  }
}

export function checkNewBucketName(name: string): void {
  const problem = nameProblem(name)
  if (problem === undefined) return
  throw new S3Error('InvalidBucketName', `The specified bucket is not valid: ${problem}.`, {
    fields: { BucketName: name },
  })
}

export function settingsOfHeaders(headers: RequestHeaders): BucketConfig {
  const { 'x-amz-object-ownership': given, 'x-amz-bucket-object-lock-enabled': lock = 'false' } = headers
  const ownership = objectOwnerships.find((one) => one === given)
  if (given !== undefined && ownership === undefined) {
    throw new S3Error('InvalidArgument', `x-amz-object-ownership must be one of ${objectOwnerships.join(', ')}.`)
  }
  if (!/^(true|false)$/i.test(lock)) {
    throw new S3Error('InvalidArgument', 'x-amz-bucket-object-lock-enabled must be true or false.')
  }
  if ((headers['x-amz-bucket-namespace'] ?? 'global') !== 'global') {
    throw new S3Error('NotImplemented', 'Only the global bucket namespace is implemented.')
  }
  const locking: BucketConfig = lock.toLowerCase() === 'true' ? { versioning: 'Enabled', objectLock: {} } : {}
  return { ...present({ ownership }), ...locking }
}

export function settingsOfDocument(document: XmlElement): BucketConfig {
  const fields = new Fields(document, ['LocationConstraint', 'Tags', 'Location', 'Bucket'])
  if (fields.one('Location') !== undefined || fields.one('Bucket') !== undefined) {
    throw new S3Error('NotImplemented', 'Directory buckets are not implemented.')
  }
  const list = fields.one('Tags')
  const hasTags = list !== undefined && list.children.length > 0
  return present({
    region: fields.text('LocationConstraint')?.trim() || undefined,
    tags: hasTags ? tagsOfXml({ ...list, children: [{ ...list, name: 'TagSet' }] }, bucketTagsMax) : undefined,
  })
}
