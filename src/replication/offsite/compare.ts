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

export function isCopyOf(version: ReplicaVersion, head: ObjectHead, destination: Destination): boolean {
  if (destination.isDirectory(version.key, head)) return version.size === 0
  const { modifiedMs, size, versionId, s3Etag, isEncrypted } = version
  const origin = carriedOrigin(head)
  if (origin?.modifiedMs !== modifiedMs || origin.size !== size) return false
  if (origin.versionId !== versionId || origin.etag !== s3Etag) return false
  if (isEncrypted) return head.encryption !== undefined || destination.spec.allowsUnencrypted
  // Where both ETags are MD5s, they also reveal other bytes under the same metadata.
  return head.encryption !== undefined || head.hasOpaqueEtag || !areOtherMd5s(head.etag, origin.md5 ?? s3Etag)
}

export function areOtherMd5s(etag: string, other: string): boolean {
  return etag !== other && md5.test(etag) && md5.test(other)
}

export function countOf(tags: Tags | undefined): number {
  return Object.keys(tags ?? {}).length
}

function areSameTags(one: Tags, other: Tags | undefined): boolean {
  return countOf(one) === countOf(other) && Object.entries(one).every(([name, value]) => other?.[name] === value)
}

/**
 * `unkept`: they differ, and the store does not keep the copy's tags as tags. `head` is undefined for a copy that was just
 * sent with tags. Throws if the object has tags and the key may not read those of its copy.
 */
export async function compareTags(
  { version, tags }: ImportedObject,
  head: ObjectHead | undefined,
  destination: Destination,
  options: CallOptions,
): Promise<'same' | 'other' | 'unkept'> {
  const carried = head && carriedOrigin(head)?.tags
  if (carried !== undefined) return areSameTags(carried, tags) ? 'same' : 'unkept'
  const { bucket, prefix } = destination.spec
  const found = await destination.reader.tags(bucket, { key: prefix + version.key }, options)
  if (areSameTags(found.state === 'set' ? found.value : {}, tags)) return 'same'
  if (found.state !== 'denied') return found.state === 'unsupported' ? 'unkept' : 'other'
  const advice = 'allow the key to read them, or give the rule --no-tags'
  throw new StoreError('CONDITION_FAILED', `the tags of the copy cannot be confirmed: ${advice}: ${found.reason}`)
}
