/** The limits and ids of undo (docs/operating/undo.md). */

import { StoreError } from '../errors.ts'

export const undoVersion = 6
/** From this cluster version, an erase makes the disks remove the data from their files. */
export const wipeVersion = 7

const hourMs = 3_600_000
export const undoPeriods = { minMs: hourMs, defaultMs: 7 * 24 * hourMs, maxMs: 90 * 24 * hourMs } as const

/** Why undo reaches no further back. `start`: it was turned on then, or the cluster was restored to that time. */
export const undoLimits = ['start', 'period', 'space', 'metadata', 'erase'] as const
export type UndoLimit = (typeof undoLimits)[number]

/** The end of the period moves on while the user reads and pastes it. */
const periodMarginMs = 600_000

/** A time for `--at`. It is rounded up, because a plan for an earlier time may be incomplete. */
export function usableReachMs({
  horizonMs,
  limitedBy,
}: {
  readonly horizonMs: number
  readonly limitedBy: string
}): number {
  return Math.ceil((horizonMs + (limitedBy === 'period' ? periodMarginMs : 0)) / 1000) * 1000
}

/** 0 turns undo off. */
export function checkUndoPeriod(periodMs: number): void {
  if (periodMs === 0) return
  if (Number.isInteger(periodMs) && periodMs >= undoPeriods.minMs && periodMs <= undoPeriods.maxMs) return
  throw new StoreError('INVALID_ARGUMENT', 'the period of undo is out of range: use 1h to 90d, or turn it off')
}

/** A removed version, within its key. */
export interface KeptId {
  /** The bucket's number, because the bucket may be removed too. */
  readonly bucket: number
  readonly sequence: number
}

/** No version id has an exclamation mark, so every call that does not know undo refuses this one. */
export function formatKeptId({ bucket, sequence }: KeptId): string {
  return `kept!${bucket}-${sequence}`
}

/** Undefined for any other text. */
export function parseKeptId(versionId: string): KeptId | undefined {
  const match = /^kept!(\d{1,10})-(\d{1,16})$/.exec(versionId)
  if (match === null) return undefined
  const id = { bucket: Number(match[1]), sequence: Number(match[2]) }
  return id.bucket < 2 ** 32 && Number.isSafeInteger(id.sequence) ? id : undefined
}

export function isKeptId(versionId: string): boolean {
  return parseKeptId(versionId) !== undefined
}

/** The objects of a past time that undo has given up, or has never kept. */
export interface UndoLoss {
  /** The count is exact if both bounds are equal. */
  readonly atLeast: number
  /** Null if undo has no record of that time. */
  readonly atMost: number | null
  /** None of them was written before this time. */
  readonly firstWrittenMs: number
  /** All of them were current from this time until before `firstReplacedMs`. */
  readonly lastWrittenMs: number
  readonly firstReplacedMs: number
}

export function uncountedLoss(atMs: number, firstWrittenMs = 0): UndoLoss {
  return { atLeast: 0, atMost: null, firstWrittenMs, lastWrittenMs: atMs, firstReplacedMs: atMs + 1 }
}

/** For different objects of the same time. */
export function sumOfLosses(a: UndoLoss | undefined, b: UndoLoss | undefined): UndoLoss | undefined {
  if (a === undefined || b === undefined) return a ?? b
  return {
    atLeast: a.atLeast + b.atLeast,
    atMost: a.atMost === null || b.atMost === null ? null : a.atMost + b.atMost,
    firstWrittenMs: Math.min(a.firstWrittenMs, b.firstWrittenMs),
    lastWrittenMs: Math.max(a.lastWrittenMs, b.lastWrittenMs),
    firstReplacedMs: Math.min(a.firstReplacedMs, b.firstReplacedMs),
  }
}

export function showLoss({ atLeast, atMost }: UndoLoss): string {
  const objects = (count: number): string => `${count} ${count === 1 ? 'object' : 'objects'} of that time`
  if (atMost === null && atLeast === 0)
    return 'undo has no record of that time, so any number of objects may be missing'
  if (atMost === null) return `undo has given up at least ${objects(atLeast)}`
  if (atLeast === 0) return `undo may have given up as many as ${objects(atMost)}`
  return `undo has given up ${atLeast === atMost ? '' : `${atLeast} to `}${objects(atMost)}`
}
