/** Decides whether space is low or runs out soon (docs/RULES.md, space warning rules). */

import { untilFull } from './forecast.ts'

const lowShare = 0.1
const warningDays = 30
const criticalDays = 3
/** A warning ends only this far beyond its threshold, so that it does not come and go. */
const clearFactor = 1.2

/** Space that holds at most one replica of a chunk: the disks of a machine, or one filesystem. */
export interface Pool {
  readonly key: string
  /** For messages. */
  readonly name: string
  readonly capacityBytes: number
  /** Including deleted data that yields when space is needed. */
  readonly freeBytes: number
  /** What Holdfast keeps there. */
  readonly storedBytes: number
}

export interface Outlook {
  /** Undefined if the space does not shrink, or the history is too short. */
  readonly daysLeft: number | undefined
  /** The pools to warn about, the fullest first. */
  readonly short: readonly Pool[]
  readonly isCritical: boolean
}

export interface OutlookRules {
  /** How many pools a write needs. */
  readonly needed: number
  readonly floorBytes: number
  readonly wasShort: boolean
  growthOf(pool: Pool): number | undefined
}

/** A large filesystem that other programs have mostly filled may still be ample for Holdfast. */
function lowBytesOf({ capacityBytes, freeBytes, storedBytes }: Pool, floorBytes: number): number {
  return Math.max(lowShare * (freeBytes + storedBytes), Math.min(floorBytes, lowShare * capacityBytes))
}

export function outlookOf(pools: readonly Pool[], rules: OutlookRules): Outlook {
  const factor = rules.wasShort ? clearFactor : 1
  const filling = pools.map((pool) => ({ ...pool, bytesPerDay: rules.growthOf(pool) ?? 0 }))
  const end = untilFull(filling, rules.needed)
  const days = end?.days ?? Number.POSITIVE_INFINITY
  const low = pools.filter((pool) => pool.freeBytes < factor * lowBytesOf(pool, rules.floorBytes))
  const last = end?.full.at(-1)
  // The first import into a cluster can take days, and its rate says little while most of the space is free.
  const isSoon = last !== undefined && days < factor * warningDays && last.freeBytes < (factor * last.capacityBytes) / 2
  const short = new Map(
    [...(pools.length - low.length < rules.needed ? low : []), ...((isSoon && end?.full) || [])].map((pool) => [
      pool.key,
      pool,
    ]),
  )
  return {
    daysLeft: end?.days,
    short: [...short.values()].sort((a, b) => a.freeBytes - b.freeBytes),
    isCritical: days < criticalDays,
  }
}
