/** The text of a join token: `HF1.CA_HASH.ID.SECRET`, each part in hex digits. That of a witness starts with `HF1W`. */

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
  /** Tells the machine before its join that it needs no disk. The cluster goes by its own record of the token. */
  readonly isWitness?: true
}

export function isTokenId(text: string): boolean {
  return /^[0-9a-f]{12}$/.test(text)
}

export function formatToken({ caHash, id, secret, isWitness }: JoinToken): string {
  return `HF1${isWitness ? 'W' : ''}.${caHash}.${id}.${secret}`
}

/** Ignores surrounding white space and a byte order mark. Throws USAGE, and never repeats the text. */
export function parseToken(text: string, source = 'the token'): JoinToken {
  const [, mark, caHash, id, secret] =
    /^HF1(W?)\.([0-9a-f]{64})\.([0-9a-f]{12})\.([0-9a-f]{64})$/.exec(text.trim()) ?? []
  if (caHash !== undefined && id !== undefined && secret !== undefined)
    return { caHash, id, secret, ...(mark === 'W' && { isWitness: true }) }
  const problem = text.trim() === '' ? 'is empty' : 'is malformed or cut off'
  throw new StoreError('USAGE', `${source} ${problem}: copy the whole line that "holdfast token create" prints`)
}
