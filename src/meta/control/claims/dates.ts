/**
 * Dates that are kept by cluster time and by confirmed time (docs/RULES.md, rule 26). The smaller age counts, so a jump of
 * the clock ages nothing, whether it is confirmed later or not.
 */

import type { BackupDate } from '../../../core/meta/schema/backup-claims.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export function dateNow(context: LeaderContext): BackupDate {
  return { wallMs: Math.floor(context.env.clock.wallMs()), confirmedMs: Math.floor(context.confirmedMs()) }
}

/** A date from before cluster time was set back moves to that moment. */
export function corrected(context: LeaderContext, { wallMs, confirmedMs }: BackupDate): BackupDate {
  return { wallMs: context.startOf(wallMs), confirmedMs: context.startOf(confirmedMs) }
}

export function ageOf(context: LeaderContext, date: BackupDate): number {
  const [now, then] = [dateNow(context), corrected(context, date)]
  return Math.max(0, Math.min(now.wallMs - then.wallMs, now.confirmedMs - then.confirmedMs))
}
