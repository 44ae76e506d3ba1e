/** What an archive says about its points (docs/formats/archive.md). */

/** Describes the metadata of a point. The totals are without the buckets that are left out. */
export interface ImageHead {
  readonly clusterId: string
  readonly incarnation: number
  readonly version: number
  readonly index: number
  readonly term: number
  /** Cluster time at `index`. */
  readonly timeMs: number
  /** The check value of the master key that was current at `index`. */
  readonly masterKeyCheck: string
  readonly objects: number
  readonly chunks: number
  /** The stored bytes of one replica of each chunk. */
  readonly bytes: number
  readonly excluded: readonly string[]
}

export interface PointSummary {
  /** Random, and short enough to type. */
  readonly id: string
  /** Orders the points, whatever the clocks did. */
  readonly sequence: number
  /** `partial`: some chunks could not be read. `draft`: the progress of a run, which cannot be restored. */
  readonly state: 'complete' | 'partial' | 'draft'
  readonly image: ImageHead
  readonly missingChunks: number
  readonly sentBytes: number
  readonly tookMs: number
  /** Every file that the point needs is locked until then. 0: no lock. */
  readonly lockedUntilMs: number
}

/** A version or upload that lacks a chunk. */
export interface AffectedObject {
  readonly bucket: string
  readonly key: string
  readonly versionId: string
}

/** `count` includes those that do not fit into `names`. */
export interface AffectedObjects {
  readonly count: number
  readonly names: readonly AffectedObject[]
}

/** Keeps the first point of each period for `forMs`. A period of 0 keeps every point. */
export interface KeepRule {
  readonly periodMs: number
  readonly forMs: number
}

const dayMs = 86_400_000

/** The periods of rules, by the text that comes before their time. */
export const keepPeriods: ReadonlyMap<string, number> = new Map([
  ['', 0],
  ['hourly:', dayMs / 24],
  ['daily:', dayMs],
  ['weekly:', 7 * dayMs],
  ['monthly:', 30 * dayMs],
])
