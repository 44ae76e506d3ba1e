/** MinIO's event records, which listeners and webhooks in MinIO's format get. */

import type { Change, UpdateDetail } from '../../../model/replication/changes.ts'
import { eventNameOf } from '../../../model/replication/webhooks.ts'
import { formatDate } from '../../auth/dates.ts'
import { textOfHeader } from './header-text.ts'

/** By header name. */
export type EventMetadata = Readonly<Record<string, string>>

export const updateEvents: Readonly<Record<UpdateDetail, string>> = {
  'put-tags': 'ObjectCreated:PutTagging',
  'delete-tags': 'ObjectCreated:DeleteTagging',
  retention: 'ObjectCreated:PutRetention',
  'legal-hold': 'ObjectCreated:PutLegalHold',
}

/** Without `s3:`. MinIO reports an expiry as a delete. Undefined if the change is no event. */
export function minioEventOf(change: Change): string | undefined {
  if (change.detail !== undefined) return updateEvents[change.detail]
  return eventNameOf(change)?.replace('LifecycleExpiration', 'ObjectRemoved')
}

export function hasContent({ kind }: Change): boolean {
  return kind === 'put' || kind === 'update'
}

export function sequencerOf({ version }: Change): string {
  return version.toString(16).toUpperCase().padStart(16, '0')
}

/** Clients compare the names exactly, and MinIO spells them `content-type` and `X-Amz-Meta-Name`. */
export function metadataOf(headers: Record<string, string | undefined>): EventMetadata {
  const metadata: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers)) {
    const isCapitalized = /^x-amz-(meta|server)-/.test(name)
    const shown = isCapitalized ? name.replaceAll(/(?:^|-)[a-z]/g, (start) => start.toUpperCase()) : name
    if (value !== undefined) metadata[shown] = textOfHeader(value)
  }
  return metadata
}

/** Unlike Amazon's record, it has `s3:` before the event's name. The feed does not record the user. */
export function recordOf(region: string, change: Change, metadata: EventMetadata | undefined): object {
  const { bucket, key, size, s3Etag, versionId, sourceIp = '' } = change
  const object = {
    key,
    ...(hasContent(change) && { size, eTag: s3Etag, contentType: metadata?.['content-type'], userMetadata: metadata }),
    versionId,
    sequencer: sequencerOf(change),
  }
  return {
    eventVersion: '2.0',
    eventSource: 'minio:s3',
    awsRegion: region,
    eventTime: `${formatDate(change.timeMs).slice(0, 19)}.${String(change.timeMs % 1000).padStart(3, '0')}Z`,
    eventName: `s3:${minioEventOf(change) ?? ''}`,
    userIdentity: { principalId: '' },
    requestParameters: { principalId: '', region, sourceIPAddress: sourceIp },
    responseElements: { 'x-amz-request-id': change.cursor, 'x-amz-id-2': '' },
    s3: {
      s3SchemaVersion: '1.0',
      configurationId: 'Config',
      bucket: { name: bucket, ownerIdentity: { principalId: '' }, arn: `arn:aws:s3:::${bucket}` },
      object,
    },
    source: { host: sourceIp, port: '', userAgent: '' },
  }
}
