/**
 * Groups and their members.
 *
 * Invariants: a group that a user lists exists, because its record counts its members. Every change raises the access
 * epoch, also that of a group without members, which a role may map.
 */

import { uint } from '../../../base/schema.ts'
import { accessLimits, checkAccessName, groupNotFound } from '../../../model/access/rules.ts'
import { quote } from '../../../model/names.ts'
import { granted } from '../access/grants.ts'
import { attached, countUsers, detached, getUser } from '../access/policies.ts'
import { raiseEpoch } from '../access/settings.ts'
import { expectLost, refuse, totalLeft } from '../refuse.ts'
import { type UserRecord, userRecord } from '../schema/access-records.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { type GroupChange, groupKeys, type GroupRecord, groupRecord } from './schema.ts'

function getGroup(tx: Transaction, name: string): GroupRecord {
  checkAccessName(name, 'group')
  const group = tx.get(groupKeys.group(name), groupRecord)
  if (group === undefined) throw groupNotFound(name)
  return group
}

function countGroups(tx: Transaction, by: 1 | -1): void {
  const count = totalLeft(tx, (tx.get(groupKeys.count(), uint) ?? 0) + by, 'groups')
  if (count > accessLimits.groupsMax) {
    refuse('QUOTA_EXCEEDED', `the cluster has ${accessLimits.groupsMax} groups, which is the limit: remove one first`)
  }
  tx.put(groupKeys.count(), uint, count)
}

export function countMembers(tx: Transaction, name: string, by: 1 | -1): void {
  const group = tx.get(groupKeys.group(name), groupRecord)
  if (group === undefined) return expectLost(tx, `group ${name} of a user exists`)
  tx.put(groupKeys.group(name), groupRecord, { ...group, members: totalLeft(tx, group.members + by, 'members') })
}

/** Returns the user as a member of the group. The caller stores it. */
export function joined(tx: Transaction, name: string, user: UserRecord, group: string): UserRecord {
  const { groups = [] } = user
  if (groups.includes(group)) return user
  getGroup(tx, group)
  if (groups.length >= accessLimits.groupsOfUserMax) {
    refuse('QUOTA_EXCEEDED', `user ${quote(name)} is in ${groups.length} groups, which is the limit: leave one first`)
  }
  countMembers(tx, group, 1)
  return { ...user, groups: [...groups, group] }
}

function leave(tx: Transaction, name: string, group: string): void {
  const user = getUser(tx, name)
  if (user.groups?.includes(group) !== true) {
    refuse('NOT_FOUND', `user ${quote(name)} is not in group ${quote(group)}: "holdfast user ls" lists its groups`)
  }
  countMembers(tx, group, -1)
  tx.put(keys.user(name), userRecord, { ...user, groups: user.groups.filter((one) => one !== group) })
}

export function createGroup(tx: Transaction, change: GroupChange): void {
  const { name } = change
  if (tx.get(groupKeys.group(name), groupRecord) !== undefined) {
    refuse('ALREADY_EXISTS', `group ${quote(name)} already exists: "holdfast group show ${name}" shows it`)
  }
  countGroups(tx, 1)
  tx.put(groupKeys.group(name), groupRecord, { createdMs: tx.nowMs, members: 0, policies: [], grants: [] })
  changeGroup(tx, change)
}

export function changeGroup(tx: Transaction, change: GroupChange): void {
  const { name } = change
  const holder = { kind: 'group', name } as const
  let group = getGroup(tx, name)
  for (const policy of new Set(change.detach)) group = detached(tx, holder, group, policy)
  for (const policy of change.attach) group = attached(tx, holder, group, policy)
  for (const grant of change.grants) group = granted(holder, group, grant)
  tx.put(groupKeys.group(name), groupRecord, group)
  for (const user of new Set(change.removeUsers)) leave(tx, user, name)
  for (const user of change.addUsers) tx.put(keys.user(user), userRecord, joined(tx, user, getUser(tx, user), name))
  raiseEpoch(tx)
}

export function deleteGroup(tx: Transaction, name: string): void {
  const { members, policies } = getGroup(tx, name)
  if (members > 0) {
    const whom = members === 1 ? '1 member' : `${members} members`
    refuse('CONDITION_FAILED', `group ${quote(name)} has ${whom}: run "holdfast group rm-user ${name} USER" first`)
  }
  for (const policy of policies) countUsers(tx, policy, -1)
  tx.del(groupKeys.group(name))
  countGroups(tx, -1)
  raiseEpoch(tx)
}
