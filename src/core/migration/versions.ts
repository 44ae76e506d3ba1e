/** Compares a version of the source with its copy. */

import type { Checksum, ObjectAttributes } from '../../model/objects/attributes.ts'
import { type KmsKey, kmsNameOf } from '../../model/objects/kms.ts'
import { isSameRetention } from '../../model/objects/retention.ts'
import { storageClassHeader, storageClassOf } from '../../model/objects/storage-class.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import type { ObjectHead } from '../s3/client/object-head.ts'
import { splitOrigin } from '../s3/client/origin.ts'
import { textOfHeader } from '../s3/objects/header-text.ts'
import { redirectHeader } from '../s3/objects/labels.ts'

/** A version or delete marker as the source lists it, with the id and time that its copy gets. */
export interface SourceEntry
  extends Pick<ReplicaVersion, 'key' | 'versionId' | 'isDeleteMarker' | 'size' | 's3Etag' | 'modifiedMs'> {
  /** What names it in a request to the source. Only an off-site copy has other values than the above. */
  readonly remote: { readonly versionId: string | undefined; readonly etag: string }
  /** Its metadata was read for the id and time that an off-site copy carries. */
  readonly isIdentified?: boolean | undefined
  /** A restore has made its id, because the original had none. */
  readonly hasNewId?: boolean | undefined
  readonly storageClass?: string | undefined
  /** The listing left it out, and another request showed it. */
  readonly isRecovered?: boolean | undefined
  /** It is listed as the newest of its key, but a read of the key shows otherwise. */
  readonly isContradicted?: boolean | undefined
  /** The object of a MinIO source that it lies below. */
  readonly coveredBy?: string | undefined
}

export const contradiction: string =
  'the source lists it as the newest version of its key, but serves another one or none: write or delete the key there again'

/** What a listing leaves out. */
export interface VersionFacts extends Pick<ObjectAttributes, 'headers' | 'tags' | 'retention' | 'legalHold'> {
  readonly contentType: string
  readonly metadata: Readonly<Record<string, string>>
  readonly checksum?: Checksum | undefined
  readonly isEncrypted: boolean
  readonly kms?: KmsKey | undefined
}

/** Undefined if the version has none, or one whose id Holdfast cannot store. */
export function kmsKeyOf({ encryption, raw }: ObjectHead): KmsKey | undefined {
  const keyId = raw['x-amz-server-side-encryption-aws-kms-key-id'] ?? ''
  if (encryption !== 'aws:kms' || kmsNameOf(keyId) === undefined) return undefined
  return { keyId, bucketKey: raw['x-amz-server-side-encryption-bucket-key-enabled'] === 'true' }
}

/** With the storage class and the website redirect, which Holdfast keeps as labels. */
export function storedHeadersOf({ headers, raw, metadata, size }: ObjectHead): VersionFacts['headers'] {
  const { origin } = splitOrigin(metadata, size)
  const name = origin === undefined ? raw[storageClassHeader] : origin.storageClass
  const [storageClass, redirect] = [storageClassOf({ [storageClassHeader]: name ?? '' }), raw[redirectHeader]]
  if (storageClass === undefined && !redirect) return headers
  return {
    ...headers,
    ...(storageClass && { [storageClassHeader]: storageClass }),
    ...(redirect && { [redirectHeader]: textOfHeader(redirect) }),
  }
}

/** The time tells apart two null versions with the same bytes, whose metadata may differ. */
export function isSameVersion(entry: SourceEntry, copy: ReplicaVersion): boolean {
  if (entry.versionId !== copy.versionId || entry.isDeleteMarker !== copy.isDeleteMarker) return false
  if (entry.modifiedMs !== copy.modifiedMs) return false
  return entry.isDeleteMarker || (entry.size === copy.size && entry.s3Etag === copy.s3Etag)
}

type TextMap = Readonly<Record<string, string>> | undefined

function isSameMap(one: TextMap = {}, other: TextMap = {}): boolean {
  const names = Object.keys(one)
  return names.length === Object.keys(other).length && names.every((name) => one[name] === other[name])
}

/** Only two of one kind can be compared. Not every store appends the number of parts. */
function checksumsDiffer(one: Checksum | undefined, other: Checksum | undefined): boolean {
  if (one === undefined || one.algorithm !== other?.algorithm || one.type !== other.type) return false
  return one.value.split('-')[0] !== other.value.split('-')[0]
}

export type Aspect = 'metadata' | 'encryption' | 'tags' | 'lock'

/** A copy may be encrypted although its source is not, because the bucket's default applies to it. */
export function differingAspects(source: VersionFacts, copy: VersionFacts): Aspect[] {
  const isSame: Record<Aspect, boolean> = {
    metadata:
      source.contentType === copy.contentType &&
      !checksumsDiffer(source.checksum, copy.checksum) &&
      isSameMap(source.metadata, copy.metadata) &&
      isSameMap(source.headers, copy.headers),
    encryption: copy.isEncrypted || !source.isEncrypted,
    tags: isSameMap(source.tags, copy.tags),
    lock:
      isSameRetention(source.retention, copy.retention) && (source.legalHold === true) === (copy.legalHold === true),
  }
  return (Object.keys(isSame) as Aspect[]).filter((aspect) => !isSame[aspect])
}

/** `listed` is as the source lists it. `entry` may have the time of its original. */
export function isSameEntry(listed: SourceEntry, entry: SourceEntry): boolean {
  return (
    listed.remote.versionId === entry.remote.versionId &&
    listed.remote.etag === entry.remote.etag &&
    (entry.isIdentified === true || listed.modifiedMs === entry.modifiedMs)
  )
}
