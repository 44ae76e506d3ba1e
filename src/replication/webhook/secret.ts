/** The secret of a webhook's job. */

import { StoreError } from '../../model/errors.ts'
import type { WebhookFormat } from '../../model/replication/webhooks.ts'
import type { HttpTarget } from '../../ports/http/poster.ts'

/** The URL is part of the secret, because its path or query often holds a token. */
export interface WebhookSecret extends HttpTarget {
  readonly signingSecret: string
  /** Default `s3`. */
  readonly format?: WebhookFormat | undefined
  /** For the header `Authorization`, in the format `minio`. */
  readonly token?: string | undefined
}

/** A replicator of release 0.6 finds no URL in the secret of the format `minio`, so it stops instead of skipping events. */
export function formatSecret({ format, url, ca, signingSecret, token }: WebhookSecret): string {
  const secret = { url, ca, signingSecret, token }
  return JSON.stringify(format === 'minio' ? { minio: secret } : secret)
}

/** The parser's own message would quote the secret. */
export function parseSecret(secret: string | undefined): WebhookSecret {
  try {
    const stored = JSON.parse(secret ?? '') as WebhookSecret & { readonly minio?: WebhookSecret }
    const parsed: WebhookSecret = stored.minio === undefined ? stored : { ...stored.minio, format: 'minio' }
    if (/^https?:$/.test(new URL(parsed.url).protocol) && parsed.signingSecret.length > 0) return parsed
  } catch {
    // Reported below.
  }
  throw new StoreError(
    'INVALID_ARGUMENT',
    'the webhook has no valid URL and signing secret: remove it and add it again',
  )
}
