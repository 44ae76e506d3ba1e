/** Decodes JSON Web Tokens and verifies their signatures with `jose`. */

import { compactVerify, createLocalJWKSet, decodeJwt, decodeProtectedHeader, errors } from 'jose'
import { invalidToken, type KeySet } from '../../model/roles/rules.ts'

const algorithms = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA', 'Ed25519']
/** Bounds the work for a token that names no key. */
const candidatesMax = 4

/** Each keeps the keys that it has imported. */
const resolvers = new WeakMap<KeySet, ReturnType<typeof createLocalJWKSet>>()

export function decodeToken(token: string): Record<string, unknown> {
  try {
    const { alg = '', crit } = decodeProtectedHeader(token)
    // An extension can change what the signature covers.
    if (algorithms.includes(alg) && crit === undefined) return decodeJwt(token)
  } catch {
    throw invalidToken('is not a JSON Web Token')
  }
  throw invalidToken('is not signed with a public key: have the provider use RS256, PS256, ES256 or EdDSA')
}

export async function isSignedBy(token: string, keys: KeySet): Promise<boolean> {
  try {
    const resolver = resolvers.get(keys) ?? createLocalJWKSet({ keys: [...keys.keys] })
    resolvers.set(keys, resolver)
    await compactVerify(token, resolver, { algorithms })
    return true
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) return false
    let tried = 0
    for await (const key of error) {
      if (await compactVerify(token, key, { algorithms }).catch(() => false)) return true
      if (++tried === candidatesMax) break
    }
    return false
  }
}
