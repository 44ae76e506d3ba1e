/** Reads the cluster's defaults inside an entry. */

import { limitedCopies } from '../../../model/disks/replica-limit.ts'
import type { Transaction } from '../view.ts'
import { defaultsKey, type DefaultsRecord, defaultsRecord, noDefaults } from './schema.ts'

export function getDefaults(tx: Transaction): DefaultsRecord {
  return tx.getOr(defaultsKey, defaultsRecord, noDefaults)
}

/** The replicas that a write gets under the current replica limit. */
export function grantedCopies(tx: Transaction, requested: number): number {
  return limitedCopies(requested, getDefaults(tx).replicaLimit)
}
