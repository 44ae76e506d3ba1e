/** Compares an object with its copy in an S3 store, without moving data. */

import type { ObjectHead } from '../../core/s3/client/object-head.ts'
import { type Origin, splitOrigin } from '../../core/s3/client/origin.ts'
import { StoreError } from '../../model/errors.ts'
import type { Tags } from '../../model/objects/attributes.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import type { ImportedObject } from '../../sdk/api/replication/replica-types.ts'
import type { CallOptions } from '../s3/connection.ts'
import type { Destination } from './destination.ts'

const md5 = /^[0-9a-f]{32}$/

export function originOf({ modifiedMs, size, versionId, s3Etag, isEncrypted }: ReplicaVersion): Origin {
  return { modifiedMs, size, versionId, etag: s3Etag, isEncrypted }
}

/** Undefined for an object that no rule wrote. */
export function carriedOrigin({ metadata, size }: ObjectHead): Origin | undefined {
  return splitOrigin(metadata, size).origin
}

export function isCopyOf(version: ReplicaVersion, head: ObjectHead, { spec }: Destination): boolean {
  const { modifiedMs, size, versionId, s3Etag, isEncrypted } = version
  const origin = carriedOrigin(head)
  if (origin?.modifiedMs !== modifiedMs || origin.size !== size) return false
  if (origin.versionId !== versionId || origin.etag !== s3Etag) return false
  if (isEncrypted) return head.encryption !== undefined || spec.allowsUnencrypted
  // Where both ETags are MD5s, they also reveal other bytes under the same metadata.
  return head.etag === s3Etag || head.encryption !== undefined || !md5.test(head.etag) || !md5.test(s3Etag)
}

export function countOf(tags: Tags | undefined): number {
  return Object.keys(tags ?? {}).length
}

/** Throws if the object has tags and those of its copy cannot be read. */
export async function hasSameTags(
  { version, tags }: ImportedObject,
  destination: Destination,
  options: CallOptions,
): Promise<boolean> {
  const { bucket, prefix } = destination.spec
  const found = await destination.reader.tags(bucket, { key: prefix + version.key }, options)
  if (found.state === 'set') {
    const entries = Object.entries(found.value)
    return entries.length === countOf(tags) && entries.every(([name, value]) => tags?.[name] === value)
  }
  if (found.state === 'none' || countOf(tags) === 0) return countOf(tags) === 0
  const advice = `${found.state === 'denied' ? 'allow the key to read them, or ' : ''}give the rule --no-tags`
  throw new StoreError('CONDITION_FAILED', `the tags of the copy cannot be confirmed: ${advice}: ${found.reason}`)
}
