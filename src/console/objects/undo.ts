/** Undo in the console: a bucket's period. */

import { parsePeriod } from '../../cli/undo/period.ts'
import { StoreError } from '../../model/errors.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'
import type { UndoChanged, UndoSetting } from './protocol.ts'

/** The leader counts the kept versions of a large bucket for longer than a short request may take. */
const countMs = 120_000

export async function showUndoSetting(store: Store, input: Input, limits: CallLimits): Promise<UndoSetting> {
  const bucket = input.userBucket()
  const { buckets, defaultPeriodMs } = await store.admin.undo.get(bucket, limits)
  const present = buckets.find(({ removedMs }) => removedMs === 0)
  if (present === undefined) throw new StoreError('NOT_FOUND', `there is no bucket ${bucket}`)
  return { ...present, defaultPeriodMs }
}

/** Without `confirm`, a period that gives up kept versions is not applied, and the answer counts them. */
export function setUndoPeriod(store: Store, input: Input, limits: CallLimits): Promise<UndoChanged> {
  const period = input.text('period').trim()
  const periodMs = period === 'default' ? period : parsePeriod(period)
  const change = { bucket: input.userBucket(), periodMs, confirm: input.flag('confirm') } as const
  return store.admin.undo.set(change, { ...limits, timeoutMs: countMs })
}
