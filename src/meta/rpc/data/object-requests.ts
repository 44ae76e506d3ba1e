/** Validates what requests say about objects beside their chunks, and converts it for commands. */

import { utf8 } from '../../../base/bytes.ts'
import { checkVersionId } from '../../../core/meta/objects/versions.ts'
import type { StoredAttributes } from '../../../core/meta/schema/attributes.ts'
import type { Command } from '../../../core/meta/schema/commands.ts'
import type { OperationOptions, RemoveTarget } from '../../../core/meta/schema/object-commands.ts'
import { userMetadataOf } from '../../../core/meta/schema/records.ts'
import { StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import { isHexId } from '../../../model/ids.ts'
import { checkBucketName, checkKey, keyBytesMax } from '../../../model/names.ts'
import { attributeLimits, type Owner } from '../../../model/objects/attributes.ts'
import { noSuchUpload } from '../../../model/objects/uploads.ts'
import {
  aclFromWire,
  attributesFromWire,
  legalHoldFromWire,
  ownerFromWire,
  retentionFromWire,
  tagsFromWire,
} from '../../../wire/attributes.ts'
import { boundedCount, hexId, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { allowsForeignEtag, toVersionImport } from '../../replica/requests.ts'
import type { Caller } from '../callers.ts'
import { isKeptId } from '../../../model/objects/undo.ts'

type Calling = Pick<Caller, 'principal'>

/** What the guard adds to a copy that may read only one native version of its source. It is not on the wire. */
export interface AllowedSource {
  readonly fromVersion?: number
}

const contentTypeBytesMax = 255
/** Longer than any ETag or version id, so that a value which is cut here stays wrong. */
const tokenCharactersMax = 64

/** Cuts text that is only compared, to keep the log entry small. */
function cut(text: string, characters: number): string {
  return text.length <= characters ? text : text.slice(0, characters).toWellFormed()
}

export function optionalToken(text: string | undefined): string | undefined {
  return text === undefined || text === '' ? undefined : cut(text, tokenCharactersMax)
}

export function toContentType(contentType: string): string {
  if (utf8(contentType).length > contentTypeBytesMax) {
    throw new StoreError('INVALID_ARGUMENT', `field content_type is too long: use at most ${contentTypeBytesMax} bytes`)
  }
  return contentType === '' ? 'application/octet-stream' : contentType
}

/** Sorted by name, so that the same metadata is the same command. */
export function toMetadata(metadata: Readonly<Record<string, string>>): { name: string; value: string }[] {
  const pairs = Object.entries(metadata).map(([name, value]) => ({ name, value }))
  // Check the count first, since sorting very many is slow. One name may be empty.
  boundedCount(pairs, 'metadata', 0, limits.userMetadataBytesMax + 1)
  pairs.sort((a, b) => (a.name < b.name ? -1 : 1))
  const length = pairs.reduce((sum, { name, value }) => sum + utf8(name).length + utf8(value).length, 0)
  if (length > limits.userMetadataBytesMax) {
    const rule = `use at most ${limits.userMetadataBytesMax} bytes of names and values`
    throw new StoreError('INVALID_ARGUMENT', `field metadata has ${length} bytes: ${rule}`)
  }
  return pairs
}

/** A user owns what it writes. Gateways and callers without credentials may name any owner. */
function ownerFor(named: Owner | undefined, { principal }: Calling): Owner | undefined {
  if (principal.kind !== 'user') return named
  if (named !== undefined && (named.number !== principal.number || named.name !== principal.name)) {
    throw new StoreError('PERMISSION_DENIED', 'a user cannot give an object to another: leave the owner out')
  }
  return { name: principal.name, number: principal.number }
}

/** Adds the owner to the attributes of a new version. */
export function withOwner(attributes: StoredAttributes | undefined, caller: Calling): StoredAttributes | undefined {
  const owner = ownerFor(attributes?.owner, caller)
  return owner === attributes?.owner ? attributes : { ...attributes, owner }
}

/** Only a multipart upload sets the number of parts. */
function newAttributes(
  sent: holdfast.v1.ObjectAttributes | null | undefined,
  caller: Calling,
  isForeignEtag: boolean,
): StoredAttributes | undefined {
  const attributes = attributesFromWire(sent, isForeignEtag)
  return withOwner(attributes?.parts === undefined ? attributes : { ...attributes, parts: undefined }, caller)
}

/** Undefined if the operation uses nothing of cluster version 3. */
export function toOptions(operation: holdfast.v1.ObjectOperation, caller: Calling): OperationOptions | undefined {
  const { put, copy } = operation
  const condition = (put ?? operation.delete ?? copy)?.condition
  const ifS3Match = optionalToken(condition?.ifS3Match)
  const ifLatest = condition?.ifLatest ? safeCounter(condition.ifLatest, 'if_latest') : undefined
  if (ifLatest !== undefined && (put?.part || put?.imported)) {
    throw new StoreError('INVALID_ARGUMENT', 'field if_latest does not apply to a part or an import: leave it out')
  }
  const attributes = newAttributes((put ?? copy)?.attributes, caller, allowsForeignEtag(put?.imported))
  if (put?.part) {
    if (!isHexId(put.part.uploadId)) throw noSuchUpload(put.bucket, put.key)
    return {
      ifS3Match,
      attributes,
      part: { id: put.part.uploadId, number: safeCounter(put.part.number, 'part.number') },
    }
  }
  if (put?.imported) return { ifS3Match, attributes, imported: toVersionImport(put.imported) }
  if (!copy)
    return (ifS3Match ?? ifLatest ?? attributes) === undefined ? undefined : { ifS3Match, ifLatest, attributes }
  if (!isKeptId(copy.fromVersionId)) checkVersionId(copy.fromVersionId)
  const options: OperationOptions = {
    ifS3Match,
    ifLatest,
    attributes,
    fromVersionId: copy.fromVersionId || undefined,
    fromIfMatch: optionalToken(copy.fromIfMatch),
    fromVersion: (copy as AllowedSource).fromVersion,
    contentType: copy.contentType === '' ? undefined : toContentType(copy.contentType),
    metadata: copy.metadata ? userMetadataOf(toMetadata(copy.metadata.entries ?? {})) : undefined,
  }
  return Object.values(options).some((value) => value !== undefined) ? options : undefined
}

export function toUpdateObject(
  request: holdfast.v1.UpdateObjectRequest,
  nowMs: number,
): Extract<Command, { kind: 'updateObject' }> {
  const { bucket, key, versionId, retention, bypassGovernance } = request
  checkBucketName(bucket)
  checkKey(key)
  checkVersionId(versionId)
  const removesRetention = retention?.mode === ''
  const change = {
    tags: tagsFromWire(request.tags),
    acl: aclFromWire(request.acl),
    retention: removesRetention ? undefined : retentionFromWire(retention),
    legalHold: legalHoldFromWire(request.legalHold),
  }
  if (!removesRetention && Object.values(change).every((value) => value === undefined)) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      'the update changes nothing: give tags, an ACL, a retention or a legal hold',
    )
  }
  const update = {
    bucket,
    key,
    versionId,
    change,
    removesRetention,
    ifVersion: safeCounter(request.ifVersion, 'if_version'),
  }
  return { kind: 'updateObject', nowMs, commitId: hexId(request.commitId, 'commit_id'), update, bypassGovernance }
}

export function toRemoveObjects(
  request: holdfast.v1.RemoveObjectsRequest,
  nowMs: number,
  caller: Calling,
): Extract<Command, { kind: 'removeObjects' }> {
  checkBucketName(request.bucket)
  boundedCount(request.targets, 'targets', 1, attributeLimits.removeTargetsMax)
  const owner = ownerFor(ownerFromWire(request.owner), caller)
  return {
    kind: 'removeObjects',
    nowMs,
    commitId: hexId(request.commitId, 'commit_id'),
    bucket: request.bucket,
    targets: request.targets.map(toTarget),
    bypassGovernance: request.bypassGovernance,
    owner: owner === undefined ? [] : [owner],
  }
}

/** An invalid key or version id is left to `apply`, where it fails only its own target. */
function toTarget(target: holdfast.v1.RemoveTarget): RemoveTarget {
  return {
    key: cut(target.key, keyBytesMax + 1),
    versionId: cut(target.versionId, attributeLimits.versionIdCharactersMax + 1),
    condition: {
      ifMatch: optionalToken(target.ifMatch),
      ifSize: optionalCounter(target.ifSize, 'if_size'),
      ifModifiedMs: optionalCounter(target.ifModifiedMs, 'if_modified_ms'),
    },
  }
}

function optionalCounter(values: readonly number[], field: string): number | undefined {
  boundedCount(values, field, 0, 1)
  return values[0] === undefined ? undefined : safeCounter(values[0], field)
}
