/**
 * The key names of `aws:kms` (docs/operating/buckets.md). A name is a label on an object that is encrypted under the
 * master key. It adds no key and no access check.
 */

import { StoreError } from '../errors.ts'
import { quote } from '../names.ts'

/** The cluster version that stores the names. */
export const kmsVersion = 7
/** Of the declared names. They are never removed. */
export const kmsNamesMax = 256
/** For a write that names no key. It needs no declaration. */
export const defaultKmsName = 'default'
/** MinIO puts it before a name. */
export const minioKmsPrefix = 'arn:aws:kms:'

/** What a version says about its KMS key. */
export interface KmsKey {
  /** As its writer gave it: a name, `alias/NAME`, or the ARN of a key or an alias. */
  readonly keyId: string
  /** S3's `BucketKeyEnabled`. It is only stored and returned. */
  readonly bucketKey?: boolean | undefined
}

const idPattern =
  /^(?:alias\/|arn:aws[a-z-]{0,16}:kms:(?:[\w-]{0,32}:[\w-]{0,32}:(?:key|alias)\/)?)?(?!alias\/)(\w[\w./-]{0,127})$/

export const kmsIdRule = 'a name of 1 to 128 letters, digits and _./-, alias/NAME, or the ARN of a key'

/** Undefined if `keyId` has none of the forms. AWS's own key for S3 is the default. */
export function kmsNameOf(keyId: string): string | undefined {
  const name = idPattern.exec(keyId)?.[1]
  return name === 'aws/s3' ? defaultKmsName : name
}

/** Returns the name. Throws INVALID_ARGUMENT. */
export function checkKmsId(keyId: string): string {
  const name = kmsNameOf(keyId)
  if (name !== undefined) return name
  // The text is not repeated, because it may be MinIO's NAME:KEY.
  throw new StoreError('INVALID_ARGUMENT', `the id of the KMS key is not valid: use ${kmsIdRule}`)
}

export function isDeclared(keyId: string, names: readonly string[] = []): boolean {
  const name = kmsNameOf(keyId)
  return name === defaultKmsName || (name !== undefined && names.includes(name))
}

export function declareAdvice(keyId: string): string {
  return `declare it with "holdfast defaults set --kms-key ${kmsNameOf(keyId) ?? 'NAME'}"`
}

export function undeclaredMessage(keyId: string): string {
  return `the KMS key ${quote(keyId)} is not declared: ${declareAdvice(keyId)}`
}
