/** Who makes a call to the Meta service. */

import { credentialActions } from '../../core/auth/vocabulary.ts'
import type { RoleLogin } from '../../core/meta/schema/access-records.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import type { CertificateRole } from '../../model/access/security.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Session } from '../identity/session-token.ts'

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
  /** Including those that a role mapped. */
  readonly groups?: readonly string[]
  /** The policy document that narrows the key. */
  readonly scope?: string | undefined
  /** The role that the key comes from. */
  readonly login?: RoleLogin | undefined
  /** Only for a temporary key. */
  readonly session?: Session | undefined
}

export interface NodePrincipal extends Authenticated {
  readonly kind: 'node'
  readonly role: CertificateRole
  readonly node: NodeId
}

/** A caller without credentials in mode `permissive`, and every caller in mode `off`. */
export interface AnonymousPrincipal {
  readonly kind: 'anonymous'
}

export type Principal = UserPrincipal | NodePrincipal | AnonymousPrincipal

export const anonymous: AnonymousPrincipal = { kind: 'anonymous' }

function hasLimits({ scope, login, session }: UserPrincipal): boolean {
  return scope !== undefined || login !== undefined || session !== undefined
}

function isConsoleLogin({ session }: UserPrincipal): boolean {
  return session?.parent.kind === 'role' && session.parent.isConsole
}

/** The field of a reply. A stored key with the rights of its user has none. */
export function limitsOf(principal: UserPrincipal): { limits?: holdfast.v1.KeyLimits.$Properties } {
  if (!hasLimits(principal)) return {}
  const { scope, login, session, expiresMs } = principal
  const limits = {
    policy: scope ?? null,
    isTemporary: session !== undefined,
    isConsoleLogin: isConsoleLogin(principal),
    sessionName: session?.name ?? '',
    role: login?.role.name ?? '',
    expiresMs: Number.isFinite(expiresMs) ? expiresMs : 0,
  }
  return { limits }
}

/** With these, a key could get another one that is free of its scope or its expiry. */
const escapes: ReadonlySet<string> = new Set(['holdfast:ManageAccess', ...credentialActions])

/** True if no policy can give the action to this key. A console login is exempt, because the keys that it makes expire. */
export function isBarred(principal: Principal, action: string): boolean {
  if (principal.kind !== 'user' || !hasLimits(principal) || !escapes.has(action)) return false
  if (principal.scope !== undefined) return true
  return principal.session !== undefined && (!isConsoleLogin(principal) || action === 'sts:AssumeRole')
}

/** The name under which limits count a principal. It survives a change of keys, and a re-created user gets another one. */
export function accountOf(principal: UserPrincipal | NodePrincipal): string {
  return principal.kind === 'user' ? `user:${principal.number}` : `${principal.role}:${principal.node}`
}

/** The name under which a principal owns ids. A key with limits has its own, because its siblings have other rights. */
export function ownerOf(principal: UserPrincipal | NodePrincipal): string {
  const account = accountOf(principal)
  return principal.kind === 'user' && hasLimits(principal)
    ? `${account}/${principal.session?.owner ?? principal.keyId}`
    : account
}

/** For a call that acts on the caller's own user. */
export function requireUser(principal: Principal): UserPrincipal {
  if (principal.kind === 'user') return principal
  const why = 'this call acts on your own user, and the cluster has not identified one'
  throw new StoreError('INVALID_ARGUMENT', `${why}: use an access key on a secured cluster`)
}

/** The caller as the owner of a bucket or an object. Undefined unless it is a user. */
export function userOf(principal: Principal): Owner | undefined {
  return principal.kind === 'user' ? { name: principal.name, number: principal.number } : undefined
}
