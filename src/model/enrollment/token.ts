/** The text of a join token: `HF1.CA_HASH.ID.SECRET`, each part in hex digits. */

import { StoreError } from '../errors.ts'

export const tokenStates = ['valid', 'expired', 'used', 'revoked'] as const
export type TokenState = (typeof tokenStates)[number]

export const tokenIdBytes = 6
export const tokenSecretBytes = 32

export interface JoinToken {
  /** SHA-256 of the CA's certificate in DER. */
  readonly caHash: string
  readonly id: string
  readonly secret: string
}

export function isTokenId(text: string): boolean {
  return /^[0-9a-f]{12}$/.test(text)
}

export function formatToken({ caHash, id, secret }: JoinToken): string {
  return `HF1.${caHash}.${id}.${secret}`
}

/** Ignores surrounding white space and a byte order mark. Throws USAGE, and never repeats the text. */
export function parseToken(text: string, source = 'the token'): JoinToken {
  const [, caHash, id, secret] = /^HF1\.([0-9a-f]{64})\.([0-9a-f]{12})\.([0-9a-f]{64})$/.exec(text.trim()) ?? []
  if (caHash !== undefined && id !== undefined && secret !== undefined) return { caHash, id, secret }
  const problem = text.trim() === '' ? 'is empty' : 'is malformed or cut off'
  throw new StoreError('USAGE', `${source} ${problem}: copy the whole line that "holdfast token create" prints`)
}
