/** Decides whether a burst is a mass delete, and whether that is usual for its bucket. */

import { dayMs } from '../../../model/alerts/code-policy.ts'
import { sizeOf } from './bursts.ts'
import type { Actor, Burst, MassDelete, MassDeleteRecord } from './schema.ts'

/** Ordinary work changes most of a tiny bucket. */
const sizeMin = 50
/** Covers a weekly job. */
export const habitMs: number = 8 * dayMs
/** A burst that begins this soon after a finding belongs to it. */
const joinMs = 60_000
const habitsMax = 16
const burstsMax = 4

export const noMassDeletes: MassDeleteRecord = { savedMs: 0, bursts: [], habits: [], finding: undefined }

/** The temporary keys of a user are one actor, because each run of a job has another. */
export function actorIdOf({ kind, accessKeyId, user }: Actor): string {
  if (accessKeyId === '') return kind
  return accessKeyId.startsWith('HT') ? `user ${user}` : `key ${accessKeyId}`
}

/**
 * The burst has hit most of its bucket if that has at most this many current objects now. The count at its start cannot
 * always tell, because it includes older versions, and other actors may have deleted the rest.
 */
export function remainingMax(burst: Burst): number {
  const size = sizeOf(burst)
  if (size < sizeMin) return -1
  return 2 * size > burst.objects ? Number.POSITIVE_INFINITY : 2 * size - burst.deleted
}

export function withBurst(record: MassDeleteRecord, burst: Burst): MassDeleteRecord {
  const others = record.bursts.filter(({ actor }) => actorIdOf(actor) !== actorIdOf(burst.actor))
  return { ...record, bursts: [burst, ...others].slice(0, burstsMax) }
}

function joined(finding: MassDelete, burst: Burst): MassDelete {
  const hasOthers = finding.hasOthers || actorIdOf(burst.actor) !== actorIdOf(finding.burst.actor)
  const startMs = Math.min(finding.startMs, burst.startMs)
  const isLarger = sizeOf(burst) > sizeOf(finding.burst)
  if (!isLarger && hasOthers === finding.hasOthers && startMs === finding.startMs) return finding
  return { ...finding, burst: isLarger ? burst : finding.burst, startMs, hasOthers }
}

/** For a burst that has hit most of its bucket. Returns the same record if there is nothing to store. */
export function afterMassDelete(record: MassDeleteRecord, burst: Burst, nowMs: number): MassDeleteRecord {
  const habit = { actorId: actorIdOf(burst.actor), deletes: burst.deleted > burst.overwritten, lastMs: nowMs }
  const known = record.habits.find(({ actorId, deletes }) => actorId === habit.actorId && deletes === habit.deletes)
  const ageMs = known === undefined ? Number.POSITIVE_INFINITY : Math.abs(nowMs - known.lastMs)
  let { finding } = record
  const isOpen = finding?.isReverted === false && finding.burst.bucketNumber === burst.bucketNumber
  if (finding && isOpen && finding.foundMs <= nowMs && burst.startMs <= finding.foundMs + joinMs) {
    finding = joined(finding, burst)
  } else if (ageMs > habitMs) {
    finding = { burst, startMs: burst.startMs, foundMs: nowMs, hasOthers: false, isReverted: false }
  }
  if (finding === record.finding && ageMs < dayMs / 24) return record
  return { ...record, finding, habits: [habit, ...record.habits.filter((one) => one !== known)].slice(0, habitsMax) }
}

/** True while the finding has a notice. */
export function isOpenAt({ isReverted, foundMs }: MassDelete, nowMs: number, openMs: number = dayMs): boolean {
  return !isReverted && Math.abs(nowMs - foundMs) < openMs
}

export interface Restores {
  readonly restored: number
  /** The count at the previous call. */
  readonly before?: number
  /** Undo has given up some of the objects. */
  readonly hasLoss?: boolean
}

/** A revert of most of the objects shows that this was a mistake, and no habit. Only a revert of all ends the finding. */
export function afterRestores(
  record: MassDeleteRecord,
  { restored, before = 0, hasLoss = false }: Restores,
): MassDeleteRecord {
  const { finding } = record
  if (finding === undefined || finding.isReverted) return record
  const size = sizeOf(finding.burst)
  const isReverted = restored >= size && !hasLoss
  if (!isReverted && !(2 * before <= size && size < 2 * restored)) return record
  const actorId = actorIdOf(finding.burst.actor)
  const deletes = finding.burst.deleted > finding.burst.overwritten
  const habits = record.habits.filter((one) =>
    finding.hasOthers ? one.lastMs < finding.foundMs : one.actorId !== actorId || one.deletes !== deletes,
  )
  return { ...record, bursts: [], habits, finding: { ...finding, isReverted } }
}
