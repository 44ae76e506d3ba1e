/** Sets the period of undo. The leader then forgets what a shorter one gives up. */

import { checkUndoPeriod } from '../../../model/objects/undo.ts'
import { getDefaults } from '../defaults/read.ts'
import { defaultsKey, defaultsRecord } from '../defaults/schema.ts'
import { mustBucket } from '../objects/buckets.ts'
import type { Command } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { undoOf } from './read.ts'
import { periodRecord, undoKeys } from './schema.ts'

export function setUndo(tx: Transaction, { bucket, periodMs }: Extract<Command, { kind: 'setUndo' }>): void {
  checkUndoPeriod(periodMs ?? 0)
  if (bucket === '') {
    const defaults = getDefaults(tx)
    const undo = periodMs ? { periodMs, sinceMs: defaults.undo?.sinceMs ?? tx.nowMs } : undefined
    tx.put(defaultsKey, defaultsRecord, { ...defaults, undo })
  } else {
    const { number } = mustBucket(tx, bucket)
    const before = undoOf(tx, bucket, number)
    const sinceMs = before.periodMs > 0 ? before.sinceMs : tx.nowMs
    tx.put(undoKeys.period(number), periodRecord, { periodMs, sinceMs })
  }
  tx.effect({ kind: 'undoPeriod' })
}
