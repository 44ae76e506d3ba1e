/** MinIO's event records, made from a bucket's change feed. */

import { S3Error } from '../../../core/s3/errors.ts'
import type { Change } from '../../../model/replication/changes.ts'
import { eventNameOf, eventTypes, type NotificationRule, selects } from '../../../model/replication/webhooks.ts'
import type { S3Call } from '../call.ts'
import { type Details, detailsOf } from './details.ts'
import { notImplemented } from './refusals.ts'

/** MinIO has these events, and the feed does not. `mc watch` asks for reads by default. */
const otherEvent =
  /^s3:((Bucket(Created|Removed)|Object(Accessed|Restore|Transition)|Replication|Scanner|LifecycleDelMarkerExpiration):.+|ObjectCreated:(DeleteTagging|Put(Tagging|Retention|LegalHold))|ObjectRemoved:(NoOP|DeleteAllVersions))$/

/** Throws unless the request names an event that can occur. */
export function filterOf({ query }: S3Call): NotificationRule {
  const names = (query.get('events') ?? '').split(',')
  const events = eventTypes.filter((type) => type.startsWith('s3:Object') && names.includes(type))
  const unknown = names.find((name) => !otherEvent.test(name) && !events.some((type) => type === name))
  if (unknown !== undefined) {
    const fields = { ArgumentName: 'events', ArgumentValue: unknown }
    throw new S3Error('InvalidArgument', 'A specified event is not supported for notifications.', { fields })
  }
  if (events.length === 0) throw notImplemented('these events', 'Listen for s3:ObjectCreated:* or s3:ObjectRemoved:*')
  return { id: '', arn: '', events, prefix: query.get('prefix') ?? '', suffix: query.get('suffix') ?? '' }
}

/** MinIO reports an expiry as a delete. */
function nameOf(change: Change): string {
  return eventNameOf(change)?.replace('LifecycleExpiration', 'ObjectRemoved') ?? ''
}

/** Unlike a webhook's record, it has `s3:` before the event's name, and a key that is not encoded. */
function recordOf(region: string, change: Change, { metadata }: Details = {}): object {
  const { bucket, key, kind, size, s3Etag, versionId, sourceIp = '' } = change
  const object = {
    key,
    ...(kind === 'put' && { size, eTag: s3Etag, contentType: metadata?.['content-type'], userMetadata: metadata }),
    versionId,
    sequencer: change.version.toString(16).toUpperCase().padStart(16, '0'),
  }
  return {
    eventVersion: '2.0',
    eventSource: 'minio:s3',
    awsRegion: region,
    eventTime: new Date(change.timeMs).toISOString(),
    eventName: `s3:${nameOf(change)}`,
    userIdentity: { principalId: '' },
    requestParameters: { principalId: '', region, sourceIPAddress: sourceIp },
    responseElements: { 'x-amz-request-id': change.cursor },
    s3: {
      s3SchemaVersion: '1.0',
      configurationId: 'Config',
      bucket: { name: bucket, ownerIdentity: { principalId: '' }, arn: `arn:aws:s3:::${bucket}` },
      object,
    },
    source: { host: sourceIp, port: '', userAgent: '' },
  }
}

/** One line of JSON for each selected change. */
export async function eventLines(call: S3Call, filter: NotificationRule, changes: readonly Change[]): Promise<string> {
  const selected = changes.filter((change) => selects(filter, nameOf(change), change.key))
  const details = await detailsOf(
    call,
    selected.map((change) => ({ ...change, isDeleteMarker: change.kind !== 'put' })),
  )
  return selected
    .map((change, at) => `${JSON.stringify({ Records: [recordOf(call.region, change, details[at])] })}\n`)
    .join('')
}
