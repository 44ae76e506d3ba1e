/**
 * Validates arguments before anything is sent. JavaScript callers have no type checks, so shapes are checked too. An
 * invalid call fails with INVALID_ARGUMENT and a definite outcome, never halfway through.
 */

import { utf8Length } from '../../base/bytes.ts'
import { isAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault, limits } from '../../model/limits.ts'
import { checkBucketOrVolumes, checkKey } from '../../model/names.ts'
import { writeConcerns } from '../../model/states.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { isBody } from '../write/body.ts'
import type { CommitOperation, Conditions, PutOptions } from '../api/types.ts'
import { checkAttributes, checkDigestOptions } from '../attributes/check.ts'
import type { Secret } from '../encryption/keys.ts'
import { checkRecord, checkText, kindOf } from './shapes.ts'

export { checkText, checkWholeNumber } from './shapes.ts'

/** Holds the fields that `Store.copy` adds to a copy operation. They need cluster version 3. */
export const copyFields: unique symbol = Symbol('copy fields')

/** Sets `Condition.if_latest`. It is not public, because its caller must confirm the cluster version first. */
export const ifLatest: unique symbol = Symbol('if latest')

export interface InternalConditions extends Conditions {
  readonly [ifLatest]?: number | undefined
}

/** Makes a put one part of a multipart upload. */
export const partFields: unique symbol = Symbol('part fields')

export interface PartFields {
  readonly uploadId: string
  readonly number: number
  readonly secret: Secret | undefined
}

/** Makes a put the import of another cluster's version. */
export const importFields: unique symbol = Symbol('import fields')

export interface ImportFields {
  readonly imported: holdfast.v1.VersionImport.$Properties
  /** As in `ImportPutOptions`. */
  readonly chunkSizes: readonly number[] | undefined
}

export type PutOperation = Extract<CommitOperation, { put: unknown }> & {
  readonly [partFields]?: PartFields
  readonly [importFields]?: ImportFields
}

type ClientField = 'sourceIp' | 'signer'

/** What a gateway says about its client, to be spread into a request. */
export function wireClient(
  client: Pick<PutOptions, ClientField>,
): Pick<holdfast.v1.PutObject.$Properties, ClientField> | undefined {
  if (client.sourceIp === undefined && !client.signer) return undefined
  const { sourceIp = '', signer } = client
  checkText(sourceIp, 'sourceIp')
  if (!signer) return { sourceIp }
  checkText(signer.accessKeyId, 'signer.accessKeyId')
  checkText(signer.user, 'signer.user')
  return { sourceIp, signer }
}

/** The field that makes a put a part, an import or a write for a gateway's client, to be spread into it. */
export function wirePurpose(
  operation: PutOperation,
): Pick<holdfast.v1.PutObject.$Properties, 'part' | 'imported' | ClientField> | undefined {
  const part = operation[partFields]
  if (part !== undefined) return { part: { uploadId: part.uploadId, number: part.number } }
  const imported = operation[importFields]?.imported
  return imported ? { imported } : wireClient(operation.put)
}

export type CopyOperation = Extract<CommitOperation, { copy: unknown }> & {
  readonly [copyFields]?: holdfast.v1.CopyObject.$Properties | undefined
}

const operationKinds = ['put', 'delete', 'copy'] as const

function refuse(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

export function checkBucket(bucket: unknown): asserts bucket is string {
  checkText(bucket, 'the bucket')
  checkBucketOrVolumes(bucket)
}

export function checkObjectName(bucket: unknown, key: unknown): void {
  checkBucket(bucket)
  checkText(key, 'the object name')
  checkKey(key)
}

export function checkAddress(address: unknown, what = 'the address'): asserts address is string {
  checkText(address, what)
  if (!isAddress(address)) refuse(`${what} ${JSON.stringify(address.slice(0, 80))} is not host:port`)
}

/** Validates the write options shared by objects and chunks, and applies their defaults. */
export function checkedWrite(
  options: Pick<PutOptions, 'replicas' | 'write'>,
  fallback: PutOptions['write'] = 'quorum',
): {
  copies: number
  concern: (typeof writeConcerns)[number]
} {
  const copies = options.replicas ?? copiesDefault
  if (!Number.isInteger(copies) || copies < 1 || copies > limits.replicasMax) {
    refuse(`replicas ${copies} is out of range: use 1 to ${limits.replicasMax}`)
  }
  const concern = options.write ?? fallback
  if (!writeConcerns.includes(concern)) {
    refuse(`write ${JSON.stringify(concern)} is unknown: use ${writeConcerns.join(', ')}`)
  }
  return { copies, concern }
}

export function checkMetadata(metadata: unknown): void {
  checkRecord(metadata, 'metadata')
  let bytes = 0
  for (const [name, value] of Object.entries(metadata)) {
    if (!name.isWellFormed()) checkText(name, `the metadata name ${JSON.stringify(name)}`)
    if (typeof value !== 'string' || !value.isWellFormed()) checkText(value, `metadata ${JSON.stringify(name)}`)
    bytes += utf8Length(name) + utf8Length(value)
  }
  if (bytes > limits.userMetadataBytesMax) {
    refuse(`metadata has ${bytes} bytes: use at most ${limits.userMetadataBytesMax}`)
  }
}

/** Converts conditions to the wire format, where a leading "v" distinguishes a version from an etag. */
export function conditionOf(conditions: InternalConditions): holdfast.v1.Condition.$Properties {
  const { ifAbsent, ifMatch, ifS3Match } = conditions
  let match = ''
  if (typeof ifMatch === 'number') match = `v${safeCounter(ifMatch, 'ifMatch')}`
  else if (ifMatch !== undefined) {
    if (/^[0-9a-fA-F]{16}$/.test(ifMatch)) match = ifMatch.toLowerCase()
    else if (/^v?\d{1,16}$/.test(ifMatch)) match = ifMatch.startsWith('v') ? ifMatch : `v${ifMatch}`
    else
      throw new StoreError(
        'INVALID_ARGUMENT',
        `if-match ${JSON.stringify(ifMatch)} is neither an etag of 16 hex digits nor a version`,
      )
  }
  const latest = conditions[ifLatest]
  const condition = { ifAbsent: ifAbsent === true, ifMatch: match, ...(latest !== undefined && { ifLatest: latest }) }
  if (ifS3Match === undefined) return condition
  checkFilledText(ifS3Match, 'ifS3Match')
  return { ...condition, ifS3Match }
}

/** For an optional field that the wire format would take as absent if it were empty. */
export function checkFilledText(value: unknown, what: string): void {
  if (value === undefined) return
  checkText(value, what)
  if (value === '') refuse(`${what} is empty: give a value, or leave it out`)
}

/** Converts a delete or copy to the wire format. */
export function removalOrCopyOf(
  operation: Exclude<CommitOperation, { put: unknown }>,
): holdfast.v1.ObjectOperation.$Properties {
  if ('delete' in operation) {
    const { bucket, key } = operation.delete
    return { delete: { bucket, key, condition: conditionOf(operation.delete) } }
  }
  const { fromBucket, fromKey, bucket, key } = operation.copy
  const more = (operation as CopyOperation)[copyFields]
  return { copy: { fromBucket, fromKey, bucket, key, condition: conditionOf(operation.copy), ...more } }
}

function checkPut(put: Extract<CommitOperation, { put: unknown }>['put']): void {
  checkObjectName(put.bucket, put.key)
  conditionOf(put)
  checkMetadata(put.metadata ?? {})
  if (put.contentType !== undefined) checkText(put.contentType, 'the content type')
  checkAttributes(put)
  checkedWrite(put)
  checkDigestOptions(put)
  wireClient(put)
  if (put.size !== undefined && !(Number.isSafeInteger(put.size) && put.size >= 0)) {
    refuse(`size ${String(put.size)} is not a number of bytes`)
  }
  if (put.onProgress !== undefined && typeof put.onProgress !== 'function') refuse('onProgress is not a function')
  if (!isBody(put.body)) refuse(`the body of ${put.key} is ${kindOf(put.body)}: give bytes, text or a stream`)
}

function checkOperation(operation: CommitOperation, at: number): void {
  checkRecord(operation, `operation ${at}`)
  const kinds = operationKinds.filter((kind) => kind in operation)
  const [kind] = kinds
  if (kind === undefined || kinds.length > 1) {
    refuse(`operation ${at} has ${kinds.join(' and ') || 'no operation'}: give one of ${operationKinds.join(', ')}`)
  }
  checkRecord((operation as Record<string, unknown>)[kind], `${kind} of operation ${at}`)
  if ('put' in operation) checkPut(operation.put)
  else if ('delete' in operation) {
    checkObjectName(operation.delete.bucket, operation.delete.key)
    conditionOf(operation.delete)
  } else {
    checkObjectName(operation.copy.bucket, operation.copy.key)
    checkObjectName(operation.copy.fromBucket, operation.copy.fromKey)
    conditionOf(operation.copy)
  }
}

/** A metadata pair counts as three request values: the entry, its name and its value. */
const valuesPerPair = 3

export function checkOperations(operations: readonly CommitOperation[]): void {
  if (!Array.isArray(operations)) refuse(`the operations of a commit are ${kindOf(operations)}: give a list`)
  if (operations.length < 1 || operations.length > limits.commitObjectsMax) {
    refuse(`a commit holds 1 to ${limits.commitObjectsMax} operations, not ${operations.length}`)
  }
  operations.forEach(checkOperation)
  // Check now, instead of failing after the bodies are stored.
  const pairsMax = Math.floor(limits.requestValuesMax / valuesPerPair)
  const pairs = operations.reduce(
    (sum, one) => sum + ('put' in one ? Object.keys(one.put.metadata ?? {}).length : 0),
    0,
  )
  if (pairs > pairsMax) refuse(`a commit holds at most ${pairsMax} pairs of metadata over all objects, not ${pairs}`)
}
