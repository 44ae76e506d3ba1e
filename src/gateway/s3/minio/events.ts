/** The events of a listener, made from a bucket's change feed. */

import { S3Error } from '../../../core/s3/errors.ts'
import { minioEventOf, recordOf } from '../../../core/s3/objects/event-records.ts'
import type { Change } from '../../../model/replication/changes.ts'
import { eventTypes, minioEventPattern, type NotificationRule, selects } from '../../../model/replication/webhooks.ts'
import type { S3Call } from '../call.ts'
import { detailsOf } from './details.ts'
import { notImplemented } from './refusals.ts'

/** Throws unless the request names an event that can occur. */
export function filterOf({ query }: S3Call): NotificationRule {
  const names = (query.get('events') ?? '').split(',')
  const events = eventTypes.filter((type) => type.startsWith('s3:Object') && names.includes(type))
  // `mc watch` asks for reads by default.
  const unknown = names.find((name) => !minioEventPattern.test(name) && !events.some((type) => type === name))
  if (unknown !== undefined) {
    const fields = { ArgumentName: 'events', ArgumentValue: unknown }
    throw new S3Error('InvalidArgument', 'A specified event is not supported for notifications.', { fields })
  }
  if (events.length === 0) throw notImplemented('these events', 'Listen for s3:ObjectCreated:* or s3:ObjectRemoved:*')
  return { id: '', arn: '', events, prefix: query.get('prefix') ?? '', suffix: query.get('suffix') ?? '' }
}

/** One line of JSON for each selected change. */
export async function eventLines(call: S3Call, filter: NotificationRule, changes: readonly Change[]): Promise<string> {
  const selected = changes.filter(
    (change) => change.kind !== 'update' && selects(filter, minioEventOf(change) ?? '', change.key),
  )
  const details = await detailsOf(
    call,
    selected.map((change) => ({ ...change, isDeleteMarker: change.kind !== 'put' })),
  )
  return selected
    .map((change, at) => `${JSON.stringify({ Records: [recordOf(call.region, change, details[at]?.metadata)] })}\n`)
    .join('')
}
