/** The secret of a webhook's job. */

import { StoreError } from '../../model/errors.ts'
import type { HttpTarget } from '../../ports/http/poster.ts'

/** The URL is part of the secret, because its path or query often holds a token. */
export interface WebhookSecret extends HttpTarget {
  readonly signingSecret: string
}

/** The parser's own message would quote the secret. */
export function parseSecret(secret: string | undefined): WebhookSecret {
  try {
    const parsed = JSON.parse(secret ?? '') as WebhookSecret
    if (/^https?:$/.test(new URL(parsed.url).protocol) && parsed.signingSecret.length > 0) return parsed
  } catch {
    // Reported below.
  }
  throw new StoreError(
    'INVALID_ARGUMENT',
    'the webhook has no valid URL and signing secret: remove it and add it again',
  )
}
