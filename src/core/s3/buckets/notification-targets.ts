/** Decides which webhook a notification rule with one of MinIO's ARNs selects. */

import { type NotificationRule, type WebhookFormat, webhookOf } from '../../../model/replication/webhooks.ts'
import { S3Error } from '../errors.ts'
import { unsupportedEvent, withMinioFilters } from './notification-xml.ts'

/** The format of each webhook, by name. */
export type Webhooks = ReadonlyMap<string, WebhookFormat>

/** `arn:minio:sqs:REGION:ID:TYPE` */
function targetOf({ arn }: NotificationRule): { readonly id: string; readonly type: string } | undefined {
  const [, id, type] = /^arn:minio:sqs:[^:]*:([^:]+):([^:]+)$/.exec(arn) ?? []
  return id === undefined || type === undefined ? undefined : { id, type }
}

export function isWrittenForMinio(rule: NotificationRule): boolean {
  return targetOf(rule) !== undefined || rule.minioEvents !== undefined
}

/** Without a webhook of the target's id, the end of the ARN names the webhook, as in every other ARN. */
export function withWebhook(rule: NotificationRule, webhooks: Webhooks): NotificationRule {
  const target = targetOf(rule)
  if (target?.type !== 'webhook') return rule
  const webhook = [target.id.toLowerCase(), target.id].find((name) => webhooks.has(name))
  return webhook === undefined ? rule : { ...withMinioFilters(rule), webhook }
}

export function checkTarget(rule: NotificationRule, webhooks: Webhooks): void {
  const [target, format] = [targetOf(rule), webhooks.get(webhookOf(rule))]
  if (target === undefined || format !== undefined) {
    if (format !== 'minio' && rule.minioEvents !== undefined) throw unsupportedEvent()
    return
  }
  // The cluster would refuse the rule too, but would ask for a webhook named "webhook" or "kafka".
  const suffix = target.id === '_' ? '' : `_${target.id}`
  const advice =
    target.type === 'webhook'
      ? `start the server with MINIO_NOTIFY_WEBHOOK_ENABLE${suffix} and MINIO_NOTIFY_WEBHOOK_ENDPOINT${suffix}, and read its warnings, or run "holdfast webhook add ${target.id.toLowerCase()} --format minio --url URL"`
      : `events go only to webhooks, so put a bridge in front of ${target.type}`
  throw new S3Error('InvalidArgument', `The destination ${rule.arn} does not exist: ${advice}.`)
}
