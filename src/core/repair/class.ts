/**
 * Decides a chunk's repair priority, its repair delay, and which surplus replica to trim (docs/design/repair.md).
 *
 * The delay lets a restarting node return. It does not apply to corrupt or missing replicas, which never come back.
 */

import type { DiskNumber, ZoneId } from '../../model/ids.ts'
import { majority } from '../../model/limits.ts'
import type { RepairClass } from '../../model/states.ts'

/** A valid, available replica. */
export interface CountedCopy {
  readonly disk: DiskNumber
  readonly zone: ZoneId
  /** False on a suspected or draining node: the replica is valid, but may be gone soon. */
  readonly healthy: boolean
  /** On a draining node, being moved by the balancer, or the second one on its node. Valid until replaced. */
  readonly leaving: boolean
}

/** `none`: fully replicated. `lost`: no replica is available until a disk returns. */
export type RepairNeed = RepairClass | 'lost' | 'none'

/**
 * `zones`: the number of usable zones. `wanted` is 0 for an unreferenced chunk. `spared`: a replica pending deletion
 * exists, and serves as the last one. A leaving replica is replaced before it is trimmed, so it is only `misplaced`.
 */
export function classify(wanted: number, counted: readonly CountedCopy[], zones: number, spared = false): RepairNeed {
  if (wanted === 0) return 'none'
  if (counted.length === 0) return spared ? 'last-copy' : 'lost'
  if (counted.length < wanted) {
    if (counted.length === 1 || !counted.some((copy) => copy.healthy)) return 'last-copy'
    if (counted.length < majority(wanted) || (zonesOf(counted) === 1 && zones > 1)) return 'at-risk'
    return 'degraded'
  }
  const staying = counted.filter((copy) => !copy.leaving)
  if (staying.length < wanted || zonesOf(staying) < Math.min(wanted, zones)) return 'misplaced'
  return counted.length > wanted ? 'surplus' : 'none'
}

/** Avoids allocating a Set: the list is short, and this runs for every chunk. */
export function zonesOf(copies: readonly CountedCopy[]): number {
  return copies.filter(({ zone }, i) => copies.findIndex((copy) => copy.zone === zone) === i).length
}

export interface RepairWaits {
  readonly waitDegradedMs: number
  readonly waitAtRiskMs: number
}

/**
 * The delay between the loss of a replica and its repair. `returnable`: replicas on disks that may come back. A fully
 * replicated chunk in a single zone does not wait.
 */
export function waitMs(
  need: RepairClass,
  wanted: number,
  counted: readonly CountedCopy[],
  returnable: number,
  waits: RepairWaits,
): number {
  if (need === 'misplaced')
    return counted.some((copy) => copy.leaving) || zonesOf(counted) === 1 ? 0 : waits.waitDegradedMs
  if (need === 'last-copy' || need === 'surplus' || counted.length + returnable < wanted) return 0
  return need === 'at-risk' ? waits.waitAtRiskMs : waits.waitDegradedMs
}

/** True when repair waits out planned downtime: a majority is up, and the `expected` replicas complete the chunk. */
export function waitsForReturn(wanted: number, counted: readonly CountedCopy[], expected: number): boolean {
  return expected > 0 && counted.length >= majority(wanted) && counted.length + expected >= wanted
}

/** Picks the replica to trim: a leaving one, then by most replicas in its zone, fullest disk, highest disk number. */
export function surplusCopy(
  counted: readonly CountedCopy[],
  fullness: (disk: DiskNumber) => number,
): DiskNumber | undefined {
  const inZone = new Map<ZoneId, number>()
  for (const copy of counted) inZone.set(copy.zone, (inZone.get(copy.zone) ?? 0) + 1)
  let best: { copy: CountedCopy; zoneCopies: number; full: number } | undefined
  for (const copy of counted) {
    const zoneCopies = inZone.get(copy.zone) ?? 0
    const candidate = { copy, zoneCopies, full: fullness(copy.disk) }
    if (best === undefined || goesBefore(candidate, best)) best = candidate
  }
  return best?.copy.disk
}

interface Candidate {
  readonly copy: CountedCopy
  readonly zoneCopies: number
  readonly full: number
}

function goesBefore(a: Candidate, b: Candidate): boolean {
  if (a.copy.leaving !== b.copy.leaving) return a.copy.leaving
  if (a.zoneCopies !== b.zoneCopies) return a.zoneCopies > b.zoneCopies
  if (a.full !== b.full) return a.full > b.full
  return a.copy.disk > b.copy.disk
}
