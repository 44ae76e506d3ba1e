/** The webhooks of a bucket. An answer has only the origin of a URL, because its path often holds a token. */

import { certificatesIn, newSigningSecret } from '../../cli/replication/webhook.ts'
import { eventTypes, webhookFormats } from '../../model/replication/webhooks.ts'
import { addWebhook, listWebhooks, unsubscribe } from '../../replication/webhook/manage.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'
import type { AddedWebhook, WebhookEntry } from './protocol.ts'

const eventChoices = {
  all: eventTypes.filter((type) => type.endsWith('*')),
  created: ['s3:ObjectCreated:*'],
  removed: ['s3:ObjectRemoved:*', 's3:LifecycleExpiration:*'],
} as const

export async function listBucketWebhooks(store: Store, input: Input, limits: CallLimits): Promise<WebhookEntry[]> {
  const bucket = input.userBucket()
  return (await listWebhooks(store, limits)).filter(({ buckets }) => buckets.includes(bucket))
}

export async function addBucketWebhook(store: Store, input: Input, limits: CallLimits): Promise<AddedWebhook> {
  const [prefix, suffix, caText] = [input.optional('prefix'), input.optional('suffix'), input.optional('ca').trim()]
  const events = eventChoices[input.oneOf('events', ['all', 'created', 'removed'])]
  const subscription = { bucket: input.userBucket(), events, ...(prefix && { prefix }), ...(suffix && { suffix }) }
  const ca = caText === '' ? undefined : certificatesIn(caText, 'the CA')
  const signingSecret = newSigningSecret()
  const [name, url] = [input.text('name').trim(), input.text('url').trim()]
  const format = input.optional('format') === '' ? undefined : input.oneOf('format', webhookFormats)
  const token = input.optional('token').trim() || undefined
  await addWebhook(store, { name, url, ca, signingSecret, format, token, subscription }, limits)
  return { signingSecret }
}

export function removeBucketWebhook(store: Store, input: Input, limits: CallLimits): Promise<void> {
  return unsubscribe(store, input.userBucket(), input.text('name'), limits)
}
