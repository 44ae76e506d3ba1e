/** Whose rights a verified token gets. Only the issuer and the subject select a person's user (identity rule 7). */

import { toHex, utf8 } from '../../base/bytes.ts'
import { displayNameOf, mappedGroups, notAdmitted, rejectedClaim } from '../../core/auth/web-identity/claims.ts'
import { identityOf, userOfSubject } from '../../core/meta/roles/identities.ts'
import { keyText } from '../../model/access/identity.ts'
import { accessLimits } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Owner } from '../../model/objects/attributes.ts'
import { type AccessDeps, cryptographyOf } from '../identity/new-key.ts'
import { proposeTo } from '../rpc/propose.ts'
import type { MetaPoints } from '../state/queries.ts'
import type { Verified } from './verifier.ts'

/** Throws PERMISSION_DENIED if a role with groups gives none, so that strangers create no users. */
export function groupsOfLogin(points: MetaPoints, { role, subject, claims }: Verified): string[] {
  const groups = mappedGroups(role.settings, claims).filter((name) => points.group(name) !== undefined)
  if (role.settings.user === undefined && groups.length === 0) throw notAdmitted(role.name, subject)
  if (groups.length <= accessLimits.groupsOfUserMax) return groups
  throw rejectedClaim(`the token maps to more than ${accessLimits.groupsOfUserMax} groups: merge some in the role`)
}

/** Rejects with PERMISSION_DENIED if the user is removed or disabled. */
export async function userOfLogin(deps: AccessDeps, verified: Verified): Promise<Owner> {
  const { role } = verified
  const name = role.settings.user ?? (await personOf(deps, verified))
  const user = deps.machine.points.user(name)
  if (user === undefined || (role.userNumber !== 0 && user.number !== role.userNumber)) {
    throw new StoreError('PERMISSION_DENIED', `the user of role ${quote(role.name)} was removed: put the role again`)
  }
  if (user.disabled !== true) return { name, number: user.number }
  throw new StoreError('PERMISSION_DENIED', `user ${quote(name)} is disabled: ask an administrator to enable it`)
}

async function personOf(deps: AccessDeps, { role: { issuer }, subject, claims }: Verified): Promise<string> {
  const { security, entropy } = cryptographyOf(deps)
  const { points } = deps.machine
  const id = toHex(security.crypto.sha256(utf8(JSON.stringify([issuer, subject]))))
  const identity = { id, issuer, subject, displayName: displayNameOf(claims) }
  const known = userOfSubject(points.records, id)
  if (known !== undefined) {
    const isSame = identityOf(points.records, known)?.displayName === identity.displayName
    if (isSame || points.user(known)?.disabled === true) return known
  }
  // Random, because a bucket policy may name a user that does not exist, or not any more.
  const newUser = `sso-${keyText(entropy.bytes(12)).toLowerCase()}`
  await proposeTo(deps, { kind: 'recordLogin', nowMs: deps.env.clock.wallMs(), newUser, identity })
  return userOfSubject(points.records, id) ?? ''
}
