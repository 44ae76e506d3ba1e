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
  /** Also for the name of an imported user. */
  keyIdBytesMax: 128,
  secretBytesMax: 1024,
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
export const grantLevels = ['read', 'write', 'full', 'lock'] as const
/**
 * `read`: list and get. `write`: also put and delete. `lock`: also set and extend locks, and delete versions that have
 * none. `full`: also end locks, and create, delete and configure the bucket.
 */
export type GrantLevel = (typeof grantLevels)[number]

/** Each level allows all that those before it do. */
export const grantLevelsByStrength: readonly GrantLevel[] = ['read', 'write', 'lock', 'full']

/** The cluster version that can store the level `lock`. */
export const lockGrantVersion = 7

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

/** From this cluster version, a cluster stores the user names, keys and policies of MinIO as they are. */
export const minioAccessVersion = 5

/** An imported user has the id of its key as its name. */
export function isUserName(name: string): boolean {
  return isAccessName(name) || isAccessKeyId(name)
}

type Named = 'user' | 'group' | 'policy' | 'role'

/** For a name that may exist. */
export function checkAccessName(name: string, of: Named): void {
  if (of !== 'user' || !isUserName(name)) checkNewName(name, of)
}

export function checkNewName(name: string, of: Named): void {
  if (isAccessName(name)) return
  invalid(
    `${of} name ${quote(name)} is not valid: use 1 to 64 letters, digits and _+=,.@-, starting with a letter or digit`,
  )
}

export function isAccessKeyId(id: string): boolean {
  return hasBytes(id, 3, accessLimits.keyIdBytesMax) && !/[\p{Cc}\u2028\u2029]|^\s|\s$/u.test(id)
}

function hasBytes(text: string, min: number, max: number): boolean {
  return text.length <= max && text.isWellFormed() && utf8Length(text) >= min && utf8Length(text) <= max
}

/** The first cluster version that can store a valid key. */
export function versionOfKey(id: string, secret = ''): number {
  if (!/^[!-~]{0,128}$/.test(secret)) return minioAccessVersion
  if (/^[A-Za-z0-9][\w.-]{2,31}$/.test(id)) return 3
  return /^[A-Za-z0-9][\w.+@-]{2,63}$/.test(id) && id.includes('@') ? 4 : minioAccessVersion
}

export function checkAccessKeyId(id: string): void {
  if (isAccessKeyId(id)) return
  invalid(
    `the access key id is not valid: use 3 to ${accessLimits.keyIdBytesMax} bytes, without control characters or a space at either end`,
  )
}

export const secretLengthMin = 16
/** The minimum of MinIO, whose root passwords people bring along. */
const shortSecretLengthMin = 8

export function checkSecret(secret: string, allowShort = false): void {
  const min = allowShort ? shortSecretLengthMin : secretLengthMin
  if (hasBytes(secret, min, accessLimits.secretBytesMax)) return
  invalid(`the secret access key is not valid: use ${min} to ${accessLimits.secretBytesMax} bytes`)
}

export const keyTextRule: string = `one line of up to ${accessLimits.secretBytesMax} bytes`

/** What a client sends as an id or a secret. The store that has the key checks its exact form. */
export function isKeyText(text: string): boolean {
  return hasBytes(text, 1, accessLimits.secretBytesMax) && !/(?!\t)\p{Cc}/u.test(text)
}

/** What a login compares. It ignores the spaces that pasting adds, which a signature cannot do. */
export function loginSecret(secret: string): string {
  return secret.trim() || secret
}

/**
 * A secret from a variable, a file or a form, without line breaks at its ends. Spaces around one word of ASCII come from
 * pasting. Any other secret may start or end with a space.
 */
export function enteredSecret(text: string): string {
  const trimmed = text.trim()
  if (/^[!-~]*$/.test(trimmed)) return trimmed
  return text.replace(/^[\r\n\ufeff]+/, '').replace(/(?<![\r\n])[\r\n]+$/, '')
}

export function checkGrantLevel(level: string): asserts level is GrantLevel | 'none' {
  if (level === 'none' || grantLevels.some((known) => known === level)) return
  invalid(`grant level ${quote(level)} is unknown: use read, write, lock, full or none`)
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
