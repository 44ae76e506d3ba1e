/** The grants of users and groups. */

import { accessLimits, checkGrantPlace, formatPlace } from '../../../model/access/rules.ts'
import { quote } from '../../../model/names.ts'
import type { GrantChange } from '../identity/schema.ts'
import { checkBucketAt } from '../objects/buckets.ts'
import { refuse } from '../refuse.ts'
import { type HeldRights, userRecord } from '../schema/access-records.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { getUser, type Holder, listings } from './policies.ts'
import { raiseEpoch } from './settings.ts'

/** Removing a grant that does not exist is refused, because a mistyped place would leave the right in force. */
export function granted<T extends HeldRights>({ kind, name }: Holder, record: T, change: GrantChange): T {
  const { bucket, prefix } = change
  const [level] = change.level
  const before = record.grants.find((grant) => grant.bucket === bucket && grant.prefix === prefix)
  if (before === undefined && level === undefined) {
    refuse(
      'NOT_FOUND',
      `${kind} ${quote(name)} has no grant on ${quote(formatPlace(change))}: ${listings[kind]} lists its grants`,
    )
  }
  if (before?.level === level) return record
  const grants = record.grants.filter((grant) => grant !== before)
  if (grants.length >= accessLimits.grantsOfUserMax) {
    refuse('QUOTA_EXCEEDED', `${kind} ${quote(name)} has ${grants.length} grants, which is the limit: use a policy`)
  }
  if (level !== undefined) grants.push({ level, bucket, prefix })
  return { ...record, grants }
}

export function setGrant(tx: Transaction, body: Extract<Command, { kind: 'setGrant' }>): void {
  checkBucketAt(tx, body.bucket)
  checkGrantPlace(body.bucket, body.prefix)
  const user = getUser(tx, body.user)
  const changed = granted({ kind: 'user', name: body.user }, user, body)
  if (changed === user) return
  tx.put(keys.user(body.user), userRecord, changed)
  raiseEpoch(tx)
}
