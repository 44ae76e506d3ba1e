/** The bodies that a webhook receives. Events have the structure of Amazon S3's, version 2.1. */

import { sequencerOf } from '../../core/s3/objects/event-records.ts'
import type { Change } from '../../model/replication/changes.ts'
import { eventNameOf, type Gap, type NotificationRule, selects } from '../../model/replication/webhooks.ts'

/** What a bucket's settings say for one webhook. */
export interface Audience {
  readonly rules: readonly NotificationRule[]
  readonly region: string | undefined
  readonly owner: string
}

/** Amazon S3 sends `s3.amazonaws.com` for its own changes, but some parsers accept only an IP address. */
const unspecifiedAddress = '0.0.0.0'

/** As a form value, except that slashes stay. */
function encodeKey(key: string): string {
  return new URLSearchParams({ key }).toString().slice('key='.length).replaceAll('%2F', '/')
}

/** Undefined if no rule selects the change. Of several rules, the first names the event. */
export function eventBody(change: Change, { rules, region = 'us-east-1', owner }: Audience): string | undefined {
  const { bucket, key, kind, size, s3Etag, versionId } = change
  const eventName = eventNameOf(change)
  const rule = eventName === undefined ? undefined : rules.find((one) => selects(one, eventName, key))
  if (rule === undefined) return undefined
  const object = {
    key: encodeKey(key),
    ...(kind === 'put' && { size, eTag: s3Etag }),
    versionId,
    sequencer: sequencerOf(change),
  }
  const record = {
    eventVersion: '2.1',
    eventSource: 'aws:s3',
    awsRegion: region,
    eventTime: new Date(change.timeMs).toISOString(),
    eventName,
    // The feed does not record the user, but parsers of S3 events require the member.
    userIdentity: { principalId: '' },
    requestParameters: { sourceIPAddress: change.sourceIp ?? unspecifiedAddress },
    responseElements: { 'x-amz-request-id': change.cursor, 'x-amz-id-2': '' },
    s3: {
      s3SchemaVersion: '1.0',
      configurationId: rule.id,
      bucket: { name: bucket, ownerIdentity: { principalId: owner }, arn: `arn:aws:s3:::${bucket}` },
      object,
    },
  }
  return JSON.stringify({ Records: [record] })
}

/** It has the members of S3's test event. The empty `Records` keeps a receiver that knows only events from failing. */
export function gapBody({ bucket, reason, fromMs }: Gap): string {
  const Time = new Date(fromMs).toISOString()
  return JSON.stringify({
    Service: 'Holdfast',
    Event: 'holdfast:EventsLost',
    Time,
    Bucket: bucket,
    Reason: reason,
    Records: [],
  })
}
