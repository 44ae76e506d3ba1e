/**
 * Users, their access keys and their grants.
 *
 * Invariants: a key record exists exactly while its user lists it. A key id belongs to one user. A command that is
 * repeated with the same key succeeds and changes nothing.
 */

import { equalBytes } from '../../../base/bytes.ts'
import {
  accessLimits,
  checkAccessKeyId,
  checkAccessName,
  checkGrantPlace,
  formatPlace,
} from '../../../model/access/rules.ts'
import { quote } from '../../../model/names.ts'
import { checkBucketAt } from '../objects/buckets.ts'
import { demand, refuse, totalLeft } from '../refuse.ts'
import { keyRecord, type UserRecord, userRecord } from '../schema/access-records.ts'
import type { Command, NewKey } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { attached, countUsers, getUser } from './policies.ts'
import { changeAccess, getAccess, raiseEpoch, recordMasterKey } from './settings.ts'

/** A secret of 128 bytes with its nonce and tag. */
const sealedBytesMax = 128 + 12 + 16

export function createUser(tx: Transaction, { name, key, policies }: Extract<Command, { kind: 'createUser' }>): void {
  checkAccessName(name, 'user')
  if (tx.get(keys.user(name), userRecord) !== undefined) {
    if (hasKey(tx, name, key)) return
    refuse('ALREADY_EXISTS', `user ${quote(name)} already exists: "holdfast key add ${name}" gives it another key`)
  }
  const { users, nextUser } = getAccess(tx)
  if (users >= accessLimits.usersMax) {
    refuse('QUOTA_EXCEEDED', `the cluster has ${accessLimits.usersMax} users, which is the limit: remove one first`)
  }
  let user: UserRecord = { number: nextUser, createdMs: tx.nowMs, keys: [], policies: [], grants: [] }
  for (const policy of policies) user = attached(tx, name, user, policy)
  changeAccess(tx, { users: users + 1, nextUser: nextUser + 1 })
  addKey(tx, name, user, key)
}

export function deleteUser(tx: Transaction, name: string): void {
  const user = getUser(tx, name)
  for (const id of user.keys) tx.del(keys.accessKey(id))
  for (const policy of user.policies) countUsers(tx, policy, -1)
  tx.del(keys.user(name))
  changeAccess(tx, { users: totalLeft(tx, getAccess(tx).users - 1, 'users') })
  raiseEpoch(tx)
}

export function createKey(tx: Transaction, name: string, key: NewKey): void {
  const user = getUser(tx, name)
  if (!hasKey(tx, name, key)) addKey(tx, name, user, key)
}

function hasKey(tx: Transaction, user: string, key: NewKey): boolean {
  checkAccessKeyId(key.id)
  const known = tx.get(keys.accessKey(key.id), keyRecord)
  return known?.user === user && known.expiresMs === key.expiresMs && equalBytes(known.secretHash, key.secretHash)
}

function addKey(tx: Transaction, name: string, user: UserRecord, key: NewKey): void {
  const { id, ...fields } = key
  checkAccessKeyId(id)
  demand(key.sealedSecret.length <= sealedBytesMax, 'the encrypted secret is too long')
  demand(key.expiresMs === 0 || key.expiresMs > tx.nowMs, 'the key would already be expired: give a time in the future')
  if (tx.get(keys.accessKey(id), keyRecord) !== undefined) {
    refuse('ALREADY_EXISTS', `access key ${id} already exists with another user, secret or expiry: use another id`)
  }
  if (user.keys.length >= accessLimits.keysOfUserMax) {
    refuse('QUOTA_EXCEEDED', `user ${quote(name)} has ${user.keys.length} keys, which is the limit: revoke one first`)
  }
  if (key.masterKeyCheck !== '') recordMasterKey(tx, key.masterKeyCheck, '')
  tx.put(keys.accessKey(id), keyRecord, { user: name, createdMs: tx.nowMs, ...fields })
  tx.put(keys.user(name), userRecord, { ...user, keys: [...user.keys, id] })
}

export function revokeKey(tx: Transaction, id: string): void {
  checkAccessKeyId(id)
  const key = tx.get(keys.accessKey(id), keyRecord)
  if (key === undefined) refuse('NOT_FOUND', 'no access key has this id: "holdfast key ls" lists them')
  tx.del(keys.accessKey(id))
  const user = tx.get(keys.user(key.user), userRecord)
  if (user !== undefined) {
    tx.put(keys.user(key.user), userRecord, { ...user, keys: user.keys.filter((one) => one !== id) })
  }
  raiseEpoch(tx)
}

/** Removing a grant that does not exist is refused, because a mistyped place would leave the right in force. */
export function setGrant(tx: Transaction, body: Extract<Command, { kind: 'setGrant' }>): void {
  const { bucket, prefix } = body
  const [level] = body.level
  checkBucketAt(tx, bucket)
  checkGrantPlace(bucket, prefix)
  const user = getUser(tx, body.user)
  const before = user.grants.find((grant) => grant.bucket === bucket && grant.prefix === prefix)
  if (before === undefined && level === undefined) {
    refuse(
      'NOT_FOUND',
      `user ${quote(body.user)} has no grant on ${quote(formatPlace(body))}: "holdfast user ls" lists its grants`,
    )
  }
  if (before?.level === level) return
  const grants = user.grants.filter((grant) => grant !== before)
  if (grants.length >= accessLimits.grantsOfUserMax) {
    refuse('QUOTA_EXCEEDED', `user ${quote(body.user)} has ${grants.length} grants, which is the limit: use a policy`)
  }
  if (level !== undefined) grants.push({ level, bucket, prefix })
  tx.put(keys.user(body.user), userRecord, { ...user, grants })
  raiseEpoch(tx)
}
