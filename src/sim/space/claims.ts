/**
 * The oracle of who needs a chunk. It knows the users' writes, backups and downloads, the true time, and the true use of
 * the disks. It shares no code and no constant with the collector. Every method throws on a violation.
 */

import type { ChunkId } from '../../model/ids.ts'
import type { Counts } from '../check/counts.ts'
import type { SpaceEvent } from './plan.ts'

const defaultGraceMs = 900_000
/** Even under pressure, a short read has this long. */
const graceFloorMs = 1000
/** Garbage of this age must go before a stronger claim yields. Younger garbage may be within the floor. */
const overdueMs = 10_000
/** The leader may act on a shortage for this long after its end. */
const pressureLagMs = 30_000

/** One version of an object. */
export interface Life {
  readonly name: string
  readonly chunks: readonly ChunkId[]
  /** The Raft index of its write. */
  readonly index: number
  /** `requestedMs` is when the leader proposed the entry, and `appliedMs` when it took effect. */
  ended?: { readonly index: number; readonly requestedMs: number; readonly appliedMs: number }
  /** A download has opened it, so a claim may exist. */
  wasOpened?: boolean
  /** A download makes progress in a cluster without faults. */
  isBeingRead?: boolean
}

export class Claims {
  readonly counts: Counts<SpaceEvent> = {}
  /** The largest clock error that the cluster cannot detect. */
  toleranceMs = 0
  /** When a disk was last short of space. */
  pressureMs: number = Number.NEGATIVE_INFINITY
  areDeletesHeld = false
  /** Since when there are no faults, which can delay the collector and end a download's claim. */
  quietSinceMs: number = Number.POSITIVE_INFINITY
  /** The Raft index of the newest backup. Undefined while a backup without an answer may be newer. */
  backupIndex: number | undefined
  readonly #graceMs: number | undefined
  readonly #nowMs: () => number
  readonly #isOnEveryDisk: (life: Life) => boolean
  readonly #current = new Map<string, Life>()
  readonly #kept = new Map<ChunkId, Life>()
  readonly #reclaimed = new Map<ChunkId, Life>()

  constructor(graceMs: number | undefined, nowMs: () => number, isOnEveryDisk: (life: Life) => boolean) {
    this.#isOnEveryDisk = isOnEveryDisk
    this.#graceMs = graceMs
    this.#nowMs = nowMs
  }

  count(event: SpaceEvent): void {
    this.counts[event] = (this.counts[event] ?? 0) + 1
  }

  /** A delete has no chunks. */
  written(life: Life, requestedMs: number): void {
    const before = this.#current.get(life.name)
    if (before !== undefined) {
      before.ended = { index: life.index, requestedMs, appliedMs: this.#nowMs() }
      this.count(this.areDeletesHeld ? 'objects replaced while deletes were held' : 'objects replaced or deleted')
    }
    this.#current.set(life.name, life)
    for (const id of life.chunks) this.#kept.set(id, life)
  }

  current(name: string): Life | undefined {
    return this.#current.get(name)
  }

  /** True if the chunk belongs to an object, and the cluster has not decided to delete it. */
  isKept(id: ChunkId): boolean {
    return this.#kept.has(id)
  }

  isLive(id: ChunkId): boolean {
    return this.isKept(id) && this.#kept.get(id)?.ended === undefined
  }

  /** One entry has decided to delete these chunks. */
  reclaimed(ids: readonly ChunkId[]): void {
    const lives = [...this.#kept].filter(([id]) => ids.includes(id))
    for (const id of ids) this.#kept.delete(id)
    for (const [id, life] of lives) {
      this.#reclaimed.set(id, life)
      this.count('chunks reclaimed')
      const objection = this.#firmClaim(life) ?? this.#yieldingClaim(life)
      if (objection !== undefined) throw new Error(`chunk ${id} of ${life.name} was reclaimed ${objection}`)
    }
  }

  #ageMaxMs({ ended }: Life): number {
    return this.#nowMs() - (ended?.requestedMs ?? 0) + this.toleranceMs
  }

  #firmClaim(life: Life): string | undefined {
    if (life.ended === undefined) return 'while it was live'
    if (this.areDeletesHeld) return 'while deletes were held'
    const [ageMs, leastMs] = [Math.ceil(this.#ageMaxMs(life)), this.#graceMs ?? graceFloorMs]
    return ageMs < leastMs ? `after ${ageMs} ms of a grace period of at least ${leastMs} ms` : undefined
  }

  #yieldingClaim(life: Life): string | undefined {
    const isInGrace = this.#graceMs === undefined && this.#ageMaxMs(life) < defaultGraceMs
    const isBackedUp = isInBackup(life, this.backupIndex)
    if (isInGrace) this.count('chunks reclaimed within the default grace')
    if (isBackedUp) this.count('chunks reclaimed from the newest backup')
    const claim = life.isBeingRead ? 'a download' : isBackedUp ? 'the newest backup' : isInGrace && 'its grace period'
    if (claim === false) return undefined
    if (this.#nowMs() - this.pressureMs > pressureLagMs) return `from ${claim} without pressure`
    // Garbage that some disk lacks may be of no use against this shortage.
    const weaker = [...this.#kept.values()].find((other) => this.#goesBefore(other, life) && this.#isOnEveryDisk(other))
    return weaker && `from ${claim} before version ${weaker.index} of ${weaker.name}, which has a weaker claim`
  }

  #goesBefore(other: Life, life: Life): boolean {
    if (other.ended === undefined || other.wasOpened === true || this.backupIndex === undefined) return false
    const sinceMs = Math.max(other.ended.appliedMs, this.quietSinceMs) + overdueMs + this.toleranceMs
    if (this.#nowMs() < sinceMs + (this.#graceMs ?? 0)) return false
    if (life.isBeingRead === true) return true
    if (isInBackup(other, this.backupIndex)) return false
    return isInBackup(life, this.backupIndex) || sinceMs < (life.ended?.appliedMs ?? 0)
  }

  /** Call it before asking for the status. Call the result with the index of a backup that the status reports as kept. */
  backupCheck(): (index: number) => void {
    const gone = [...this.#reclaimed]
    return (index) => {
      this.count('backups reported as kept')
      const [id, life] = gone.find(([, one]) => isInBackup(one, index)) ?? []
      if (life !== undefined)
        throw new Error(`the backup at ${index} is reported as kept without chunk ${id} of ${life.name}`)
    }
  }
}

function isInBackup({ index, ended }: Life, backupIndex: number | undefined): boolean {
  return backupIndex !== undefined && index <= backupIndex && (ended === undefined || backupIndex < ended.index)
}
