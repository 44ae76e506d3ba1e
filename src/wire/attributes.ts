/** Converts object attributes to messages and back. Reading checks every limit and throws INVALID_ARGUMENT. */

import { utf8Length } from '../base/bytes.ts'
import { type ErrorReason, StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import {
  type AclGrant,
  aclGroups,
  aclPermissions,
  attributeLimits as most,
  type Checksum,
  checksumAlgorithms,
  checksumTypes,
  encryptionKinds,
  isExtendedAlgorithm,
  type Owner,
  type Retention,
  retentionModes,
  type StoredAttributes,
  type StoredEncryption,
  type Tags,
} from '../model/objects/attributes.ts'
import { checkKmsId, type KmsKey } from '../model/objects/kms.ts'
import { nameOf, safeCounter } from './checks.ts'
import type { holdfast } from './messages.ts'

type Unset = null | undefined
type TextMap = holdfast.v1.TextMap.$Properties

/** The end of the year 9999, the last time that S3's date format can show. */
const untilMsMax = 253_402_300_799_999

function invalid(message: string, reason?: ErrorReason): never {
  throw new StoreError('INVALID_ARGUMENT', message, { details: reason === undefined ? {} : { reason } })
}

/** The field of a message that carries this checksum. An older peer skips the field that it could not read. */
export function checksumField({ algorithm }: Pick<Checksum, 'algorithm'>): 'checksum' | 'extendedChecksum' {
  return isExtendedAlgorithm(algorithm) ? 'extendedChecksum' : 'checksum'
}

export function attributesToWire(attributes: StoredAttributes): holdfast.v1.ObjectAttributes.$Properties {
  const { s3Etag, checksum, headers, tags, owner, acl, retention, legalHold, encryption, parts } = attributes
  const sent: holdfast.v1.ObjectAttributes.$Properties = {}
  if (s3Etag !== undefined) sent.s3Etag = s3Etag
  if (checksum !== undefined) sent[checksumField(checksum)] = checksum
  if (headers !== undefined) sent.headers = { entries: headers }
  if (tags !== undefined) sent.tags = { entries: tags }
  if (owner !== undefined) sent.owner = owner
  if (acl !== undefined) sent.acl = aclToWire(acl)
  if (retention !== undefined) sent.retention = retention
  if (legalHold !== undefined) sent.legalHold = legalHoldToWire(legalHold)
  if (encryption !== undefined) sent.encryption = encryptionToWire(encryption)
  if (parts !== undefined) sent.parts = parts
  return sent
}

export function aclToWire(acl: readonly AclGrant[]): holdfast.v1.ObjectAcl.$Properties {
  return {
    grants: acl.map(({ grantee, permission }) =>
      typeof grantee === 'string' ? { group: grantee, permission } : { user: grantee, permission },
    ),
  }
}

export function legalHoldToWire(legalHold: boolean | undefined): string {
  return legalHold === undefined ? '' : legalHold ? 'ON' : 'OFF'
}

/** Undefined if no attribute is set. */
export function attributesFromWire(
  sent: holdfast.v1.ObjectAttributes.$Properties | Unset,
  isForeignEtag = false,
): StoredAttributes | undefined {
  if (!sent) return undefined
  const attributes: StoredAttributes = {
    s3Etag: s3EtagFromWire(sent.s3Etag, isForeignEtag),
    checksum: checksumFromWire(sent.extendedChecksum ?? sent.checksum),
    headers: headersFromWire(sent.headers),
    tags: tagsFromWire(sent.tags),
    owner: ownerFromWire(sent.owner),
    acl: aclFromWire(sent.acl),
    retention: retentionFromWire(sent.retention),
    legalHold: legalHoldFromWire(sent.legalHold),
    encryption: encryptionFromWire(sent.encryption),
    parts: sent.parts ? safeCounter(sent.parts, 'parts') : undefined,
  }
  return Object.values(attributes).some((value) => value !== undefined) ? attributes : undefined
}

function s3EtagFromWire(etag: string | Unset, isForeign: boolean): string | undefined {
  if (!etag) return undefined
  // Other stores also use upper case, short sums and Base64.
  if (isForeign && /^[\w.+/=:-]{1,60}$/.test(etag)) return etag
  if (!/^[0-9a-f]{32}(?:-[0-9]{1,5})?$/.test(etag)) invalid(`${quote(etag)} is not an S3 ETag: use 32 hex digits`)
  return etag
}

export function checksumFromWire(sent: holdfast.v1.ObjectChecksum.$Properties | Unset): Checksum | undefined {
  if (!sent) return undefined
  const value = sent.value ?? ''
  if (value.length > most.checksumCharactersMax || !/^[A-Za-z0-9+/]+={0,2}(?:-[0-9]{1,5})?$/.test(value)) {
    invalid(`${quote(value)} is not a checksum: use at most ${most.checksumCharactersMax} characters of Base64`)
  }
  return {
    algorithm: nameOf(sent.algorithm ?? '', checksumAlgorithms, 'checksum.algorithm'),
    type: nameOf(sent.type ?? '', checksumTypes, 'checksum.type'),
    value,
  }
}

function headersFromWire(sent: TextMap | Unset): Readonly<Record<string, string>> | undefined {
  if (!sent) return undefined
  const headers = Object.entries(sent.entries ?? {})
  if (headers.length > most.headersMax)
    invalid(`the object has ${headers.length} headers: use at most ${most.headersMax}`)
  let bytes = 0
  for (const [name, value] of headers) {
    if (!/^[a-z0-9-]+$/.test(name)) invalid(`${quote(name)} is not a header name: use a-z, 0-9 and "-"`)
    if (/[\0\r\n]/.test(value)) invalid(`header ${quote(name)} has a line break or NUL: remove it`)
    bytes += name.length + utf8Length(value)
  }
  if (bytes > most.headerBytesMax) invalid(`the headers have ${bytes} bytes: use at most ${most.headerBytesMax}`)
  return Object.fromEntries(headers)
}

/** Lengths are in UTF-16 code units, as in S3. */
export function tagsFromWire(sent: TextMap | Unset): Tags | undefined {
  if (!sent) return undefined
  const tags = Object.entries(sent.entries ?? {})
  if (tags.length > most.tagsMax)
    invalid(`the object has ${tags.length} tags: use at most ${most.tagsMax}`, 'invalid-tag')
  for (const [name, value] of tags) {
    if (name === '' || name.length > most.tagNameCharactersMax) {
      invalid(`tag name ${quote(name)} is not valid: use 1 to ${most.tagNameCharactersMax} characters`, 'invalid-tag')
    }
    if (value.length > most.tagValueCharactersMax) {
      invalid(`tag ${quote(name)} is too long: use at most ${most.tagValueCharactersMax} characters`, 'invalid-tag')
    }
  }
  return Object.fromEntries(tags)
}

export function ownerFromWire(sent: holdfast.v1.ObjectOwner.$Properties | Unset): Owner | undefined {
  if (!sent) return undefined
  const name = sent.name ?? ''
  if (name === '' || utf8Length(name) > most.ownerNameBytesMax) {
    invalid(`${quote(name)} is not the name of a user: use 1 to ${most.ownerNameBytesMax} bytes`)
  }
  return { name, number: safeCounter(sent.number ?? 0, 'owner.number') }
}

export function aclFromWire(sent: holdfast.v1.ObjectAcl.$Properties | Unset): readonly AclGrant[] | undefined {
  if (!sent) return undefined
  const grants = sent.grants ?? []
  if (grants.length > most.grantsMax) invalid(`the ACL has ${grants.length} grants: use at most ${most.grantsMax}`)
  return grants.map(({ user, group, permission }) => ({
    grantee: (group ? undefined : ownerFromWire(user)) ?? nameOf(group ?? '', aclGroups, 'grant.group'),
    permission: nameOf(permission ?? '', aclPermissions, 'grant.permission'),
  }))
}

export function retentionFromWire(sent: holdfast.v1.ObjectRetention.$Properties | Unset): Retention | undefined {
  if (!sent) return undefined
  return {
    mode: nameOf(sent.mode ?? '', retentionModes, 'retention.mode'),
    untilMs: safeCounter(sent.untilMs ?? 0, 'retention.until_ms', untilMsMax),
  }
}

export function legalHoldFromWire(sent: string | Unset): boolean | undefined {
  return sent ? nameOf(sent, ['ON', 'OFF'], 'legal_hold') === 'ON' : undefined
}

export function kmsFromWire(sent: holdfast.v1.KmsKey.$Properties | Unset): KmsKey | undefined {
  return sent ? { keyId: sent.keyId ?? '', ...(sent.bucketKey === true && { bucketKey: true }) } : undefined
}

export function kmsToWire({ keyId, bucketKey = false }: KmsKey): holdfast.v1.KmsKey.$Properties {
  return { keyId, bucketKey }
}

function encryptionToWire({ kms, ...stored }: StoredEncryption): holdfast.v1.ObjectEncryption.$Properties {
  return kms === undefined ? stored : { ...stored, kms: kmsToWire(kms) }
}

function encryptionFromWire(sent: holdfast.v1.ObjectEncryption.$Properties | Unset): StoredEncryption | undefined {
  if (!sent) return undefined
  const data = sent.data ?? []
  if (data.length > most.encryptionDataBytesMax) {
    invalid(`field encryption.data has ${data.length} bytes: use at most ${most.encryptionDataBytesMax}`)
  }
  const kms = kmsFromWire(sent.kms)
  if (kms !== undefined) checkKmsId(kms.keyId)
  if (kms !== undefined && sent.kind !== 'cluster') invalid('a KMS key cannot be combined with a customer key')
  return {
    ...(kms && { kms }),
    kind: nameOf(sent.kind ?? '', encryptionKinds, 'encryption.kind'),
    plainSize: safeCounter(sent.plainSize ?? 0, 'encryption.plain_size'),
    data: Uint8Array.from(data),
  }
}
