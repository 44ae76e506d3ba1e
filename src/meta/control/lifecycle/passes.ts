/** Remembers the latest pass over each bucket, so that a new leader neither repeats it nor begins it again. */

import { emptyBytes } from '../../../base/bytes.ts'
import { type LifecyclePass, lifecyclePassRecord, workKeys, workVersion } from '../../../core/meta/work/schema.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { stepRecords } from './find-expired.ts'

type Occasion = Pick<LifecyclePass, 'rulesIndex' | 'role' | 'midnightMs'>

function storedPass({ points }: LeaderContext, bucket: string): LifecyclePass | undefined {
  return points.records.get(workKeys.lifecycle(bucket), lifecyclePassRecord)
}

/** The pass to run. It has no cursor if today's has ended, unless `isRepeated`. */
export function passFor(context: LeaderContext, bucket: string, now: Occasion, isRepeated: boolean): LifecyclePass {
  const fresh = { ...now, cursor: { part: 0, prefix: 0, from: emptyBytes }, records: 0, owed: 0 }
  const stored = storedPass(context, bucket)
  // A pass with a future date ran under a wrong clock, and must not stand for that day.
  if (stored?.rulesIndex !== now.rulesIndex || stored.role !== now.role || stored.midnightMs > now.midnightMs)
    return fresh
  // A pass of an earlier day is finished first, so that the last keys get their turn.
  if (stored.cursor !== undefined) return stored
  return stored.midnightMs === now.midnightMs && !isRepeated ? stored : fresh
}

export async function savePass(context: LeaderContext, bucket: string, pass: LifecyclePass): Promise<void> {
  if (context.version < workVersion) return
  const stored = storedPass(context, bucket)
  // One step costs less than the entry that would save it.
  if (stored === undefined && pass.records < stepRecords) return
  const fields = ['rulesIndex', 'role', 'midnightMs', 'cursor', 'owed'] as const
  // A bucket whose expiry waits is scanned every few seconds.
  if (fields.every((name) => stored?.[name] === pass[name])) return
  await context.propose({ kind: 'saveLifecyclePass', bucket, pass })
}
