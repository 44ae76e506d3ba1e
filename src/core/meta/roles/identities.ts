/** Ties the users that logins create to their subjects. A subject has at most one user. */

import type { RecordReader } from '../objects/versions.ts'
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

/** For a user that is removed. */
export function forgetIdentity(tx: Transaction, user: string): void {
  const identity = identityOf(tx, user)
  if (identity === undefined) return
  tx.del(roleKeys.identity(user))
  tx.del(roleKeys.subject(identity.id))
}
