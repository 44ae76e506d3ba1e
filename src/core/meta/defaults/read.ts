/** Reads the cluster's defaults inside an entry. */

import type { Transaction } from '../view.ts'
import { defaultsKey, type DefaultsRecord, defaultsRecord, noDefaults } from './schema.ts'

export function getDefaults(tx: Transaction): DefaultsRecord {
  return tx.getOr(defaultsKey, defaultsRecord, noDefaults)
}
