/**
 * Limits and naming rules for users, access keys, policies and grants. The SDK checks them for a quick answer, and the
 * meta nodes check them again. No message here quotes a secret, or a value that may be one given in the wrong place.
 */

import { utf8Length } from '../../base/bytes.ts'
import { StoreError } from '../errors.ts'
import { checkBucketOrVolumes, keyBytesMax, quote } from '../names.ts'

export const accessLimits = {
  usersMax: 50_000,
  keysOfUserMax: 100,
  groupsMax: 1_000,
  groupsOfUserMax: 32,
  /** The users that join or leave a group in one change. */
  memberChangesMax: 1_000,
  /** These two also hold for a group. */
  policiesOfUserMax: 16,
  grantsOfUserMax: 128,
  /** Not counting the built-in ones. */
  policiesMax: 1_000,
  policyBytesMax: 20 * 1024,
  /** Limits `cert revoke`. The removal of a node is never refused for it. */
  revokedCertificatesMax: 4_096,
} as const

/** Part of cluster version 3: the state machine accepts these names without a record. */
export const builtInPolicyNames = [
  'admin',
  'monitor',
  'operator',
  'ownbuckets',
  'readonly',
  'readwrite',
  'writeonly',
] as const
export type BuiltInPolicyName = (typeof builtInPolicyNames)[number]

export function isBuiltInPolicy(name: string): name is BuiltInPolicyName {
  return builtInPolicyNames.some((builtIn) => builtIn === name)
}

/** Stored by position, so levels may only be appended. */
export const grantLevels = ['read', 'write', 'full'] as const
/** `read`: list and get. `write`: list, get, put and delete. `full`: also create, delete and configure the bucket. */
export type GrantLevel = (typeof grantLevels)[number]

/** Rights on one bucket, or on its keys that start with `prefix`. */
export interface Grant {
  readonly level: GrantLevel
  readonly bucket: string
  readonly prefix: string
}

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

/** The characters that AWS IAM allows. None of them is a wildcard or a path separator. */
export function isAccessName(name: string): boolean {
  return /^[A-Za-z0-9][\w+=,.@-]{0,63}$/.test(name)
}

export function checkAccessName(name: string, of: 'user' | 'group' | 'policy' | 'role'): void {
  if (isAccessName(name)) return
  invalid(
    `${of} name ${quote(name)} is not valid: use 1 to 64 letters, digits and _+=,.@-, starting with a letter or digit`,
  )
}

/** Shorter than a generated secret, so that a secret in the place of an id is refused before anything logs it. */
export function isVersionThreeKeyId(id: string): boolean {
  return /^[A-Za-z0-9][\w.-]{2,31}$/.test(id)
}

/** From cluster version 4 also an e-mail address, as MinIO allows. No generated secret has an `@`. */
export function isAccessKeyId(id: string): boolean {
  return isVersionThreeKeyId(id) || (/^[A-Za-z0-9][\w.+@-]{2,63}$/.test(id) && id.includes('@'))
}

export function checkAccessKeyId(id: string): void {
  if (isAccessKeyId(id)) return
  invalid(
    'the access key id is not valid: use 3 to 32 letters, digits and _.-, starting with a letter or digit, or an e-mail address',
  )
}

export const secretLengthMin = 16
/** The minimum of MinIO, whose root passwords people bring along. */
const shortSecretLengthMin = 8

export function checkSecret(secret: string, allowShort = false): void {
  const min = allowShort ? shortSecretLengthMin : secretLengthMin
  if (secret.length >= min && /^[!-~]{1,128}$/.test(secret)) return
  invalid(`the secret access key is not valid: use ${min} to 128 printable ASCII characters without spaces`)
}

export function checkGrantLevel(level: string): asserts level is GrantLevel | 'none' {
  if (level === 'none' || grantLevels.some((known) => known === level)) return
  invalid(`grant level ${quote(level)} is unknown: use read, write, full or none`)
}

export function checkGrantPlace(bucket: string, prefix: string): void {
  checkBucketOrVolumes(bucket)
  const length = utf8Length(prefix)
  if (length > keyBytesMax) invalid(`the prefix is ${length} bytes long: use at most ${keyBytesMax}`)
  if (prefix.includes('\0')) invalid(`prefix ${quote(prefix)} has a NUL character: remove it`)
}

export function checkPolicySize(document: string): void {
  const length = utf8Length(document)
  if (length <= accessLimits.policyBytesMax) return
  invalid(`the policy has ${length} bytes: use at most ${accessLimits.policyBytesMax}, or split it into several`)
}

/** `BUCKET` or `BUCKET/PREFIX`. */
export function formatPlace({ bucket, prefix }: Pick<Grant, 'bucket' | 'prefix'>): string {
  return prefix === '' ? bucket : `${bucket}/${prefix}`
}

export function userNotFound(name: string): StoreError {
  return new StoreError('NOT_FOUND', `user ${quote(name)} does not exist: "holdfast user ls" lists the users`)
}

export function policyNotFound(name: string): StoreError {
  return new StoreError('NOT_FOUND', `policy ${quote(name)} does not exist: "holdfast policy ls" lists the policies`)
}

export function groupNotFound(name: string): StoreError {
  return new StoreError('NOT_FOUND', `group ${quote(name)} does not exist: "holdfast group ls" lists the groups`)
}

export function keyNotFound(): StoreError {
  return new StoreError('NOT_FOUND', 'no access key has this id: "holdfast key ls" lists them')
}
