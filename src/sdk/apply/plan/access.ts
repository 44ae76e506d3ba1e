/**
 * Plans policies, groups, users and roles. The batch is atomic, so nobody sees the order of its calls. The order only
 * makes each call valid: a name exists before its use, and removals make room under the limits.
 */

import type { Field } from '../../../model/document-field.ts'
import { formatPlace, type Grant } from '../../../model/access/rules.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { UserEntry } from '../../api/access-types.ts'
import type { Observed } from '../observe.ts'
import type { WantedRights, WantedRole, WantedUser } from '../read/access.ts'
import type { Wanted } from '../read/file.ts'
import { planKey, planKeyRemovals, warnOfOtherKeys } from './keys.ts'
import { type Differs, type Plan, policyValue } from './plan.ts'

interface RightsChange {
  readonly detach: string[]
  readonly attach: string[]
  readonly grants: holdfast.v1.Grant.$Properties[]
}

/** The names to remove and those to add. */
function difference(
  differs: Differs,
  name: string,
  before: readonly string[] | undefined,
  after: readonly string[] | undefined,
): [string[], string[]] {
  const old = before?.toSorted() ?? []
  if (after === undefined || !differs(name, old, after)) return [[], []]
  return [old.filter((one) => !after.includes(one)), after.filter((one) => !old.includes(one))]
}

function rightsChange(
  differs: Differs,
  wanted: WantedRights,
  before: Pick<UserEntry, 'policies' | 'grants'> | undefined,
): RightsChange {
  const [detach, attach] = difference(differs, 'policies', before?.policies, wanted.policies)
  const levelsOf = (grants: readonly Grant[]): Map<string, string> =>
    new Map(grants.map((one) => [formatPlace(one), one.level]))
  const old = before?.grants ?? []
  const next = wanted.grants ?? old
  const [oldLevels, nextLevels] = [levelsOf(old), levelsOf(next)]
  differs('grants', Object.fromEntries(oldLevels), Object.fromEntries(nextLevels))
  const grants = [
    ...old.filter((one) => !nextLevels.has(formatPlace(one))).map((one) => ({ ...one, level: 'none' })),
    ...next.filter((one) => oldLevels.get(formatPlace(one)) !== one.level),
  ]
  return { detach, attach, grants }
}

function planGroup(plan: Plan, wanted: WantedRights, { groups }: Observed): void {
  const { name, field } = wanted
  const before = groups.get(name)
  const change = rightsChange(plan.change(before ? 'update' : 'create', 'group', name), wanted, before)
  if (before === undefined) plan.call(field, 'createGroup', { name, ...change })
  else if (Object.values(change).flat().length > 0) plan.call(field, 'changeGroup', { name, ...change })
}

function planUser(plan: Plan, wanted: WantedUser, observed: Observed): void {
  const { name: user, field, disabled, requestLimit } = wanted
  const before = observed.users.get(user)
  const differs = plan.change(before ? 'update' : 'create', 'user', user)
  const [left, joined] = difference(differs, 'groups', before?.groups, wanted.groups)
  const { detach, attach, grants } = rightsChange(differs, wanted, before)
  if (before === undefined) plan.call(field, 'addUser', { name: user, policies: attach, groups: joined })
  else {
    for (const name of left) plan.call(field.near('groups'), 'changeGroup', { name, removeUsers: [user] })
    for (const name of joined) plan.call(field.near('groups'), 'changeGroup', { name, addUsers: [user] })
    for (const policy of detach) plan.call(field.near('policies'), 'attachPolicy', { user, policy, detach: true })
    for (const policy of attach) plan.call(field.near('policies'), 'attachPolicy', { user, policy })
  }
  for (const grant of grants) plan.call(field.near('grants'), 'setGrant', { user, grant })
  if (differs('disabled', before?.disabled === true, disabled)) {
    plan.call(field.near('disabled'), 'setUserDisabled', { name: user, disabled: disabled === true })
  }
  if (differs('requestLimit', observed.requestLimits.get(user), requestLimit)) {
    plan.call(field.near('requestLimit'), 'setRequestLimit', { user, requestsPerSecond: requestLimit ?? 0 })
  }
  for (const key of wanted.keys) planKey(plan, user, key, observed)
}

/** A role is replaced as a whole, because its settings only make sense together. */
function planRole(plan: Plan, { name, field, settings }: WantedRole, { roles }: Observed): void {
  const found = roles.get(name)
  const differs = plan.change(found ? 'update' : 'create', 'role', name)
  const before: Record<string, unknown> = { ...found?.settings, ...(found?.isUserRemoved && { user: null }) }
  const after: Record<string, unknown> = { ...settings }
  const changed = Object.keys({ ...before, ...after }).filter((one) => differs(one, before[one], after[one] ?? null))
  if (changed.length === 0) return
  plan.call(field, 'putRole', { name, settings: JSON.stringify(settings) })
  if (found) plan.warn(field, ['a change that narrows a role ends the keys that came from it'])
}

const removals = { role: 'deleteRole', user: 'deleteUser', group: 'deleteGroup', policy: 'deletePolicy' } as const

function planRemovals(
  plan: Plan,
  kind: keyof typeof removals,
  removed: ReadonlyMap<string, Field>,
  existing: ReadonlyMap<string, unknown>,
): void {
  for (const [name, field] of removed) {
    if (existing.get(name) === undefined) continue
    plan.change('remove', kind, name)
    plan.call(field, removals[kind], { name })
  }
}

export function planAccess(plan: Plan, wanted: Wanted, observed: Observed): void {
  const { removed } = wanted
  planKeyRemovals(plan, removed.key, observed)
  planRemovals(plan, 'role', removed.role, observed.roles)
  planRemovals(plan, 'user', removed.user, observed.users)
  for (const { name, field, text, warnings } of wanted.policies) {
    const before = observed.policies.get(name)
    const differs = plan.change(before === undefined ? 'create' : 'update', 'policy', name)
    if (!differs('document', policyValue(before), policyValue(text))) continue
    plan.call(field, 'putPolicy', { name, document: text })
    plan.warn(field, warnings)
  }
  for (const group of wanted.groups) planGroup(plan, group, observed)
  for (const user of wanted.users) {
    planUser(plan, user, observed)
    warnOfOtherKeys(plan, user, removed.key, observed)
  }
  for (const role of wanted.roles) planRole(plan, role, observed)
  planRemovals(plan, 'group', removed.group, observed.groups)
  planRemovals(plan, 'policy', removed.policy, observed.policies)
}
