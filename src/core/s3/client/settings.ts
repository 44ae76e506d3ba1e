/** The settings of another store's buckets and objects, and the reasons why one may have no value. */

import type { S3Failure } from './failure.ts'

/** `denied` and `unsupported` do not mean that there is none. */
export type Found<T> =
  | { readonly state: 'set'; readonly value: T }
  | { readonly state: 'none' }
  | { readonly state: 'denied' | 'unsupported'; readonly reason: string }

/** The query parameters that read a bucket's settings as XML. The policy is JSON. */
export const bucketSettings = [
  'versioning',
  'object-lock',
  'encryption',
  'lifecycle',
  'cors',
  'tagging',
  'notification',
  'acl',
  'ownershipControls',
  'publicAccessBlock',
  'replication',
  'website',
  'logging',
  'accelerate',
  'requestPayment',
  'analytics',
  'intelligent-tiering',
  'inventory',
  'metrics',
] as const
export type BucketSetting = (typeof bucketSettings)[number]

/**
 * Undefined if the failure says nothing about the setting, as with a wrong key or a missing bucket. `mayBlameObject`: a 400
 * may concern one object, and then does not show that the store lacks the setting.
 */
export function absenceOf(failure: S3Failure, mayBlameObject: boolean): Found<never> | undefined {
  const { code, details, message, s3Code } = failure
  if (code === 'PERMISSION_DENIED') return { state: 'denied', reason: message }
  if (failure.isNotImplemented) return { state: 'unsupported', reason: message }
  if (code === 'NOT_FOUND' && details.reason === undefined) return { state: 'none' }
  if (code !== 'INVALID_ARGUMENT') return undefined
  // These are the answers for a lock in a bucket without object lock.
  const isUnlocked = /^NoSuch|NotFound/.test(s3Code) || /missing Object ?Lock ?Configuration/i.test(message)
  if (isUnlocked) return { state: 'none' }
  // GCS answers 400 to the name of a setting that it does not know.
  return failure.status === 400 && !mayBlameObject ? { state: 'unsupported', reason: message } : undefined
}
