/**
 * Chooses the next extent to compact. The space accounting reports every change here, so no choice needs a scan.
 *
 * Sealed extents (no longer appended to) are grouped into classes by their non-dead fraction, oldest first in each. The
 * choice is by cost and benefit, as in log-structured file systems: space gained times age, over bytes read and
 * written. Age is how far the log has advanced since; an extent with recent deletes is likely to lose more data anyway.
 *
 * Invariants:
 * - An extent is in at most one class, by its latest figures.
 * - An extent with quarantined bytes cannot be emptied, so it is in a class only while holes may be punched in it.
 * - Space that no record could fit into is not waste, or extents of a few large chunks would be compacted forever. Nor
 *   are punched holes, or needed tombstones (tombstones.ts), which would take the same space anywhere.
 */

import { IndexedHeap } from '../../base/heap.ts'
import { firstGroupOffset, sectorBytes } from './position.ts'

const classes = 20
/** A smaller gain is not worth a move: group padding may cost as much. */
const gainBytesMin = 4 * sectorBytes
/** Even a full disk moves no extent for a smaller part of it, so that the padding of moves cannot cause further moves. */
export const gainPartMin = 0.02
/** Live ratio up to which extents are compacted when space is low or the disk is idle. */
const liveRatioEager = 0.95
/** Cost of a tombstone byte, including the padding of its group. */
const tombstoneWeight = 1.25
/** Dead bytes per live byte that an idle disk tolerates. More would use up much of what erasure coding saves. */
const idleDeadRatio = 0.02
/** Up to this live ratio, a move writes at most four bytes for each that it frees. */
const liveRatioCheap = 0.8
/** Fuller extents are worth moving above this ratio of dead bytes, or on a disk that is rewritten within minutes. */
const costlyDeadRatio = 0.08
const smallDiskBytes = 16 * 2 ** 30
/** Below this free fraction, compaction gets more eager. At the reserve it does anything that frees space. */
const lowSpaceFraction = 0.2

interface Extent {
  readonly sequence: number
  /** File size. */
  readonly size: number
  /** Bytes that were usable for records. */
  readonly room: number
  live: number
  pinned: number
  /** Bytes of tombstones that are still needed. */
  notes: number
  /** Dead bytes released by hole punching. */
  punched: number
  /** No more holes can be punched until the figures change. */
  solid: boolean
  /** Index of its class, -1 when it is in none. */
  level: number
  /** What it adds to the totals of the same names. */
  rankedBytes: number
  emptyBytes: number
}

export interface DiskSpace {
  /** Bytes that compaction may write. */
  readonly writable: number
  /** Free bytes, size and reserve of the disk. */
  readonly free: number
  readonly total: number
  readonly reserve: number
}

/** Space pressure: 0 with a fifth of the disk free, 1 at the reserve. */
export function pressureOf(room: DiskSpace): number {
  const from = Math.max(room.total * lowSpaceFraction, room.reserve * 1.5)
  const span = Math.max(1, from - room.reserve)
  return Math.min(1, Math.max(0, (from - room.free) / span))
}

/** Live ratio below which an extent of a busy disk is compacted now. */
export function liveRatioWanted(base: number, pressure: number): number {
  return base + Math.max(0, liveRatioEager - base) * pressure
}

export class ExtentRanking {
  readonly #extents = new Map<number, Extent>()
  readonly #levels = Array.from({ length: classes + 1 }, () => new IndexedHeap<number, number>((a, b) => a - b))
  /** A payload up to this size may not have fit at the end of an extent. */
  readonly #payloadMax: number
  #live = 0
  /** Dead bytes of all extents, excluding punched holes. */
  #dead = 0
  /** The dead bytes of extents that are in a class, and of empty ones. */
  #rankedBytes = 0
  #emptyBytes = 0

  constructor(payloadMax: number) {
    this.#payloadMax = payloadMax
  }

  /** Reclaimable bytes of sealed extents. */
  get deadBytes(): number {
    return Math.max(0, this.#dead)
  }

  /** Dead bytes of the extents that `pick` considers. */
  get rankedBytes(): number {
    return this.#rankedBytes
  }

  /** Dead bytes of the extents that only wait for a checkpoint. */
  get emptyBytes(): number {
    return this.#emptyBytes
  }

  /** Live fraction of the extent; 0 if the extent is unknown. */
  liveRatio(sequence: number): number {
    const extent = this.#extents.get(sequence)
    return extent === undefined ? 0 : extent.live / extent.room
  }

  /** True if the extent's live bytes are worth moving and fit into `writable` bytes. */
  fits(sequence: number, writable: number): boolean {
    const extent = this.#extents.get(sequence)
    return extent !== undefined && fits(extent, writable)
  }

  /** Bytes that are kept because a part of their extent is quarantined. */
  get pinnedBytes(): number {
    let bytes = 0
    for (const extent of this.#extents.values()) if (extent.pinned > 0) bytes += extent.size - extent.punched
    return bytes
  }

  /** True if there are more dead bytes than an idle disk tolerates. */
  get hasExcessWaste(): boolean {
    return this.deadBytes > this.#live * idleDeadRatio
  }

  /** Live ratio below which an extent of an idle disk is compacted. `isRead`: clients or repair still read the disk. */
  idleLiveRatio(isRead: boolean, hasTinyChunks = false): number {
    if (!this.hasExcessWaste) return 0
    const isWorthIt = this.#live <= smallDiskBytes || (!isRead && this.deadBytes > this.#live * costlyDeadRatio)
    return isWorthIt && !hasTinyChunks ? liveRatioEager : liveRatioCheap
  }

  /**
   * Adds an extent that the log has left. `end` is the end of its last group; if unknown, room for one payload is
   * assumed unwritten, unless the live bytes show otherwise. `holes` is the bytes already punched.
   */
  seal(sequence: number, size: number, end: number | undefined, live: number, pinned: number, holes = 0): void {
    this.drop(sequence)
    const last = size - sectorBytes
    const written = end ?? (last > 2 * this.#payloadMax ? last - this.#payloadMax : last)
    // If more than one payload would still have fit, the extent was sealed early and the rest is waste.
    const room = (last - written > this.#payloadMax ? last : written) - firstGroupOffset
    const figures = { live, pinned, notes: 0, punched: holes, solid: false, level: -1, rankedBytes: 0, emptyBytes: 0 }
    const extent = { sequence, size, room: Math.max(1, room, live + holes), ...figures }
    this.#extents.set(sequence, extent)
    this.#live += live
    this.#dead += deadOf(extent)
    this.#place(extent)
  }

  /** Ignores an extent that is not sealed. */
  update(sequence: number, live: number, pinned: number): void {
    const extent = this.#extents.get(sequence)
    if (extent === undefined) return
    this.#live += live - extent.live
    this.#dead -= deadOf(extent)
    extent.live = live
    extent.pinned = pinned
    extent.solid = false
    this.#dead += deadOf(extent)
    this.#place(extent)
  }

  punch(sequence: number, bytes: number): void {
    const extent = this.#extents.get(sequence)
    if (extent !== undefined) this.#change(extent, { punched: extent.punched + bytes })
  }

  setTombstoneBytes(sequence: number, notes: number): void {
    const extent = this.#extents.get(sequence)
    if (extent !== undefined && extent.notes !== notes) this.#change(extent, { notes })
  }

  #change(extent: Extent, figures: Partial<Pick<Extent, 'punched' | 'notes'>>): void {
    this.#dead -= deadOf(extent)
    Object.assign(extent, figures)
    this.#dead += deadOf(extent)
    this.#place(extent)
  }

  /** True if needed tombstones take more than half of the extent. */
  isMostlyTombstones(sequence: number): boolean {
    const extent = this.#extents.get(sequence)
    return extent !== undefined && extent.notes * tombstoneWeight > extent.room / 2
  }

  /** Marks the extent as having nothing left to punch until its figures change. */
  markFullyPunched(sequence: number): void {
    const extent = this.#extents.get(sequence)
    if (extent === undefined) return
    extent.solid = true
    this.#place(extent)
  }

  drop(sequence: number): void {
    const extent = this.#extents.get(sequence)
    if (extent === undefined) return
    if (extent.level >= 0) this.#levels[extent.level]?.delete(sequence)
    this.#extents.delete(sequence)
    this.#count(extent, 0, 0)
    this.#live -= extent.live
    this.#dead -= deadOf(extent)
  }

  /** Skips the extent until its figures change. */
  setAside(sequence: number): void {
    const extent = this.#extents.get(sequence)
    if (extent === undefined || extent.level < 0) return
    this.#levels[extent.level]?.delete(sequence)
    extent.level = -1
    this.#count(extent, 0, 0)
  }

  #count(extent: Extent, rankedBytes: number, emptyBytes: number): void {
    this.#rankedBytes += rankedBytes - extent.rankedBytes
    this.#emptyBytes += emptyBytes - extent.emptyBytes
    extent.rankedBytes = rankedBytes
    extent.emptyBytes = emptyBytes
  }

  #place(extent: Extent): void {
    const { live, room, pinned, solid, sequence } = extent
    const dead = deadOf(extent)
    // An empty extent needs no moves: a checkpoint retires it.
    const candidate = live > 0 && (isMovable(extent) || !solid) && dead >= gainBytesMin
    const isEmpty = live === 0 && pinned === 0 && !this.isMostlyTombstones(sequence)
    this.#count(extent, candidate ? dead : 0, isEmpty ? dead : 0)
    const level = candidate ? Math.min(classes - 1, Math.floor((1 - dead / room) * classes)) : -1
    if (level === extent.level) return
    if (extent.level >= 0) this.#levels[extent.level]?.delete(sequence)
    if (level >= 0) this.#levels[level]?.set(sequence, sequence)
    extent.level = level
  }

  /**
   * Picks an extent from the classes below `ratio` whose live bytes fit into `writable` or, if `punches`, in which
   * holes can be punched. `head` is the active extent; without it, age is ignored and the cheapest gain wins.
   */
  pick(ratio: number, writable: number, head: number | undefined, punches = false): number | undefined {
    // An extent that cannot be moved is tried once even without `punches`, or it would block its class.
    const usable = (extent: Extent): boolean =>
      fits(extent, writable) || !isMovable(extent) || (punches && !extent.solid)
    let best: Extent | undefined
    let bestScore = 0
    let tooLarge = false
    for (const heap of this.#levels.slice(0, Math.ceil(ratio * classes - 1e-9))) {
      const extent = this.#extents.get(heap.peek()?.key ?? -1)
      if (extent === undefined) continue
      if (!usable(extent)) {
        tooLarge = true
        continue
      }
      const gain = deadOf(extent) / extent.room
      const score = (gain * (head === undefined ? 1 : head - extent.sequence)) / (1 + extent.live / extent.room)
      if (best === undefined || score > bestScore) [best, bestScore] = [extent, score]
    }
    return best === undefined && tooLarge ? this.#pickSmallest(ratio, usable) : best?.sequence
  }

  /** On a nearly full disk the first extent of each class may not fit, so this scans all extents. */
  #pickSmallest(ratio: number, usable: (extent: Extent) => boolean): number | undefined {
    let best: Extent | undefined
    for (const extent of this.#extents.values()) {
      if (extent.level < 0 || extent.level >= ratio * classes || !usable(extent)) continue
      if (best === undefined || extent.live < best.live) best = extent
    }
    return best?.sequence
  }
}

function deadOf({ room, live, punched, notes }: Extent): number {
  return Math.max(0, room - live - punched - notes * tombstoneWeight)
}

/** Space that `live` bytes need when moved, including group headers and padding. */
export function movedBytes(live: number): number {
  return live + live / 64 + 4 * sectorBytes
}

function isMovable(extent: Extent): boolean {
  return extent.pinned === 0 && deadOf(extent) >= extent.room * gainPartMin
}

function fits(extent: Extent, writable: number): boolean {
  return isMovable(extent) && movedBytes(extent.live) <= writable
}
