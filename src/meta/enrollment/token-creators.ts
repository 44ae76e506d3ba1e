/** A join token gives control of the cluster, so it works only while its creator could create another one. */

import { isAllowed } from '../../core/auth/evaluate.ts'
import type { Policy } from '../../core/auth/policy.ts'
import { clusterResource } from '../../core/auth/request.ts'
import { readTokens } from '../../core/meta/machines/read.ts'
import type { TokenCreator, TokenRecord } from '../../core/meta/machines/schema.ts'
import { tokenState } from '../../core/meta/machines/tokens.ts'
import { identityOf } from '../../core/meta/roles/identities.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Principal } from '../access/principal.ts'
import { identifyParent, parentOf } from '../identity/identify.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { proposeTo } from '../rpc/propose.ts'
import type { MetaPoints } from '../state/queries.ts'

const creatorsVersion = 5

/** Undefined before the cluster version that records it. */
export function creatorOf(points: MetaPoints, principal: Principal): TokenCreator | undefined {
  if ((points.cluster()?.version ?? 0) < creatorsVersion) return undefined
  if (principal.kind !== 'user') return {}
  const { name, number, keyId, session } = principal
  const key = points.accessKey(keyId)
  const parent = session?.parent ?? (key && parentOf(keyId, key))
  // The claims are large, and only conditions read them.
  const short = parent?.kind === 'role' ? { ...parent, login: { ...parent.login, claims: '{}' } } : parent
  return { user: { name, number }, parent: short }
}

/** Conditions describe a request of the user, which a join is not. They count in the user's favour. */
function mayManageAccess(policies: readonly Policy[]): boolean {
  const unconditional = policies.map((policy) => ({
    ...policy,
    statements: policy.statements
      .filter(({ effect, conditions }) => effect === 'Allow' || conditions.length === 0)
      .map((statement) => ({ ...statement, conditions: [] })),
  }))
  return isAllowed(unconditional, { action: 'holdfast:ManageAccess', resource: clusterResource, context: {} })
}

/** True if the token's creator has lost its user, its key, its role or the right to create tokens. */
export function isOrphaned(
  points: MetaPoints,
  { creator: { user, parent } = {} }: TokenRecord,
  nowMs: number,
): boolean {
  if (user === undefined) return false
  if (parent === undefined) return true
  // A token outlives a console login, but not a stored key.
  const found = identifyParent(points, { user, parent, expiresMs: Number.POSITIVE_INFINITY })
  if (isStoreError(found) || found.principal.number !== user.number) return true
  return nowMs >= found.principal.expiresMs || !mayManageAccess(points.policiesOf(found.holder))
}

/**
 * Runs `change`, which disables or removes a user, and revokes the tokens that this user may have created. An older
 * token has no recorded creator, so it ends with any administrator.
 */
export async function revokingTokensOf<T>(deps: HandlerDeps, name: string, change: () => Promise<T>): Promise<T> {
  const { points } = deps.machine
  const user = points.user(name)
  // The groups of a person from single sign-on are known only during a login.
  const mayBeAdmin =
    user && (identityOf(points.records, name) !== undefined || mayManageAccess(points.policiesOf(user)))
  const result = await change()
  for (const token of readTokens(points.records)) {
    const nowMs = deps.env.clock.wallMs()
    const isTheirs = token.creator === undefined ? mayBeAdmin === true : token.creator.user?.name === name
    if (isTheirs && tokenState(token, nowMs) === 'valid')
      await proposeTo(deps, { kind: 'revokeToken', nowMs, id: token.id })
  }
  return result
}
