/** The bodies that a webhook in MinIO's format receives. */

import {
  type EventMetadata,
  hasContent,
  metadataOf,
  minioEventOf,
  recordOf,
} from '../../core/s3/objects/event-records.ts'
import { describingHeaders } from '../../core/s3/objects/metadata.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type { Change } from '../../model/replication/changes.ts'
import { eventNameOf, selects } from '../../model/replication/webhooks.ts'
import type { ObjectHead } from '../../sdk/api/object-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Audience } from './bodies.ts'

/** As Go's `url.QueryEscape`, so slashes are encoded too. */
function encodeKey(key: string): string {
  const escape = (one: string): string => `%${one.charCodeAt(0).toString(16).toUpperCase()}`
  return encodeURIComponent(key)
    .replaceAll(/[!'()*]/g, escape)
    .replaceAll('%20', '+')
}

/** A later write replaces a version without an id, and its metadata is not that of the event. */
function isVersionOf(change: Change, head: ObjectHead): boolean {
  if (change.versionId !== undefined && change.versionId !== nullVersionId) return true
  return head.version === change.version || (head.s3Etag === change.s3Etag && head.modifiedMs <= change.timeMs)
}

/** Undefined if the version is gone, or if reading its metadata needs the customer's key. */
async function lookUp(
  store: Pick<Store, 'head'>,
  change: Change,
  signal: AbortSignal,
): Promise<EventMetadata | undefined> {
  const { bucket, key, versionId } = change
  try {
    const head = await store.head(bucket, key, { versionId, signal })
    return isVersionOf(change, head) && head.encryption !== 'customer' ? metadataOf(describingHeaders(head)) : undefined
  } catch (error) {
    const { code, details } = asStoreError(error, 'read the metadata')
    if (code === 'NOT_FOUND' || details.reason === 'delete-marker') return undefined
    if (code !== 'PERMISSION_DENIED') throw error
    const advice = 'give its key s3:GetObject and s3:GetObjectVersion'
    throw new StoreError(code, `the replicator may not read the metadata of objects in bucket ${bucket}: ${advice}`)
  }
}

/** Undefined if no rule selects the change. A rule can select an expiry by MinIO's name or by Amazon's. */
export async function minioBody(
  store: Pick<Store, 'head'>,
  change: Change,
  { rules, region = '' }: Audience,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { bucket, key } = change
  const name = minioEventOf(change)
  if (name === undefined) return undefined
  const names = [name, eventNameOf(change) ?? name]
  if (!rules.some((rule) => names.some((one) => selects(rule, one, key)))) return undefined
  const metadata = hasContent(change) ? await lookUp(store, change, signal) : undefined
  const record = recordOf(region, { ...change, key: encodeKey(key) }, metadata)
  return JSON.stringify({ EventName: `s3:${name}`, Key: `${bucket}/${key}`, Records: [record] })
}
