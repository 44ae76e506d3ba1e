/**
 * Checks the shapes of attributes before anything is sent. A value that cannot be encoded would fail every put of a shared
 * commit. Meta checks their limits.
 */

import { dataKeyBytes } from '../../core/object/encryption.ts'
import { StoreError } from '../../model/errors.ts'
import { aclGroups, aclPermissions, checksumAlgorithms, retentionModes } from '../../model/objects/attributes.ts'
import { checkKmsId } from '../../model/objects/kms.ts'
import type { AttributeOptions, DigestOptions, Digests, Owner } from '../api/object-types.ts'
import { checkRecord, checkText, checkWholeNumber } from '../call/shapes.ts'

function refuse(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

function checkOneOf(value: unknown, names: readonly string[], what: string): void {
  if (!names.includes(value as string)) refuse(`${what} ${JSON.stringify(value)} is unknown: use ${names.join(', ')}`)
}

function checkTextMap(map: unknown, what: string): void {
  checkRecord(map, what)
  for (const [name, value] of Object.entries(map)) {
    checkText(name, `a name in ${what}`)
    checkText(value, `${JSON.stringify(name)} in ${what}`)
  }
}

export function checkOwner(owner: Owner, what: string): void {
  checkRecord(owner, what)
  checkText(owner.name, `the name of ${what}`)
  checkWholeNumber(owner.number, `the number of ${what}`)
}

function checkAcl(acl: NonNullable<AttributeOptions['acl']>): void {
  if (!Array.isArray(acl as unknown)) refuse('acl is not a list')
  for (const grant of acl) {
    checkRecord(grant, 'a grant')
    if (typeof grant.grantee === 'string') checkOneOf(grant.grantee, aclGroups, 'the group')
    else checkOwner(grant.grantee, 'a grantee')
    checkOneOf(grant.permission, aclPermissions, 'the permission')
  }
}

export function checkCustomerKey(key: unknown): asserts key is Uint8Array {
  if (!(key instanceof Uint8Array) || key.length !== dataKeyBytes) {
    refuse(`the customer key is not valid: give a Uint8Array of ${dataKeyBytes} bytes`)
  }
}

export function checkAttributes({
  headers,
  tags,
  owner,
  writer,
  acl,
  retention,
  legalHold,
  encryption,
}: AttributeOptions): void {
  if (headers !== undefined) checkTextMap(headers, 'headers')
  if (tags !== undefined) checkTextMap(tags, 'tags')
  if (owner !== undefined) checkOwner(owner, 'the owner')
  if (writer !== undefined) checkWholeNumber(writer, 'writer')
  if (acl !== undefined) checkAcl(acl)
  if (retention !== undefined) {
    checkRecord(retention, 'retention')
    checkOneOf(retention.mode, retentionModes, 'the retention mode')
    checkWholeNumber(retention.untilMs, 'retention.untilMs')
  }
  if (legalHold !== undefined && typeof legalHold !== 'boolean') refuse('legalHold is not a boolean')
  if (encryption === undefined || encryption === 'cluster') return
  if (typeof encryption !== 'object' || encryption === null)
    refuse('encryption is neither "cluster" nor { customerKey } nor { kms }')
  if (!('kms' in encryption)) return checkCustomerKey(encryption.customerKey)
  if ('customerKey' in encryption) refuse('a KMS key cannot be combined with a customer key')
  checkRecord(encryption.kms, 'kms')
  const { keyId, bucketKey = false } = encryption.kms
  checkText(keyId, 'kms.keyId')
  checkKmsId(keyId)
  if (typeof bucketKey !== 'boolean') refuse('kms.bucketKey is not a boolean')
}

export function checkDigestOptions({ md5, digests }: DigestOptions): void {
  if (md5 !== undefined && typeof md5 !== 'boolean') refuse('md5 is not a boolean')
  if (digests !== undefined && typeof digests !== 'function') refuse('digests is not a function')
}

export function checkDigests(digests: Digests): void {
  checkRecord(digests as unknown, 'the result of digests')
  const { s3Etag, checksum } = digests
  if (s3Etag !== undefined) checkText(s3Etag, 's3Etag')
  if (checksum === undefined) return
  checkRecord(checksum, 'checksum')
  checkOneOf(checksum.algorithm, checksumAlgorithms, 'the checksum algorithm')
  checkOneOf(checksum.type, ['FULL_OBJECT', 'COMPOSITE'], 'the checksum type')
  checkText(checksum.value, 'the checksum')
}
