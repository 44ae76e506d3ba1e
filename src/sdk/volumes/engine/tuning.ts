/** The sizes and times of the volume engine. Tests use small ones. */

const MiB = 1024 * 1024

export interface VolumeTuning {
  /** The region size of new volumes. At most 1 GiB, so that the rewrite of a region fits in one commit. */
  readonly regionBytes: number
  /** A memory table of this size becomes a layer. It is also the most that one step of a merge writes. */
  readonly spillBytes: number
  /** The memory tables of all volumes of a client. */
  readonly memoryBytes: number
  /** The regions of one volume that have a memory table. A flush or a close may have to store a layer for each. */
  readonly dirtyRegions: number
  /** The layer indexes of all volumes of a client. */
  readonly indexCacheBytes: number
  /** The cached blocks and the read-ahead of all volumes of a client. */
  readonly dataCacheBytes: number
  /** The page checksums of all volumes of a client. */
  readonly sumCacheBytes: number
  /** A layer's page checksums load after this many small reads. That limits their cost when they do not fit the cache. */
  readonly readsBeforeSums: number
  /** The most that is read ahead of one sequential reader. */
  readonly readAheadBytes: number
  /** What one page checksum of a new layer covers. */
  readonly pageBytes: number
  /** The log of one volume. These limits bound the replay after a crash. */
  readonly logBytes: number
  readonly logRecords: number
  /** A volume without a write for this long is idle. */
  readonly idleMs: number
}

export const defaultTuning: VolumeTuning = {
  regionBytes: 1024 * MiB,
  spillBytes: 32 * MiB,
  memoryBytes: 192 * MiB,
  dirtyRegions: 4096,
  indexCacheBytes: 128 * MiB,
  dataCacheBytes: 32 * MiB,
  sumCacheBytes: 64 * MiB,
  readsBeforeSums: 8,
  readAheadBytes: 4 * MiB,
  pageBytes: 4096,
  logBytes: 128 * MiB,
  logRecords: 1024,
  idleMs: 10_000,
}
