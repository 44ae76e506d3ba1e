/**
 * Finds out whom a stored or temporary key stands for, by the current state. Native calls and gateways get the same
 * answer. An unknown key takes the same steps and gets the same error as a wrong secret.
 */

import { equalBytes, utf8 } from '../../base/bytes.ts'
import { formatDate } from '../../core/auth/dates.ts'
import type { Subject } from '../../core/auth/decide.ts'
import type { CallFacts } from '../../core/auth/request.ts'
import type { HeldRights, KeyRecord, RoleLogin } from '../../core/meta/schema/access-records.ts'
import type { Credentials } from '../../model/access/security.ts'
import { type ErrorReason, isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { UserPrincipal } from '../access/principal.ts'
import type { MetaPoints } from '../state/queries.ts'
import { hashOfSecret } from '../state/secrets.ts'
import { openSession, type Session, type TokenParts } from './session-token.ts'

/** Compared in place of the hash of a key that does not exist. */
const noHash = new Uint8Array(32)

export interface Identity {
  readonly principal: UserPrincipal
  /** The user's own policies and grants, with the groups of the principal. */
  readonly holder: HeldRights & { readonly groups: readonly string[] }
}

function refusal(message: string, reason?: ErrorReason): StoreError {
  return new StoreError('UNAUTHENTICATED', message, { details: reason === undefined ? {} : { reason } })
}

function unknownKey(): StoreError {
  return refusal('the access key is unknown or revoked, or its secret is wrong: check both, or ask for a new key')
}

export function expired(
  what: string,
  expiresMs: number,
  nowMs: number,
  advice: string,
  reason?: ErrorReason,
): StoreError {
  const [then, now] = [expiresMs, nowMs].map(formatDate)
  return refusal(`${what} expired at ${then} (the meta node's clock says ${now}): ${advice}`, reason)
}

/** True while the role exists with this number and revision. */
function isRoleValid(points: MetaPoints, role: RoleLogin['role']): boolean {
  return points.roles().some(({ number, revision }) => number === role.number && revision === role.revision)
}

function ofUser(
  points: MetaPoints,
  name: string,
  key: Pick<UserPrincipal, 'keyId' | 'expiresMs' | 'scope' | 'login'>,
): Identity | StoreError {
  const user = points.user(name)
  if (user === undefined) return unknownKey()
  if (user.disabled === true) return refusal(`user ${quote(name)} is disabled: ask an administrator to enable it`)
  const { login } = key
  if (login !== undefined && !isRoleValid(points, login.role)) {
    return refusal(`role ${quote(login.role.name)} was changed or removed: log in again, and get a new key`)
  }
  const mapped = login?.groups.filter((group) => points.group(group) !== undefined) ?? []
  const groups = [...new Set([...(user.groups ?? []), ...mapped])]
  return {
    principal: { kind: 'user', name, number: user.number, epoch: points.access().epoch, groups, ...key },
    holder: { policies: user.policies, grants: user.grants, groups },
  }
}

/** Checks neither the secret nor the expiry. */
export function identifyKey(points: MetaPoints, id: string): Identity | StoreError {
  const key = points.accessKey(id)
  if (key === undefined) return unknownKey()
  if (key.disabledBy !== undefined) return refusal(`access key ${id} is disabled: use another key, or have it enabled`)
  const expiresMs = key.expiresMs === 0 ? Number.POSITIVE_INFINITY : key.expiresMs
  return ofUser(points, key.user, { keyId: id, expiresMs, scope: key.scope, login: key.login })
}

/** True if the key works now, with exactly the rights of its user. */
export function isPlainKey(points: MetaPoints, id: string, nowMs: number): boolean {
  const found = identifyKey(points, id)
  if (isStoreError(found)) return false
  const { scope, login, expiresMs } = found.principal
  return scope === undefined && login === undefined && nowMs < expiresMs
}

export function parentOf(id: string, { createdMs, secretHash }: KeyRecord): Session['parent'] {
  return { kind: 'key', id, createdMs, hash: secretHash.subarray(0, 8) }
}

export function identifyParent(
  points: MetaPoints,
  { parent, user, expiresMs }: Pick<Session, 'parent' | 'user' | 'expiresMs'>,
): Identity | StoreError {
  if (parent.kind === 'role') return ofUser(points, user.name, { keyId: '', expiresMs, login: parent.login })
  const key = points.accessKey(parent.id)
  const isSame = key?.createdMs === parent.createdMs && equalBytes(key.secretHash.subarray(0, 8), parent.hash)
  return isSame ? identifyKey(points, parent.id) : unknownKey()
}

/** The caller must check `secret`. An error has the reason `invalid-token` or `expired-token`. */
export function identifySession(
  parts: TokenParts,
  id: string,
  token: string,
  nowMs: number,
): (Identity & { readonly secret: string }) | StoreError {
  const opened = openSession(parts, id, token)
  const advice = 'get a new temporary key'
  if (opened === undefined) {
    return refusal(
      `the session token is not valid for this access key and cluster: remove it, or ${advice}`,
      'invalid-token',
    )
  }
  const { session, secret } = opened
  const { expiresMs, scope } = session
  if (nowMs >= expiresMs) return expired('the session token', expiresMs, nowMs, advice, 'expired-token')
  const parent = identifyParent(parts.points, session)
  if (isStoreError(parent) || parent.principal.number !== session.user.number) {
    return refusal(`the key, user or role of this session was removed, disabled or changed: ${advice}`, 'invalid-token')
  }
  return { holder: parent.holder, principal: { ...parent.principal, keyId: id, expiresMs, scope, session }, secret }
}

/** Checks everything. */
export function identify(parts: TokenParts, credentials: Credentials, nowMs: number): Identity | StoreError {
  const { accessKeyId: id, secretAccessKey, sessionToken } = credentials
  const { crypto } = parts.security
  const hash = hashOfSecret(crypto, secretAccessKey)
  if (sessionToken) {
    const found = identifySession(parts, id, sessionToken, nowMs)
    return isStoreError(found) || crypto.equal(hash, crypto.sha256(utf8(found.secret))) ? found : unknownKey()
  }
  if (!crypto.equal(hash, parts.points.accessKey(id)?.secretHash ?? noHash)) return unknownKey()
  const found = identifyKey(parts.points, id)
  if (isStoreError(found) || nowMs < found.principal.expiresMs) return found
  return expired(`access key ${id}`, found.principal.expiresMs, nowMs, 'ask for a new key')
}

/** Both the subject of a decision and its share of the condition keys. */
export type KnownSubject = Subject & Pick<CallFacts, 'groups' | 'claims' | 'accessKeyId'>

export function subjectOf(points: MetaPoints, { principal, holder }: Identity): KnownSubject {
  const { name, number, scope, login } = principal
  return {
    user: { name, number },
    policies: points.policiesOf(holder),
    accessKeyId: principal.keyId,
    scope: points.scopeOf(scope),
    groups: holder.groups,
    claims: login && (JSON.parse(login.claims) as CallFacts['claims']),
  }
}

/** The subject of the user's plain keys. */
export function subjectOfUser(points: MetaPoints, name: string): KnownSubject | undefined {
  const user = points.user(name)
  return user && { user: { name, number: user.number }, policies: points.policiesOf(user), groups: user.groups }
}
