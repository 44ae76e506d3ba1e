/**
 * The users that logins create.
 *
 * Invariants: a subject has at most one user, and a login never takes over a user that exists.
 */

import { accessLimits, checkAccessName } from '../../../model/access/rules.ts'
import { changeAccess, getAccess } from '../access/settings.ts'
import type { RecordReader } from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import { userRecord } from '../schema/access-records.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { type IdentityRecord, identityRecord, roleKeys, subjectRecord } from './schema.ts'

/** Undefined for a user that no login created. */
export function identityOf(reader: RecordReader, user: string): IdentityRecord | undefined {
  return reader.get(roleKeys.identity(user), identityRecord)
}

export function userOfSubject(reader: RecordReader, id: string): string | undefined {
  const user = reader.get(roleKeys.subject(id), subjectRecord)?.user
  // A recovery may have dropped one of the records.
  const isWhole = user !== undefined && identityOf(reader, user)?.id === id && reader.get(keys.user(user), userRecord)
  return isWhole ? user : undefined
}

export function recordLogin(tx: Transaction, newUser: string, identity: IdentityRecord): void {
  const known = userOfSubject(tx, identity.id)
  if (known === undefined) {
    addUser(tx, newUser)
    tx.put(roleKeys.subject(identity.id), subjectRecord, { user: newUser })
  }
  tx.put(roleKeys.identity(known ?? newUser), identityRecord, identity)
}

function addUser(tx: Transaction, name: string): void {
  checkAccessName(name, 'user')
  if (tx.get(keys.user(name), userRecord) !== undefined) refuse('CONFLICT', 'the new user name is taken: log in again')
  const { users, nextUser } = getAccess(tx)
  if (users >= accessLimits.usersMax) {
    refuse('QUOTA_EXCEEDED', `the cluster has ${users} users, which is the limit: ask an administrator to remove one`)
  }
  changeAccess(tx, { users: users + 1, nextUser: nextUser + 1 })
  tx.put(keys.user(name), userRecord, { number: nextUser, createdMs: tx.nowMs, keys: [], policies: [], grants: [] })
}

/** For a user that is removed. */
export function forgetIdentity(tx: Transaction, user: string): void {
  const identity = identityOf(tx, user)
  if (identity === undefined) return
  tx.del(roleKeys.identity(user))
  tx.del(roleKeys.subject(identity.id))
}
