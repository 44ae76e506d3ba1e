/** Counts changes by time in bounded memory. A slot is a second for the last hour, and doubles with its age. */

import type { KeyChange } from './changes.ts'
import type { ChangeRange } from './restore-types.ts'

const hourMs = 3_600_000

/** The changes of one kind and lifetime in one slot. */
export interface Slot {
  readonly kind: ChangeRange['kind']
  /** As in `ChangeRange`. */
  readonly lifetime: number
  /** The slot spans 2 ** level seconds. */
  readonly level: number
  firstMs: number
  lastMs: number
  count: number
  undone: number
  bytes: number
  /** The date of the newest version that they took away. */
  writtenMs: number
  /** The key of a single change, or the folder that several share. */
  path: string
}

export type Timeline = Map<number, Slot>

const kinds = { delete: 0, overwrite: 1, restore: 2 } as const
const levelsMax = 64
/** The class of versions that had existed for 17 minutes or more. */
export const longLifetime = 6

/** Class 0 is under a second, and each further one ends at four times as much. */
export function lifetimeOf({ timeMs, version: { modifiedMs } }: KeyChange): number {
  if (timeMs < modifiedMs) return longLifetime
  let lifetime = 0
  while (lifetime < longLifetime && timeMs - modifiedMs >= 1000 * 4 ** lifetime) lifetime++
  return lifetime
}

export function levelOf(ageMs: number): number {
  return ageMs <= hourMs ? 0 : Math.ceil(Math.log2(ageMs / hourMs))
}

export function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/') + 1)
}

export function commonFolder(a: string, b: string): string {
  let folder = folderOf(a)
  while (!b.startsWith(folder)) folder = folderOf(folder.slice(0, -1))
  return folder
}

/** The timeline may keep and change `slot`. */
export function addSlot(timeline: Timeline, slot: Slot): void {
  const time = Math.floor(slot.firstMs / (1000 * 2 ** slot.level)) * levelsMax + slot.level
  const at = (time * 3 + kinds[slot.kind]) * (longLifetime + 1) + slot.lifetime
  const known = timeline.get(at)
  if (known === undefined) return void timeline.set(at, slot)
  known.firstMs = Math.min(known.firstMs, slot.firstMs)
  known.lastMs = Math.max(known.lastMs, slot.lastMs)
  known.count += slot.count
  known.undone += slot.undone
  known.bytes += slot.bytes
  known.writtenMs = Math.max(known.writtenMs, slot.writtenMs)
  known.path = commonFolder(known.path, slot.path)
}

export function byTime(slots: Iterable<Slot>): Slot[] {
  return [...slots].sort((a, b) => a.firstMs - b.firstMs)
}
