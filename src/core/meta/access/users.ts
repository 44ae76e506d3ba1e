/** Users. A command that is repeated with the same key succeeds and changes nothing. */

import { quote } from '../../../model/names.ts'
import { countMembers, joined } from '../identity/groups.ts'
import { refuse, totalLeft } from '../refuse.ts'
import { type UserRecord, userRecord } from '../schema/access-records.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { forgetUsageOf } from '../usage/execute.ts'
import { forgetIdentity } from '../roles/identities.ts'
import type { Transaction } from '../view.ts'
import { hasKey, limitsAt, storeKey } from './access-keys.ts'
import { attached, checkUserName, countUsers, getUser } from './policies.ts'
import { changeAccess, getAccess, raiseEpoch } from './settings.ts'

type NewUser = Omit<Extract<Command, { kind: 'addUser' }>, 'kind' | 'nowMs'>

export function addUser(tx: Transaction, { name, key: [key], policies, groups }: NewUser): void {
  checkUserName(tx, name)
  if (tx.get(keys.user(name), userRecord) !== undefined) {
    if (key !== undefined && hasKey(tx, name, key)) return
    refuse('ALREADY_EXISTS', `user ${quote(name)} already exists: "holdfast key add ${name}" gives it another key`)
  }
  const { users, nextUser } = getAccess(tx)
  const { usersMax } = limitsAt(tx)
  if (users >= usersMax) {
    refuse('QUOTA_EXCEEDED', `the cluster has ${usersMax} users, which is the limit: remove one first`)
  }
  let user: UserRecord = { number: nextUser, createdMs: tx.nowMs, keys: [], policies: [], grants: [] }
  for (const policy of policies) user = attached(tx, { kind: 'user', name }, user, policy)
  for (const group of groups) user = joined(tx, name, user, group)
  changeAccess(tx, { users: users + 1, nextUser: nextUser + 1 })
  if (key === undefined) tx.put(keys.user(name), userRecord, user)
  else storeKey(tx, name, user, key)
}

export function deleteUser(tx: Transaction, name: string): void {
  const user = getUser(tx, name)
  for (const id of user.keys) tx.del(keys.accessKey(id))
  for (const policy of user.policies) countUsers(tx, policy, -1)
  for (const group of user.groups ?? []) countMembers(tx, group, -1)
  tx.del(keys.user(name))
  forgetUsageOf(tx, { name, number: user.number })
  forgetIdentity(tx, name)
  changeAccess(tx, { users: totalLeft(tx, getAccess(tx).users - 1, 'users') })
  raiseEpoch(tx)
}

export function setUserDisabled(
  tx: Transaction,
  { name, disabled }: Extract<Command, { kind: 'setUserDisabled' }>,
): void {
  const user = getUser(tx, name)
  if ((user.disabled === true) === disabled) return
  tx.put(keys.user(name), userRecord, { ...user, disabled: disabled || undefined })
  raiseEpoch(tx)
}
