/**
 * Decides a chunk's repair priority, its repair delay, and which surplus replica to trim (docs/design/repair.md).
 *
 * The delay lets a restarting node return. It does not apply to corrupt or missing replicas, which never come back.
 */

import {
  bestSpread,
  type DiskLocation,
  type FailureDomains,
  lowest,
  onNodeOf,
  overlapOf,
  spanOf,
} from '../placement/spread.ts'
import type { DiskNumber } from '../../model/ids.ts'
import { majority } from '../../model/limits.ts'
import { type RepairClass, repairClasses } from '../../model/states.ts'

/** A valid, available replica. */
export interface CountedCopy extends DiskLocation {
  /** False on a suspected or draining node: the replica is valid, but may be gone soon. */
  readonly healthy: boolean
  /** On a draining node, or being moved by the balancer. Valid until replaced. */
  readonly leaving: boolean
}

/** `none`: fully replicated. `lost`: no replica is available until a disk returns. */
export type RepairNeed = RepairClass | 'lost' | 'none'

/**
 * `live`: the disks that are in service. `wanted` is 0 for an unreferenced chunk. `spared`: a replica pending deletion
 * exists, and serves as the last one. A leaving replica is replaced before it is trimmed, so it is only `misplaced`.
 */
export function classify(
  wanted: number,
  counted: readonly CountedCopy[],
  live: FailureDomains,
  spared = false,
): RepairNeed {
  if (wanted === 0) return 'none'
  if (counted.length === 0) return spared ? 'last-copy' : 'lost'
  const dependsOn = (level: 'zone' | 'machine'): boolean =>
    wanted > 1 && live.count[level] > 1 && spanOf(counted, level) === 1
  if (counted.length < wanted) {
    if (counted.length === 1 || !counted.some((copy) => copy.healthy)) return 'last-copy'
    if (counted.length < majority(wanted) || dependsOn('zone') || dependsOn('machine')) return 'at-risk'
    return 'degraded'
  }
  // One failure loses such a chunk, so it goes before those that merely lack a replica.
  if (dependsOn('machine')) return 'at-risk'
  const staying = counted.filter((copy) => !copy.leaving)
  if (staying.length < wanted || live.canImprove(bestSpread(staying, wanted))) return 'misplaced'
  return counted.length > wanted ? 'surplus' : 'none'
}

export interface RepairWaits {
  readonly waitDegradedMs: number
  readonly waitAtRiskMs: number
}

/**
 * The delay between the loss of a replica and its repair. `returnable`: replicas on disks that may come back. A fully
 * replicated chunk waits only for those, and not at all if it is `exposed` to the failure of one zone or machine.
 */
export function waitMs(
  need: RepairClass,
  wanted: number,
  counted: readonly CountedCopy[],
  returnable: number,
  waits: RepairWaits,
  exposed = false,
): number {
  if (need === 'misplaced' || (need === 'at-risk' && counted.length >= wanted))
    return exposed || returnable === 0 || counted.some((copy) => copy.leaving) ? 0 : waits.waitDegradedMs
  if (need === 'last-copy' || need === 'surplus' || counted.length + returnable < wanted) return 0
  return need === 'at-risk' ? waits.waitAtRiskMs : waits.waitDegradedMs
}

/** True when repair waits out planned downtime: a majority is up, and the `expected` replicas complete the chunk. */
export function waitsForReturn(wanted: number, counted: readonly CountedCopy[], expected: number): boolean {
  return expected > 0 && counted.length >= majority(wanted) && counted.length + expected >= wanted
}

/**
 * The replicas of an over-replicated chunk that may be trimmed: leaving ones, or else those that the best spread does
 * not need. Before both come replicas beyond `perNodeMax`, so that one node that claims a chunk on several disks cannot
 * get the replicas of other nodes deleted.
 */
export function dispensable(counted: readonly CountedCopy[], wanted: number, perNodeMax: number): CountedCopy[] {
  const without = (copy: CountedCopy): CountedCopy[] => counted.filter((other) => other !== copy)
  const ranks: ((copy: CountedCopy) => number)[] = [
    (copy) => Number(onNodeOf(counted, copy) <= perNodeMax),
    (copy) => Number(!copy.leaving),
    (copy) => overlapOf(bestSpread(without(copy), wanted)),
    (copy) => overlapOf(without(copy)),
  ]
  return ranks.reduce((left, rank) => lowest(left, rank), [...counted])
}

/** Picks the replica to trim among equally dispensable ones: by fullest disk, then by highest disk number. */
export function surplusCopy(
  candidates: readonly CountedCopy[],
  fullness: (disk: DiskNumber) => number,
): DiskNumber | undefined {
  return candidates.map(({ disk }) => disk).sort((a, b) => fullness(b) - fullness(a) || b - a)[0]
}

export function moreUrgent(a: RepairClass | undefined, b: RepairClass | undefined): RepairClass | undefined {
  return repairClasses.find((name) => name === a || name === b)
}
