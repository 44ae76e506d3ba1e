/**
 * Stored policies and their attachment to users. The leader validates a document before it proposes it. Apply does not
 * parse it, so that binaries with different parsers still agree on the state.
 *
 * Invariant: an attached policy exists, because its record counts its users.
 */

import {
  accessLimits,
  checkAccessName,
  checkNewName,
  checkPolicySize,
  isBuiltInPolicy,
  minioAccessVersion,
  policyNotFound,
  userNotFound,
} from '../../../model/access/rules.ts'
import { quote } from '../../../model/names.ts'
import { demand, expectLost, refuse, totalLeft } from '../refuse.ts'
import { type HeldRights, policyRecord, type UserRecord, userRecord } from '../schema/access-records.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { changeAccess, getAccess, raiseEpoch } from './settings.ts'

/** Members of an earlier release refuse the names that only an import gives, and all members must agree. */
export function checkUserName(tx: Transaction, name: string): void {
  const check = tx.cluster().version < minioAccessVersion ? checkNewName : checkAccessName
  check(name, 'user')
}

export function getUser(tx: Transaction, name: string): UserRecord {
  checkUserName(tx, name)
  const user = tx.get(keys.user(name), userRecord)
  if (user === undefined) throw userNotFound(name)
  return user
}

function policyExists(tx: Transaction, name: string): boolean {
  checkAccessName(name, 'policy')
  return isBuiltInPolicy(name) || tx.get(keys.policy(name), policyRecord) !== undefined
}

function checkChangeable(name: string): void {
  checkAccessName(name, 'policy')
  demand(!isBuiltInPolicy(name), `policy ${quote(name)} is built in and cannot be changed or removed: use another name`)
}

export function putPolicy(tx: Transaction, name: string, document: string): void {
  checkChangeable(name)
  checkPolicySize(document)
  const before = tx.get(keys.policy(name), policyRecord)
  if (before?.document === document) return
  if (before === undefined) {
    const { policies } = getAccess(tx)
    if (policies >= accessLimits.policiesMax) {
      refuse('QUOTA_EXCEEDED', `the cluster has ${policies} policies, which is the limit: remove one first`)
    }
    changeAccess(tx, { policies: policies + 1 })
  }
  tx.put(keys.policy(name), policyRecord, { document, users: before?.users ?? 0 })
  // A new policy applies to nobody, unless a recovery dropped its earlier record.
  if (before !== undefined || tx.cluster().incarnation > 1) raiseEpoch(tx)
}

export function deletePolicy(tx: Transaction, name: string): void {
  checkChangeable(name)
  const users = tx.get(keys.policy(name), policyRecord)?.users
  if (users === undefined) throw policyNotFound(name)
  if (users > 0) {
    const whom = users === 1 ? '1 user or group' : `${users} users or groups`
    refuse('CONDITION_FAILED', `policy ${quote(name)} is attached to ${whom}: "holdfast policy detach" it first`)
  }
  tx.del(keys.policy(name))
  changeAccess(tx, { policies: totalLeft(tx, getAccess(tx).policies - 1, 'policies') })
}

export function countUsers(tx: Transaction, name: string, by: 1 | -1): void {
  if (isBuiltInPolicy(name)) return
  const policy = tx.get(keys.policy(name), policyRecord)
  if (policy === undefined) return expectLost(tx, `attached policy ${name} exists`)
  tx.put(keys.policy(name), policyRecord, { ...policy, users: totalLeft(tx, policy.users + by, 'attached policies') })
}

/** Who has policies and grants, for messages. */
export interface Holder {
  readonly kind: 'user' | 'group'
  readonly name: string
}

export const listings = { user: '"holdfast user ls"', group: '"holdfast group ls"' } as const

/** Returns the record with the policy attached. The caller stores it. */
export function attached<T extends HeldRights>(tx: Transaction, { kind, name }: Holder, record: T, policy: string): T {
  if (record.policies.includes(policy)) return record
  if (!policyExists(tx, policy)) throw policyNotFound(policy)
  const { policiesOfUserMax: max } = accessLimits
  if (record.policies.length >= max) {
    refuse('QUOTA_EXCEEDED', `${kind} ${quote(name)} would have more than ${max} policies: merge or detach some`)
  }
  countUsers(tx, policy, 1)
  return { ...record, policies: [...record.policies, policy] }
}

export function detached<T extends HeldRights>(tx: Transaction, { kind, name }: Holder, record: T, policy: string): T {
  if (!record.policies.includes(policy)) {
    refuse(
      'NOT_FOUND',
      `policy ${quote(policy)} is not attached to ${kind} ${quote(name)}: ${listings[kind]} lists its policies`,
    )
  }
  countUsers(tx, policy, -1)
  return { ...record, policies: record.policies.filter((one) => one !== policy) }
}

/** Like `getUser`, but recognizes that the policy and the user were given in the wrong order. */
function getUserOfPolicy(tx: Transaction, policy: string, name: string): UserRecord {
  checkAccessName(policy, 'policy')
  checkUserName(tx, name)
  const isUser = (one: string): boolean => tx.get(keys.user(one), userRecord) !== undefined
  if (!(isUser(name) && policyExists(tx, policy)) && isUser(policy) && policyExists(tx, name)) {
    refuse(
      'NOT_FOUND',
      `${quote(policy)} is a user and ${quote(name)} is a policy: give the policy first, then the user`,
    )
  }
  return getUser(tx, name)
}

export function attachPolicy(tx: Transaction, policy: string, name: string): void {
  const user = getUserOfPolicy(tx, policy, name)
  if (user.policies.includes(policy)) return
  tx.put(keys.user(name), userRecord, attached(tx, { kind: 'user', name }, user, policy))
  raiseEpoch(tx)
}

export function detachPolicy(tx: Transaction, policy: string, name: string): void {
  const user = getUserOfPolicy(tx, policy, name)
  tx.put(keys.user(name), userRecord, detached(tx, { kind: 'user', name }, user, policy))
  raiseEpoch(tx)
}
