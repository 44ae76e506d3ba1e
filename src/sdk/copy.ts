/**
 * Copies an object. The copy shares the source's chunks if both are plain, or if both are encrypted: then only the data
 * key is wrapped anew. Otherwise the bytes are read and stored again.
 */

import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { Env } from '../ports/env.ts'
import type { holdfast } from '../wire/messages.ts'
import type { CommitOperation, CopyOptions, CopySource, WriteResult } from './api/types.ts'
import { checkAttributes } from './attributes/check.ts'
import { hasAttributes, wireAttributes } from './attributes/to-wire.ts'
import {
  checkFilledText,
  checkMetadata,
  copyFields,
  type CopyOperation,
  ifLatest,
  type InternalConditions,
  wireClient,
} from './call/validate.ts'
import { wireEncryption } from './encryption/keys.ts'
import { OpenedVersion } from './read/opened-version.ts'
import { requiresEncryption } from './write/preflight.ts'

interface Steps {
  readonly env: Env
  /** Opens the source. */
  open(): Promise<OpenedVersion>
  commit(operation: CommitOperation): Promise<WriteResult>
}

interface Target {
  readonly bucket: string
  readonly key: string
}

export async function copyObject(
  steps: Steps,
  from: CopySource,
  to: Target,
  options: CopyOptions,
): Promise<WriteResult> {
  checkFilledText(from.versionId, 'the version id')
  checkFilledText(from.ifMatch, 'ifMatch of the source')
  checkFilledText(options.contentType, 'the content type')
  if (options.metadata !== undefined) checkMetadata(options.metadata)
  checkAttributes(options)
  const { encryption } = options
  if (encryption === undefined && from.customerKey === undefined) {
    try {
      return await steps.commit(copyOperation(from, to, options))
    } catch (error) {
      if (!requiresEncryption(error) || (error as StoreError).outcome !== 'definite') throw error
    }
  }
  const source = await steps.open()
  if (from.ifMatch !== undefined && from.ifMatch !== '*' && from.ifMatch !== source.head.s3Etag) {
    throw new StoreError('CONDITION_FAILED', `${quote(`${from.bucket}/${from.key}`)} does not have the given ETag`)
  }
  const dataKey = OpenedVersion.dataKeyOf(source)
  if (dataKey === undefined || encryption === undefined) return steps.commit(byValue(source, to, options))
  const attributes = wireAttributes(options, {}, wireEncryption(steps.env, encryption, dataKey))
  // The data key fits only these stored bytes. A newer put of the same plain text has the same S3 ETag, but another etag.
  return steps.commit(
    byReference(from, to, options, { ...fieldsOf(from, options), attributes, fromIfMatch: source.etag }),
  )
}

/** A copy that shares the chunks and the encryption of its source. */
export function copyOperation(from: CopySource, to: Target, options: CopyOptions): CommitOperation {
  return byReference(from, to, options, fieldsOf(from, options))
}

/** Undefined for a copy that every cluster version can make. */
function fieldsOf(from: CopySource, options: CopyOptions): holdfast.v1.CopyObject.$Properties | undefined {
  const { contentType, metadata } = options
  const client = wireClient(options)
  if (!hasAttributes(options) && (from.versionId ?? from.ifMatch ?? contentType ?? metadata ?? client) === undefined)
    return undefined
  return {
    fromVersionId: from.versionId ?? '',
    fromIfMatch: from.ifMatch ?? '',
    attributes: wireAttributes(options),
    contentType: contentType ?? '',
    ...client,
    ...(metadata && { metadata: { entries: { ...metadata } } }),
  }
}

function byReference(
  from: CopySource,
  { bucket, key }: Target,
  { ifAbsent, ifMatch, ifS3Match, [ifLatest]: latest }: InternalConditions,
  fields: holdfast.v1.CopyObject.$Properties | undefined,
): CopyOperation {
  const copy = {
    fromBucket: from.bucket,
    fromKey: from.key,
    bucket,
    key,
    ifAbsent,
    ifMatch,
    ifS3Match,
    [ifLatest]: latest,
  }
  return { copy, [copyFields]: fields }
}

function byValue(source: OpenedVersion, { bucket, key }: Target, options: CopyOptions): CommitOperation {
  const { head } = source
  const { contentType = head.contentType, metadata = head.metadata, headers = head.headers, tags = head.tags } = options
  // A composite checksum describes parts, which the copy does not have.
  const checksum = head.checksum?.type === 'FULL_OBJECT' ? head.checksum : undefined
  const content = {
    body: () => source.stream({ lend: true }),
    size: head.size,
    md5: true,
    digests: () => ({ checksum }),
  }
  return { put: { ...options, bucket, key, contentType, metadata, headers, tags, ...content } }
}
