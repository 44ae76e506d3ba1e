/**
 * Plans the import of an archive. It is pure.
 *
 * Invariant: a key goes only to a user with the rights that it had in MinIO, or for the root user's keys to the named owner.
 */

import type { MinioArchive, MinioServiceAccount, MinioUser } from '../../model/access/minio-archive.ts'
import { accessLimits, isAccessName, isUserName, minioAccessVersion, userNotFound } from '../../model/access/rules.ts'
import { type Key, KeyPlanner } from './plan-keys.ts'
import { held, missingPolicies, planRights, type Rights, stillToAttach } from './plan-rights.ts'
import { asUpdate, type Existing, hasSameNames, skipped, type Step, upgradeAdvice } from './plan.ts'
import type { ImportUsersOptions } from './types.ts'

/** The claims that MinIO gives every service account. Any other one comes from an identity provider. */
const ownClaims = new Set(['accessKey', 'exp', 'parent', 'sa-policy', 'sessionPolicy', 'sessionPolicy-extracted'])
/** Keeps a key of the root user from getting the owner's rights on the cluster. */
const allOfS3 = { Statement: [{ Effect: 'Allow', Action: 's3:*', Resource: '*' }] }
const external = 'it comes from an identity provider: give its logins a role'

interface Planning {
  readonly existing: Existing
  readonly rights: Rights
  readonly keys: KeyPlanner
}

function byKey<T>(pairs: readonly (readonly [string, T])[]): Map<string, T[]> {
  const lists = new Map<string, T[]>()
  for (const [key, value] of pairs) (lists.get(key) ?? lists.set(key, []).get(key))?.push(value)
  return lists
}

function isExternal({ claims }: MinioServiceAccount): boolean {
  return claims.some((claim) => !ownClaims.has(claim))
}

/** MinIO also applies the policies of the groups that the user had when it made the account. */
function planAccount({ rights, keys }: Planning, account: MinioServiceAccount, groups: readonly string[]): Step {
  if (isExternal(account)) return skipped('key', account.accessKeyId, external)
  const former = account.groups.find((name) => !groups.includes(name) && rights.groups.get(name)?.hasDeny === true)
  if (former === undefined) return keys.plan(account.parent, account)
  return skipped('key', account.accessKeyId, `a Deny of group ${former} binds it, and its user has left that group`)
}

function planUser(
  planning: Planning,
  user: MinioUser,
  memberOf: readonly string[],
  accounts: readonly MinioServiceAccount[],
): Step[] {
  const { existing, rights, keys } = planning
  const { name, secret } = user
  const ownKey: Key = { accessKeyId: name, secret, policy: undefined, disabled: false, label: '', expiresMs: 0 }
  const allKeys = [ownKey, ...accounts]
  const skip = (reason: string): Step[] => [
    skipped('user', name, reason),
    ...allKeys.map(({ accessKeyId }) => skipped('key', accessKeyId, `its user ${name} is skipped`)),
  ]
  const [policies, groups] = [held(user.policies, rights.policies), held(memberOf, rights.groups)]
  const blocks = policies.blocks ?? groups.blocks
  const disabled = user.disabled || blocks !== undefined
  const { policiesOfUserMax, groupsOfUserMax } = accessLimits
  if (!isUserName(name)) return skip(`its name has a control character or over ${accessLimits.keyIdBytesMax} bytes`)
  if (!isAccessName(name) && existing.clusterVersion < minioAccessVersion)
    return skip(`its name needs cluster version ${minioAccessVersion}: ${upgradeAdvice}`)
  if (policies.names.length > policiesOfUserMax || groups.names.length > groupsOfUserMax)
    return skip(`it has more than ${policiesOfUserMax} policies or ${groupsOfUserMax} groups`)
  const before = existing.users.get(name)
  const late = before && stillToAttach(user.policies, rights.policies, before.policies)
  if (before !== undefined) {
    if (!allKeys.some((key) => keys.isHeldBy(name, key))) return skip('the cluster has another user with this name')
    const hasSameRights = late !== undefined && hasSameNames(groups.names, before.groups)
    if (!hasSameRights || before.grants.length > 0 || (before.disabled ?? false) !== disabled)
      return skip('the cluster has this user with other rights or another state, which stay as they are')
  }
  const keySteps = [keys.plan(name, ownKey), ...accounts.map((account) => planAccount(planning, account, memberOf))]
  const notes = [...missingPolicies(policies.missing), ...(blocks ? [`it is disabled, because ${blocks}`] : [])]
  if (late !== undefined) {
    const calls = late.map((policy) => ({ attachPolicy: { policy, user: name } }))
    return [asUpdate({ kind: 'user', name, outcome: 'present', notes, calls }), ...keySteps]
  }
  const first = keySteps.find(({ outcome }) => outcome === 'created')
  // Only a key lets a repeat tell this user from a namesake, so both arrive in one batch.
  if (first === undefined) return [skipped('user', name, 'none of its keys can be imported'), ...keySteps]
  const calls = [
    { addUser: { name, policies: policies.names, groups: groups.names } },
    ...(disabled ? [{ setUserDisabled: { name, disabled } }] : []),
    ...first.calls,
  ]
  const rest = keySteps.map((step) => (step === first ? { ...step, calls: [] } : step))
  return [{ kind: 'user', name, outcome: 'created', notes, calls }, ...rest]
}

/** The archive does not name the root user. It is the one parent that is neither a user nor a login. */
function planOrphans({ keys }: Planning, archive: MinioArchive, owner: string | undefined): Step[] {
  const users = new Set(archive.users.map(({ name }) => name))
  const logins = new Set(archive.externalUsers)
  const orphans = archive.serviceAccounts.filter(({ parent }) => !users.has(parent))
  const isOfLogin = (one: MinioServiceAccount): boolean =>
    isExternal(one) || logins.has(one.parent) || !isUserName(one.parent)
  const parents = new Set(orphans.filter((one) => !isOfLogin(one)).map(({ parent }) => parent))
  return orphans.map((account) => {
    const { accessKeyId, parent, policy = allOfS3 } = account
    if (isOfLogin(account)) return skipped('key', accessKeyId, external)
    if (parents.size > 1)
      return skipped('key', accessKeyId, `the archive does not tell whether ${parent} is the root user`)
    if (owner === undefined) return skipped('key', accessKeyId, `it belongs to the root user ${parent}: name an owner`)
    const step = keys.plan(owner, { ...account, policy }, parent)
    // MinIO also exports the accounts of a former root user, which have no rights there.
    return { ...step, notes: [...step.notes, `its parent ${parent} is taken to be the current root user`] }
  })
}

/** Throws NOT_FOUND if the owner neither exists nor is imported. */
export function planImport(
  archive: MinioArchive,
  existing: Existing,
  options: ImportUsersOptions,
  nowMs: number,
): Step[] {
  const { owner } = options
  const rights = planRights(archive, existing)
  const planning = { existing, rights, keys: new KeyPlanner(existing, options.allowShortSecrets === true, nowMs) }
  const groupsOf = byKey(archive.groups.flatMap(({ name, members }) => members.map((user) => [user, name] as const)))
  const accountsOf = byKey(archive.serviceAccounts.map((account) => [account.parent, account] as const))
  const users = archive.users.flatMap((user) =>
    planUser(planning, user, groupsOf.get(user.name) ?? [], accountsOf.get(user.name) ?? []),
  )
  const isImported = users.some(({ kind, name, outcome }) => kind === 'user' && name === owner && outcome === 'created')
  if (owner !== undefined && !isImported && !existing.users.has(owner)) throw userNotFound(owner)
  return [
    ...rights.steps,
    ...archive.externalGroups.map((name) => skipped('group', name, external)),
    ...users,
    ...archive.externalUsers.map((name) => skipped('user', name, external)),
    ...planOrphans(planning, archive, owner),
  ]
}
