/**
 * Groups changes into bursts (docs/design/undo.md#bursts). The changes come in order of their keys, so only the folders
 * of the present key are open.
 *
 * Invariant: each change is counted in exactly one burst, and `isInBurst` selects exactly the changes of a burst.
 */

import { utf8 } from '../../base/bytes.ts'
import { crc32c } from '../../base/crc32c.ts'
import type { KeyChange } from './changes.ts'
import type { Burst, ChangeRange } from './restore-types.ts'
import { findSteadyRuns, steadySlotsMin } from './steady.ts'
import { addSlot, byTime, commonFolder, folderOf, levelOf, lifetimeOf, type Slot, type Timeline } from './timeline.ts'

/** Changes that are this close always belong together, unless the later ones take away what the earlier ones wrote. */
const closeMs = 1000
/** The longest pause between like changes in one folder. An election takes less. */
export const pauseMs = 10_000
/** A burst may also pause for as long as it has lasted, up to this. */
const pauseMsMax = 60_000
const depthMax = 16
export const rangesMax = 1024
export const burstsMax = 1000

interface Folder {
  readonly prefix: string
  /** The keys directly in it. */
  readonly own: Timeline
  readonly below: Timeline
}

function idOf(...parts: readonly (string | number | boolean)[]): string {
  return (crc32c(utf8(parts.join(' '))) >>> 0).toString(16).padStart(8, '0')
}

function burstOf(kind: Burst['kind'], id: string, slots: readonly Slot[]): Burst {
  const sum = (of: (slot: Slot) => number): number => slots.reduce((total, slot) => total + of(slot), 0)
  const [{ firstMs, path }] = slots as [Slot]
  const deletes = sum((slot) => (slot.kind === 'delete' ? slot.count : 0))
  const count = sum((slot) => slot.count)
  return {
    id,
    kind,
    firstMs,
    lastMs: slots.reduce((lastMs, slot) => Math.max(lastMs, slot.lastMs), 0),
    deletes,
    overwrites: count - deletes,
    undone: sum((slot) => slot.undone),
    bytes: sum((slot) => slot.bytes),
    folder: slots.reduce((folder, slot) => commonFolder(folder, slot.path), folderOf(path)),
    ...(count === 1 && { key: path }),
    except: [],
  }
}

function continues(firstMs: number, last: Slot, slot: Slot): boolean {
  const gapMs = slot.firstMs - last.lastMs
  // A burst is selected by its times, so two bursts cannot overlap.
  if (gapMs <= 0) return true
  const isAlike = slot.kind === last.kind
  if (slot.writtenMs >= firstMs) return isAlike && gapMs <= closeMs
  if (isAlike && gapMs <= pauseMs && folderOf(slot.path) === folderOf(last.path)) return true
  return gapMs <= closeMs + Math.min(last.lastMs - firstMs, pauseMsMax)
}

function joined(slots: readonly Slot[]): Slot[][] {
  const groups: Slot[][] = []
  let last: Slot | undefined
  for (const slot of slots) {
    const group = groups.at(-1)
    if (group?.[0] !== undefined && last !== undefined && continues(group[0].firstMs, last, slot)) group.push(slot)
    else groups.push([slot])
    if (slot.lastMs >= (last?.lastMs ?? 0)) last = slot
  }
  return groups
}

function isInRange(change: KeyChange, range: ChangeRange): boolean {
  const [{ kind, timeMs }, { key }] = [change, change.version]
  if (kind !== range.kind || lifetimeOf(change) !== range.lifetime) return false
  if (timeMs < range.firstMs || timeMs > range.lastMs) return false
  return range.isRecursive ? key.startsWith(range.folder) : folderOf(key) === range.folder
}

function overlaps(range: ChangeRange, { firstMs, lastMs, folder }: Burst): boolean {
  const isNear = range.folder.startsWith(folder) || (range.isRecursive && folder.startsWith(range.folder))
  return isNear && range.firstMs <= lastMs && firstMs <= range.lastMs
}

export function isInBurst(change: KeyChange, burst: Burst): boolean {
  if (burst.versionId !== undefined) return change.version.versionId === burst.versionId
  if (change.timeMs < burst.firstMs || change.timeMs > burst.lastMs) return false
  if ((change.kind === 'restore') !== (burst.kind === 'restore')) return false
  return change.version.key.startsWith(burst.folder) && !burst.except.some((range) => isInRange(change, range))
}

export function sizeOf({ deletes, overwrites }: Burst): number {
  return deletes + overwrites
}

/** The `latest` first ones, and the largest of the others. The order stays. */
export function latestAndLargest<T>(sorted: readonly T[], latest: number, most: number, size: (one: T) => number): T[] {
  const others = sorted.slice(latest).sort((a, b) => size(b) - size(a))
  const largest = new Set(others.slice(0, most - latest))
  return sorted.filter((one, at) => at < latest || largest.has(one))
}

function slotOf(change: KeyChange, isUndone: boolean, nowMs: number): Slot {
  const { kind, timeMs, version } = change
  const { size: bytes, modifiedMs: writtenMs, key: path } = version
  const [level, lifetime, undone] = [levelOf(nowMs - timeMs), lifetimeOf(change), Number(isUndone)]
  return { kind, level, lifetime, firstMs: timeMs, lastMs: timeMs, count: 1, undone, bytes, writtenMs, path }
}

export interface BurstFinder {
  /** `nowMs` must not change between calls. */
  add(change: KeyChange, isUndone: boolean, nowMs: number): void
  finish(): { readonly bursts: Burst[]; readonly omitted: number }
}

/** For one key, where each change is a burst. */
export function keyBurstFinder(bucketNumber: number): BurstFinder {
  const bursts: Burst[] = []
  let omitted = 0
  return {
    add: (change, isUndone, nowMs) => {
      if (bursts.length === burstsMax) return void omitted++
      const { versionId, version } = change.version
      const kind = change.kind === 'restore' ? 'restore' : 'change'
      const id = idOf(bucketNumber, change.timeMs, version)
      bursts.push({ ...burstOf(kind, id, [slotOf(change, isUndone, nowMs)]), versionId })
    },
    finish: () => ({ bursts: bursts.sort((a, b) => b.firstMs - a.firstMs), omitted }),
  }
}

export class FolderBurstFinder implements BurstFinder {
  readonly #bucketNumber: number
  readonly #root: Folder = { prefix: '', own: new Map(), below: new Map() }
  /** The folders of the last key, outermost first. */
  readonly #open: Folder[] = []
  readonly #steady: Burst[] = []
  readonly #ranges: ChangeRange[] = []

  constructor(bucketNumber: number) {
    this.#bucketNumber = bucketNumber
  }

  get #top(): Folder {
    return this.#open.at(-1) ?? this.#root
  }

  add(change: KeyChange, isUndone: boolean, nowMs: number): void {
    const { key } = change.version
    while (!key.startsWith(this.#top.prefix)) this.#leave()
    let end = key.indexOf('/', this.#top.prefix.length)
    for (; end >= 0 && this.#open.length < depthMax; end = key.indexOf('/', end + 1))
      this.#open.push({ prefix: key.slice(0, end + 1), own: new Map(), below: new Map() })
    addSlot(end < 0 ? this.#top.own : this.#top.below, slotOf(change, isUndone, nowMs))
  }

  #leave(): void {
    const folder = this.#open.pop() as Folder
    for (const slot of this.#close(folder)) addSlot(this.#top.below, slot)
  }

  /** Returns the changes in and below the folder that are not steady. */
  #close({ prefix, own, below }: Folder): Iterable<Slot> {
    for (const slot of this.#withoutSteady(own, prefix, false)) addSlot(below, slot)
    return this.#withoutSteady(below, prefix, true)
  }

  #withoutSteady(timeline: Timeline, folder: string, isRecursive: boolean): Iterable<Slot> {
    if (timeline.size < steadySlotsMin) return timeline.values()
    const rest = new Set(timeline.values())
    // Many busy folders must leave room for the folder above them, which then stands for the others.
    const room = rangesMax / (1 + Math.min(this.#open.length, 3) + Number(!isRecursive || folder !== ''))
    for (const { parts } of findSteadyRuns(timeline)) {
      if (this.#ranges.length + parts.length > room) continue
      const slots = byTime(parts.flat())
      const [{ kind, firstMs }] = slots as [Slot]
      for (const part of parts)
        this.#ranges.push({
          kind,
          lifetime: part[0]?.lifetime ?? 0,
          folder,
          isRecursive,
          firstMs: part[0]?.firstMs ?? 0,
          lastMs: part.at(-1)?.lastMs ?? 0,
        })
      this.#steady.push(burstOf('steady', idOf(this.#bucketNumber, firstMs, kind, folder, isRecursive), slots))
      for (const slot of slots) rest.delete(slot)
    }
    return rest
  }

  finish(): ReturnType<BurstFinder['finish']> {
    while (this.#open.length > 0) this.#leave()
    const slots = byTime(this.#close(this.#root))
    const found = (['change', 'restore'] as const).flatMap((kind) =>
      joined(slots.filter((slot) => (slot.kind === 'restore') === (kind === 'restore'))).map((group) =>
        burstOf(kind, idOf(this.#bucketNumber, group[0]?.firstMs ?? 0, kind), group),
      ),
    )
    const all = [...found, ...this.#steady].sort((a, b) => b.firstMs - a.firstMs)
    const bursts = latestAndLargest(all, burstsMax / 2, burstsMax, sizeOf).map((burst) => {
      const except = this.#ranges.filter((range) => overlaps(range, burst))
      return burst.kind === 'change' ? { ...burst, except } : burst
    })
    return { bursts, omitted: all.length - bursts.length }
  }
}
