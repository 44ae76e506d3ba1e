/** Outgoing mail. */

import type { SmtpServer } from '../../model/alerts/targets.ts'

export interface Mail {
  readonly server: SmtpServer
  /** It is sent only over verified TLS. */
  readonly password: string | undefined
  /** PEM text. Undefined: the CAs that Node.js trusts. */
  readonly ca: string | undefined
  readonly from: string
  readonly to: readonly string[]
  readonly subject: string
  readonly text: string
}

/**
 * Resolves to the recipients that the server refused, if it accepted any. Otherwise it rejects with UNAVAILABLE, also when
 * the signal aborts. No error holds the password.
 */
export type SendMail = (mail: Mail, signal: AbortSignal) => Promise<readonly string[]>
