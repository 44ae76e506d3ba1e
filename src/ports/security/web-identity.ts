/** What a meta node needs to verify the tokens of OpenID Connect providers. */

import type { KeySet } from '../../model/roles/rules.ts'

export interface DocumentRequest {
  readonly url: string
  /** PEM text that replaces the default CAs. */
  readonly ca: string | undefined
  readonly bytesMax: number
  readonly signal: AbortSignal
}

export interface WebIdentityDriver {
  /** The body of a GET with status 200. Follows no redirect. Rejects with UNAVAILABLE, whose message is only the cause. */
  fetch(request: DocumentRequest): Promise<string>
  /** The claims, not yet verified. Rejects with UNAUTHENTICATED unless the token is a JWT with an asymmetric algorithm. */
  decode(token: string): Promise<Readonly<Record<string, unknown>>>
  /** True if one of these keys signed the token. Keys and URLs in the token's header are ignored. */
  isSignedBy(token: string, keys: KeySet): Promise<boolean>
}
