/**
 * Stored access keys.
 *
 * Invariants: a key record exists exactly while its user lists it. A key id belongs to one user. A key's parent exists,
 * and comes before it in that list. A command that is repeated with the same key succeeds and changes nothing.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { identityVersion } from '../../../model/access/identity.ts'
import {
  accessLimits,
  checkAccessKeyId,
  keyNotFound,
  minioAccessVersion,
  userNotFound,
  versionOfKey,
} from '../../../model/access/rules.ts'
import { quote } from '../../../model/names.ts'
import { demand, refuse } from '../refuse.ts'
import { type KeyRecord, keyRecord, type UserRecord, userRecord } from '../schema/access-records.ts'
import type { Command, NewKey } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import { getUser } from './policies.ts'
import { raiseEpoch, recordMasterKey } from './settings.ts'

type Body<Kind> = Omit<Extract<Command, { kind: Kind }>, 'kind' | 'nowMs'>
type Details = Body<'addKey'>['details']

/** The nonce and the tag of an encrypted secret. */
const sealBytes = 12 + 16

/** Below cluster version 4, members of an earlier release apply the same commands with their limits. */
export function limitsAt(tx: Transaction): Record<'usersMax' | 'keysOfUserMax', number> {
  return tx.cluster().version < identityVersion ? { usersMax: 10_000, keysOfUserMax: 8 } : accessLimits
}

function findKey(tx: Transaction, id: string): KeyRecord | undefined {
  checkAccessKeyId(id)
  const needed = versionOfKey(id)
  demand(
    needed < identityVersion || tx.cluster().version >= needed,
    `this access key id needs cluster version ${needed}: run "holdfast upgrade"`,
  )
  return tx.get(keys.accessKey(id), keyRecord)
}

export function hasKey(tx: Transaction, user: string, key: NewKey, { scope, label }: Details = {}): boolean {
  const known = findKey(tx, key.id)
  if (known?.user !== user || known.scope !== scope || known.label !== label) return false
  return known.expiresMs === key.expiresMs && equalBytes(known.secretHash, key.secretHash)
}

/** The call was authorized earlier. A key that is revoked meanwhile must not leave a child behind, nor spare one. */
function requireUsable(tx: Transaction, id: string): void {
  const key = findKey(tx, id)
  if (key !== undefined && key.disabledBy === undefined) return
  refuse('UNAUTHENTICATED', `access key ${id} was revoked or disabled during the call: ask for a new key`)
}

export function addKey(tx: Transaction, { user: name, byUser, key, details }: Body<'addKey'>): void {
  const user = getUser(tx, name)
  if (byUser !== 0 && byUser !== user.number) throw userNotFound(name)
  if (details.parent !== undefined) requireUsable(tx, details.parent)
  if (!hasKey(tx, name, key, details)) storeKey(tx, name, user, { ...key, ...details })
}

/** Also stores the user. */
export function storeKey(tx: Transaction, name: string, user: UserRecord, key: NewKey & Details): void {
  const { id, ...fields } = key
  const known = findKey(tx, id)
  const secretBytesMax = tx.cluster().version < minioAccessVersion ? 128 : accessLimits.secretBytesMax
  demand(key.sealedSecret.length <= secretBytesMax + sealBytes, 'the encrypted secret is too long')
  demand(key.expiresMs === 0 || key.expiresMs > tx.nowMs, 'the key would already be expired: give a time in the future')
  if (known !== undefined) {
    refuse(
      'ALREADY_EXISTS',
      `access key ${id} already exists with another user, secret, expiry, label or policy: use another id`,
    )
  }
  if (user.keys.length >= limitsAt(tx).keysOfUserMax) {
    refuse('QUOTA_EXCEEDED', `user ${quote(name)} has ${user.keys.length} keys, which is the limit: revoke one first`)
  }
  if (key.masterKeyCheck !== '') recordMasterKey(tx, key.masterKeyCheck, '')
  tx.put(keys.accessKey(id), keyRecord, { user: name, createdMs: tx.nowMs, ...fields })
  tx.put(keys.user(name), userRecord, { ...user, keys: [...user.keys, id] })
}

/**
 * The keys among `ids` that were made with key `id`, directly or not. Key `spared` and its descendants are left out, so
 * that a new key can end the one that it replaces.
 */
export function descendantsOf(
  id: string,
  spared: string,
  ids: readonly string[],
  find: (id: string) => KeyRecord | undefined,
): string[] {
  const found = [id]
  for (const one of ids) if (one !== spared && found.includes(find(one)?.parent ?? '')) found.push(one)
  return found.slice(1)
}

export function changeKey(tx: Transaction, { id, change, byUser, byKey }: Body<'changeKey'>): void {
  const key = findKey(tx, id)
  const user = key && tx.get(keys.user(key.user), userRecord)
  if (key === undefined || (byUser !== 0 && byUser !== user?.number)) throw keyNotFound()
  if (byUser !== 0 && byKey !== '') requireUsable(tx, byKey)
  if (byUser !== 0 && key.disabledBy === 'administrator' && change === 'enable') {
    refuse('PERMISSION_DENIED', `an administrator disabled access key ${id}: ask one to enable it`)
  }
  const isAlone = change !== 'revoke' && change !== 'disable'
  const children = isAlone ? [] : descendantsOf(id, byKey, user?.keys ?? [], (one) => findKey(tx, one))
  if (id === byKey && children.length > 0) {
    refuse(
      'CONDITION_FAILED',
      `this would ${change} your key and all keys that were made with it: make the call with the key that you keep`,
    )
  }
  const ids = [id, ...children]
  if (change === 'revoke' || change === 'revoke-alone') return revoke(tx, ids, key, user)
  const disabledBy = change === 'enable' ? undefined : byUser === 0 ? 'administrator' : 'user'
  // Any user can repeat a call, so one that changes nothing must not make all clients renew their rights.
  if (ids.map((one) => setDisabledBy(tx, one, disabledBy)).includes(true)) raiseEpoch(tx)
}

/** False if nothing changes. */
function setDisabledBy(tx: Transaction, id: string, disabledBy: KeyRecord['disabledBy']): boolean {
  const key = findKey(tx, id)
  if (key === undefined || key.disabledBy === disabledBy) return false
  if (key.disabledBy === 'administrator' && disabledBy === 'user') return false
  tx.put(keys.accessKey(id), keyRecord, { ...key, disabledBy })
  return true
}

/** Children that stay get the parent of `top`, so that nobody can cut a key loose from a stolen ancestor. */
function revoke(tx: Transaction, ids: readonly string[], top: KeyRecord, user: UserRecord | undefined): void {
  for (const id of ids) tx.del(keys.accessKey(id))
  raiseEpoch(tx)
  if (user === undefined) return
  const kept = user.keys.filter((id) => !ids.includes(id))
  tx.put(keys.user(top.user), userRecord, { ...user, keys: kept })
  for (const id of kept) {
    const key = findKey(tx, id)
    if (key?.parent === undefined || !ids.includes(key.parent)) continue
    tx.put(keys.accessKey(id), keyRecord, { ...key, parent: top.parent })
  }
}
