/** Who makes a call to the Meta service. */

import type { NodeId } from '../../model/ids.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type { NodeRole } from '../../model/access/security.ts'

interface Authenticated {
  /** When the key or certificate expires, in milliseconds since 1970 UTC. Infinite for a key without an expiry. */
  readonly expiresMs: number
  /** The access epoch of the state that authorized the call. */
  readonly epoch: number
}

export interface UserPrincipal extends Authenticated {
  readonly kind: 'user'
  readonly name: string
  /** The user's number, which is never reused. */
  readonly number: number
  readonly keyId: string
}

export interface NodePrincipal extends Authenticated {
  readonly kind: 'node'
  readonly role: NodeRole
  readonly node: NodeId
}

/** A caller without credentials in mode `permissive`, and every caller in mode `off`. */
export interface AnonymousPrincipal {
  readonly kind: 'anonymous'
}

export type Principal = UserPrincipal | NodePrincipal | AnonymousPrincipal

export const anonymous: AnonymousPrincipal = { kind: 'anonymous' }

/** The name under which a principal owns ids. It survives a change of keys, and a re-created user gets another one. */
export function ownerOf(principal: UserPrincipal | NodePrincipal): string {
  return principal.kind === 'user' ? `user:${principal.number}` : `${principal.role}:${principal.node}`
}

/** The caller as the owner of a bucket or an object. Undefined unless it is a user. */
export function userOf(principal: Principal): Owner | undefined {
  return principal.kind === 'user' ? { name: principal.name, number: principal.number } : undefined
}
