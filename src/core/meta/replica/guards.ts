/** What a pairing forbids (docs/RULES.md, rule 23). Other commands call these checks. */

import { quote } from '../../../model/names.ts'
import { archivePeer, isMigrationPeer } from '../../../model/replication/pairing.ts'
import { refuse } from '../refuse.ts'
import type { BucketSettings } from '../schema/bucket-settings.ts'
import { keys } from '../schema/keys.ts'
import { neverPaired, pairingKey, type StoredPairing } from '../schema/pairing-records.ts'
import { bucketRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { getPairingRecord, mergingPairing } from './clock.ts'

/** True if only imports may change the key. */
export function isReadOnly(pairing: StoredPairing | undefined, key: string): pairing is StoredPairing {
  return pairing?.role === 'replica' && key.startsWith(pairing.prefix)
}

function waitOrCancel(bucket: string): string {
  return `wait, or run "holdfast archive get --cancel ${bucket}"`
}

export function readOnlyMessage(bucket: string, { prefix, peer }: StoredPairing): string {
  const place = prefix === '' ? `bucket ${bucket}` : quote(`${bucket}/${prefix}`)
  if (peer === archivePeer) return `${place} is read-only while it is filled from the archive: ${waitOrCancel(bucket)}`
  if (isMigrationPeer(peer)) {
    return `${place} is read-only during its ${peer}: write there, or run "holdfast migrate finish ${bucket}"`
  }
  return `${place} is a read-only replica of ${peer}: write there, or run "holdfast replication failover"`
}

/** Refuses a client's change of a key that only imports may change. */
export function checkWritable(tx: Transaction, name: string, bucket: number, key: string): void {
  const { pairing } = getPairingRecord(tx, bucket)
  if (isReadOnly(pairing, key)) refuse('CONDITION_FAILED', readOnlyMessage(name, pairing), 'read-only')
}

/** Refuses a change that would break replication. `what` completes "so ...". */
function checkUnpaired(tx: Transaction, name: string, bucket: number, what: string): void {
  const { pairing } = getPairingRecord(tx, bucket)
  if (pairing === undefined) return
  if (pairing.peer === archivePeer) {
    const state = `bucket ${name} is being filled from the archive`
    refuse('CONDITION_FAILED', `${state}, so ${what}: ${waitOrCancel(name)}`, 'bucket-state')
  }
  const message = isMigrationPeer(pairing.peer)
    ? `bucket ${name} has a ${pairing.peer}, so ${what}: run "holdfast migrate cancel ${name}" first`
    : `bucket ${name} is paired with ${pairing.peer}, so ${what}: run "holdfast replication rm" first`
  refuse('CONDITION_FAILED', message, 'bucket-state')
}

/** Refuses new settings that the bucket's pairing cannot work with. */
export function checkPairedSettings(
  tx: Transaction,
  name: string,
  before: BucketSettings,
  { feed, versioning }: BucketSettings,
): void {
  const number = tx.get(keys.bucket(name), bucketRecord)?.number
  if (number === undefined) return
  if (feed === undefined) checkUnpaired(tx, name, number, 'its change feed must stay on')
  // Copies keep the version ids of their source, whatever the replica's setting.
  if (before.versioning === 'Enabled' && versioning !== 'Enabled' && mergingPairing(tx, number)?.role === 'replica') {
    checkUnpaired(tx, name, number, 'it keeps the versions of its source and cannot suspend versioning')
  }
  // Two primaries converge only if no write replaces another.
  if (versioning !== 'Enabled' && getPairingRecord(tx, number).pairing?.twoWay === true) {
    checkUnpaired(tx, name, number, 'its versioning must stay enabled')
  }
}

/** For a bucket that is deleted. Writes nothing if it was never paired, so that older binaries apply the command alike. */
export function removePairingRecord(tx: Transaction, name: string, bucket: number): void {
  checkUnpaired(tx, name, bucket, 'it cannot be deleted')
  if (getPairingRecord(tx, bucket) !== neverPaired) tx.del(pairingKey(bucket))
}

/**
 * The bucket's pairing, if the import session with this epoch is open. A recovery ends the session, because it may have
 * lost imports that were acknowledged.
 */
export function mustBeInSession(tx: Transaction, name: string, bucket: number, epoch: number): StoredPairing {
  const { pairing } = getPairingRecord(tx, bucket)
  const [session] = pairing?.session ?? []
  if (pairing === undefined || session?.epoch !== epoch || session.incarnation !== tx.cluster().incarnation) {
    refuse(
      'FENCED',
      `the import session of bucket ${name} has ended: read its pairing and open a new one`,
      'import-fenced',
    )
  }
  return pairing
}
