/**
 * Writer leases: ranges of chunk ids with a committed expiry (docs/RULES.md, rule 1).
 *
 * Invariants: a range is granted only once. Expiry is irreversible. Whether a lease is open is a stored flag, never a
 * clock comparison, so the log alone orders a commit and an expiry.
 */

import { uint } from '../../../base/schema.ts'
import { historyVersion } from '../../../model/history/mark.ts'
import { chunkIdsEnd, formatChunkId, type LeaseId, leaseSpan } from '../../../model/ids.ts'
import { securityVersion } from '../../../model/access/security.ts'
import { historyKeys } from '../history/schema.ts'
import { forgetSpentIds } from '../replicas/spent-ids.ts'
import { leaseOwnerRecord } from '../schema/access-records.ts'
import type { Reply } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { clusterRecord, type LeaseRecord, leaseRecord } from '../schema/records.ts'
import { demand, expectLost, refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

const leaseTtlMinMs = 1_000
export const leaseTtlMaxMs: number = 10 * 60_000
/** Room for a user's number and the longest key id. */
const ownerLengthMax = 160

export function grantedTtlMs(wantedMs: number): number {
  return Math.min(Math.max(wantedMs, leaseTtlMinMs), leaseTtlMaxMs)
}

/** Half of all ids stay for use, however many elections there are. */
function skipDueLeases(tx: Transaction): void {
  const cluster = tx.cluster()
  const leases = cluster.version < historyVersion ? undefined : tx.get(historyKeys.skip(), uint)
  if (leases === undefined || cluster.nextChunk > chunkIdsEnd / 2) return
  tx.del(historyKeys.skip())
  tx.put(keys.cluster(), clusterRecord, { ...cluster, nextChunk: cluster.nextChunk + leases * leaseSpan })
}

export function grantLease(tx: Transaction, ttlMs: number): Reply {
  skipDueLeases(tx)
  const cluster = tx.cluster()
  const id = cluster.nextChunk
  const end = id + leaseSpan
  if (!Number.isSafeInteger(end)) refuse('NO_SPACE', 'chunk ids are exhausted: this cluster can take no more chunks')
  const expiresMs = tx.nowMs + grantedTtlMs(ttlMs)
  tx.put(keys.cluster(), clusterRecord, { ...cluster, nextChunk: end })
  tx.put(keys.lease(id), leaseRecord, { end, expiresMs, open: true, uploads: 0 })
  tx.effect({ kind: 'lease', lease: id, open: true, expiresMs })
  return { ok: true, kind: 'lease', id, count: leaseSpan, expiresMs }
}

export function grantOwnedLease(tx: Transaction, ttlMs: number, owner: string): Reply {
  demand(owner !== '' && owner.length <= ownerLengthMax, `the owner of a lease has 1 to ${ownerLengthMax} characters`)
  skipDueLeases(tx)
  tx.put(keys.leaseOwner(tx.cluster().nextChunk), leaseOwnerRecord, { owner })
  return grantLease(tx, ttlMs)
}

export function renewLease(tx: Transaction, id: LeaseId, ttlMs: number): Reply {
  const lease = openLease(tx, id)
  const expiresMs = Math.max(lease.expiresMs, tx.nowMs + grantedTtlMs(ttlMs))
  tx.put(keys.lease(id), leaseRecord, { ...lease, expiresMs })
  tx.effect({ kind: 'lease', lease: id, open: true, expiresMs })
  return { ok: true, kind: 'lease', id, count: lease.end - id, expiresMs }
}

export function expireLease(tx: Transaction, id: LeaseId): void {
  const lease = tx.get(keys.lease(id), leaseRecord)
  if (lease === undefined || !lease.open) return
  tx.put(keys.lease(id), leaseRecord, { ...lease, open: false })
  tx.effect({ kind: 'lease', lease: id, open: false, expiresMs: lease.expiresMs })
}

/** Expires the lease if it is due. An earlier renewal keeps it open. */
export function lapseLease(tx: Transaction, id: LeaseId): void {
  const lease = tx.get(keys.lease(id), leaseRecord)
  if (lease !== undefined && lease.expiresMs <= tx.nowMs) expireLease(tx, id)
}

export function forgetLease(tx: Transaction, id: LeaseId): void {
  const lease = tx.get(keys.lease(id), leaseRecord)
  if (lease === undefined) return
  if (lease.open) refuse('CONDITION_FAILED', `lease ${formatChunkId(id)} is open: expire it first`)
  if (lease.uploads > 0) {
    refuse('CONDITION_FAILED', `lease ${formatChunkId(id)} has ${lease.uploads} unfinished uploads: abort them first`)
  }
  tx.del(keys.lease(id))
  forgetSpentIds(tx, id, lease)
  if (tx.cluster().version >= securityVersion) tx.del(keys.leaseOwner(id))
}

/** Returns an open lease. FENCED if it is expired or unknown; expired leases are eventually removed. */
export function openLease(tx: Transaction, id: LeaseId): LeaseRecord {
  const lease = tx.get(keys.lease(id), leaseRecord)
  if (lease === undefined || !lease.open) {
    refuse('FENCED', `writer lease ${formatChunkId(id)} has expired: get a new lease and write the chunks again`)
  }
  return lease
}

export function leaseIsOpen(tx: Transaction, id: LeaseId): boolean {
  return tx.get(keys.lease(id), leaseRecord)?.open === true
}

/** Counts the unfinished uploads of a lease up or down. */
export function countUploads(tx: Transaction, id: LeaseId, by: 1 | -1): void {
  const lease = tx.get(keys.lease(id), leaseRecord)
  if (lease === undefined || lease.uploads + by < 0) {
    expectLost(tx, `lease ${formatChunkId(id)} of an upload is known`)
    return
  }
  tx.put(keys.lease(id), leaseRecord, { ...lease, uploads: lease.uploads + by })
}
