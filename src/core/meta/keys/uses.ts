/**
 * Keeps new records off the older keys of the ring. The number of their uses can then only fall, so a snapshot without
 * a use proves that none will follow.
 */

import { toHex } from '../../../base/bytes.ts'
import { refuse } from '../refuse.ts'
import { accessDefault, type AccessRecord, accessRecord } from '../schema/access-records.ts'
import type { StoredAttributes } from '../schema/attributes.ts'
import { keys } from '../schema/keys.ts'
import type { Transaction } from '../view.ts'
import type { RingRecord } from './schema.ts'

/** A wrapped data key starts with the check value of its master key. */
export const checkBytes = 8
const retiredMax = 64

export function checkOfWrapped(wrapped: Uint8Array): string {
  return toHex(wrapped.subarray(0, checkBytes))
}

export function isOlderKey({ ring }: AccessRecord, check: string): boolean {
  return ring?.older.some((one) => one.check === check) === true
}

/** The master keys of which each opens this state: the current one, and during a rotation the next. */
export function openingKeys({ masterKeyCheck, ring }: AccessRecord): string[] {
  return masterKeyCheck === '' ? [] : [masterKeyCheck, ...(ring?.next ?? []).map(({ check }) => check)]
}

export function withoutOlderKeys(ring: RingRecord): RingRecord {
  const retired = [...ring.older.map(({ check }) => check), ...ring.retired].slice(0, retiredMax)
  return { ...ring, older: [], isRewrapping: false, retired }
}

function accessOf(tx: Transaction): AccessRecord {
  return tx.get(keys.access(), accessRecord) ?? accessDefault
}

/** Every released client repeats a call after OVERLOADED, and its session does not keep that reply. */
function refuseForNow(): never {
  refuse('OVERLOADED', 'the master key is being rotated: try again')
}

/** For a secret that the leader has sealed. The key may have changed since. */
export function requireCurrentKey(tx: Transaction, check: string): void {
  const { ring, masterKeyCheck } = accessOf(tx)
  if (ring !== undefined && check !== masterKeyCheck) refuseForNow()
}

export function checkNewDataKey(tx: Transaction, attributes: StoredAttributes | undefined): void {
  if (attributes?.encryption?.kind === 'cluster') requireCurrentKey(tx, checkOfWrapped(attributes.encryption.data))
}

export function needsRewrap(tx: Transaction, attributes: StoredAttributes | undefined): boolean {
  if (attributes?.encryption?.kind !== 'cluster') return false
  const access = accessOf(tx)
  return access.ring?.isRewrapping === true && isOlderKey(access, checkOfWrapped(attributes.encryption.data))
}

/** For the source of a copy, and the upload of a part. The leader rewraps that record after the refusal. */
export function checkInheritedDataKey(tx: Transaction, attributes: StoredAttributes | undefined): void {
  if (needsRewrap(tx, attributes)) refuseForNow()
}
