/** Converts object records and the results of commands to the entries of replies. */

import { toHex } from '../../../base/bytes.ts'
import { plainSizeOf } from '../../../core/meta/objects/versions.ts'
import type { StoredAttributes, VersionFacts } from '../../../core/meta/schema/attributes.ts'
import type { CommittedObject } from '../../../core/meta/schema/commands.ts'
import type { ObjectRecord } from '../../../core/meta/schema/records.ts'
import { storageClassHeader, storageClassOf } from '../../../model/objects/storage-class.ts'
import { attributesToWire, kmsToWire } from '../../../wire/attributes.ts'
import type { holdfast } from '../../../wire/messages.ts'

type Entry = holdfast.v1.ObjectEntry.$Properties

/** `bucket` and `metadata` are set only for an object that was opened by name. */
export function toEntry(key: string, record: ObjectRecord, bucket = '', metadata: Record<string, string> = {}): Entry {
  // One literal, because V8 is several times slower to build and encode a spread with extra fields.
  return {
    bucket,
    metadata,
    key,
    size: plainSizeOf(record),
    etag: toHex(record.etag),
    version: record.version,
    modifiedMs: record.modifiedMs,
    contentType: record.contentType,
    chunks: record.chunks,
  }
}

/** Of the stored headers, a listing shows only the storage class. */
export function listedHeaders(headers: StoredAttributes['headers']): StoredAttributes['headers'] {
  const name = storageClassOf(headers)
  return name && { [storageClassHeader]: name }
}

/** An entry with the attributes that an S3 listing shows. */
export function s3Entry(key: string, record: ObjectRecord): Entry {
  const entry = toEntry(key, record)
  if (record.attributes === undefined) return entry
  const { s3Etag, checksum, owner, headers } = record.attributes
  entry.attributes = attributesToWire({ s3Etag, checksum, owner, headers: listedHeaders(headers) })
  return entry
}

/** The whole record. `attributes` are those that the caller may see. */
export function openedEntry(
  { bucket, key }: { readonly bucket: string; readonly key: string },
  record: ObjectRecord,
  versionId: string | undefined,
  attributes: StoredAttributes | undefined,
): Entry {
  const metadata = Object.fromEntries(record.metadata.pairs().map((pair) => [pair.name, pair.value]))
  const entry = toEntry(key, record, bucket, metadata)
  if (versionId !== undefined) entry.versionId = versionId
  if (attributes !== undefined) entry.attributes = attributesToWire(attributes)
  if (attributes?.encryption !== undefined) entry.storedSize = record.size
  return entry
}

/** The attributes for a caller that does not read the content, and so gets no key of the cluster. */
export function withoutKey(attributes: StoredAttributes | undefined): StoredAttributes | undefined {
  if (attributes?.encryption?.kind !== 'cluster') return attributes
  return { ...attributes, encryption: { ...attributes.encryption, data: new Uint8Array(0) } }
}

export function committedEntry(object: CommittedObject, facts: VersionFacts | undefined): Entry {
  const entry: Entry = {
    bucket: object.bucket,
    key: object.key,
    size: object.size,
    etag: toHex(object.etag),
    version: object.version,
    modifiedMs: object.modifiedMs,
    contentType: object.contentType,
    chunks: object.chunks,
  }
  if (facts === undefined) return entry
  const { s3Etag, checksum, encryption, kms } = facts
  entry.versionId = facts.versionId ?? ''
  entry.sourceVersionId = facts.sourceVersionId ?? ''
  if (facts.imported !== undefined) entry.importResult = facts.imported
  entry.attributes = attributesToWire({ s3Etag, checksum })
  if (encryption !== undefined)
    entry.attributes.encryption = { kind: encryption, plainSize: object.size, ...(kms && { kms: kmsToWire(kms) }) }
  return entry
}
