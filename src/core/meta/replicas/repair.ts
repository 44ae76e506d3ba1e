/**
 * Operator settings for repair: rate and pause. They are kept in the state so that they survive leader changes. A pause
 * always ends within `pauseMaxMs`.
 */

import { limits } from '../../../model/limits.ts'
import type { RepairPreset } from '../../../model/states.ts'
import { keys } from '../schema/keys.ts'
import { repairDefault, type RepairRecord, repairRecord } from '../schema/records.ts'
import { demand } from '../refuse.ts'
import type { Transaction } from '../view.ts'

export const pauseMaxMs = 24 * 3_600_000

function change(tx: Transaction, changes: Partial<RepairRecord>): void {
  const before = tx.get(keys.repair(), repairRecord) ?? repairDefault
  tx.put(keys.repair(), repairRecord, { ...before, ...changes })
  tx.effect({ kind: 'repair' })
}

/** `rateMax` 0 means no limit. Undefined leaves a setting unchanged. */
export function setRepair(tx: Transaction, preset: RepairPreset | undefined, rateMax: number | undefined): void {
  demand(
    rateMax === undefined || rateMax === 0 || rateMax >= limits.repairRateMin,
    'the rate is below 1 MiB/s: use more, or 0 for no cap',
  )
  change(tx, { ...(preset === undefined ? {} : { preset }), ...(rateMax === undefined ? {} : { rateMax }) })
}

/** `tolerance` in percent; 0: off. */
export function setBalance(tx: Transaction, tolerance: number): void {
  demand(tolerance <= 50, 'the tolerance is above 50 %: use 1 to 50, or 0 for no balancing')
  change(tx, { balanceTolerance: tolerance })
}

export function pauseRepair(tx: Transaction, forMs: number, all: boolean): void {
  demand(forMs > 0 && forMs <= pauseMaxMs, 'repair can be paused for 24 hours at most')
  change(tx, { pausedUntilMs: tx.nowMs + forMs, pausedAll: all })
}

export function resumeRepair(tx: Transaction): void {
  change(tx, { pausedUntilMs: 0, pausedAll: false, resumedMs: tx.nowMs })
}
