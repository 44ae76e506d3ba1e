/**
 * The interface between a storage node's service (streams, admission, commands from meta) and its disk engine (extent
 * log and index). The engine knows nothing of nodes, meta or the network.
 */

import type { DigestPage, SpanRange } from '../core/chunk/digest-tree.ts'
import type { PageCheck } from '../core/volume/page-check.ts'
import type { ExtentLocation } from '../ports/files.ts'
import type { IoKind } from '../core/health/disk.ts'
import type { ChunkId } from '../model/ids.ts'
import type { ScrubStatus } from '../model/disks/scrub.ts'
import type { DiskState } from '../model/states.ts'
import type { DatedMark } from '../model/history/mark.ts'

export type { ScrubStatus }

export interface PutRequest {
  readonly id: ChunkId
  /** 1 to limits.chunkBytesMax. */
  readonly length: number
  /** Writer lease of the id, kept in the record for reports; 0 for a repair copy. */
  readonly lease: number
  /** 8 bytes a block. Absent: computed while the bytes come in. */
  readonly blockSums?: Uint8Array
  /** 8 bytes; required with blockSums. A chunk with another root is not stored. */
  readonly root?: Uint8Array
  /** Overwrite the existing replica, even a corrupt one (repair). */
  readonly replace?: boolean
  /** No client is waiting (repair), so the chunk is written in one piece, which is cheapest for the disk. */
  readonly unhurried?: boolean
  /** The chunk belongs to a write that frees space, so it may use the disk's headroom. */
  readonly freesSpace?: boolean
  /** Computes `PutResult.signature` from the verified bytes that go to the disk. If it throws, nothing is stored. */
  readonly sign?: (bytes: Uint8Array) => Uint8Array
}

export interface PutResult {
  readonly signature?: Uint8Array
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
}

/** Writes one chunk. Owns an arena slot until commit or abort settles. */
export interface ChunkWriter {
  /** Copies the next bytes in and hashes full blocks. Throws INVALID_ARGUMENT when more come than `length`. */
  write(bytes: Uint8Array): void
  /**
   * Verifies the checksums, appends to the log, fdatasyncs (group commit) and updates the index. An id already stored
   * with the same root is not written again. Rejects with CORRUPT (checksum mismatch, nothing stored), CONFLICT (stored
   * with another root), NO_SPACE or DISK_FAILED.
   */
  commit(): Promise<PutResult>
  abort(): void
}

export interface ChunkReader {
  readonly length: number
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
  /** Block-aligned offset of the first byte of the first piece. */
  readonly offset: number
  /** Bytes that `next` will give in all. */
  readonly bytes: number
  /**
   * Returns the next piece: at most a frame, or a whole chunk, block-aligned except at the end. Undefined after the
   * last. Its memory may be returned to `pieceMemory`. The arguments apply when a new read starts: `room` is the bytes
   * that may be buffered, in whole frames (default one), and `unhurried` means that no client is waiting.
   */
  next(room?: number, unhurried?: boolean): Promise<Uint8Array | undefined>
  /** Instead of `next`: where its first byte is, for a client that reads the file itself. Absent for bytes in the index. */
  locate?(): Omit<ExtentLocation, 'diskId'>
  /** Instead of `next`: the pages with these checksums, from `offset` in the chunk. Undefined if they do not match. */
  readExact?(offset: number, length: number, check: PageCheck): Promise<Uint8Array | undefined>
  /** Must be called; lets the extent be recycled. */
  close(): void
}

/** 90th percentile latencies over the last 20 seconds; 0 without samples. */
export interface DiskSpeed {
  readonly syncMs: number
  readonly readMs: number
  /** The parts of the two that the disk's load explains. */
  readonly syncBusyMs?: number
  readonly readBusyMs?: number
  /** I/O errors within the health window. */
  readonly errors: number
}

export interface DiskStatus {
  readonly state: DiskState
  /** One line that explains the state. If ok: usually empty, or why writes are refused despite free bytes. */
  readonly reason: string
  /** The index is damaged, and a restart rebuilds it from the log. */
  readonly restartMends: boolean
  /** Open extent files were removed and not written back, so a restart loses their data. Absent if the disk never opened. */
  readonly holdsRemovedFiles?: boolean
  /** Time since a probe or a sync last succeeded. Absent if the disk never opened. */
  readonly sinceSuccessMs?: number
  readonly speed: DiskSpeed
  /** Of the filesystem. */
  readonly capacityBytes: number
  readonly usedBytes: number
  /** Bytes that new chunks may still take, net of the reserve. */
  readonly freeForNewBytes: number
  /** Bytes that compaction adds to `freeForNewBytes` when they are needed. */
  readonly compactableBytes: number
  /** Further bytes that only writes which free space may take. */
  readonly headroomBytes: number
  /** Bytes of the log that hold chunks, those in quarantine included. */
  readonly liveBytes: number
  /** Bytes of deleted chunks in used extents. Compaction reclaims them, unless the extent has quarantined bytes. */
  readonly reclaimableBytes: number
  readonly chunks: number
  readonly chunkIdMax: number
  /** How often since the start the disk lost unidentified chunks, or restored chunks from quarantine. */
  readonly unnamedLosses: number
}

/** What the leader tells a disk. */
export interface ClusterSettings {
  readonly clusterVersion: number
  /** The reserve of a meta node on the same filesystem; 0 if there is none. */
  readonly metaReserveBytes: number
}

/** The newest point of the metadata's history that a disk has seen. */
export interface StoredMark {
  readonly current: DatedMark | undefined
  /** Writes in the background. Undefined removes the mark. Call it at every heartbeat, even if nothing has changed. */
  store(mark: DatedMark | undefined): void
}

export interface DiskEngine {
  /** 32 hex digits, from the identity file. */
  readonly id: string
  readonly path: string
  /** True if the last shutdown was clean. */
  readonly clean: boolean
  /** Cluster the disk belongs to; undefined until `adopt`. */
  readonly clusterId: string | undefined
  /** True when the index was lost and rebuilt from the log at this start: the disk must report in full. */
  readonly rebuilt: boolean
  /** Highest incarnation of the cluster that the disk was adopted under; from 1. */
  readonly clusterIncarnation: number
  /**
   * Durably records the cluster and node in a new disk's identity, or a higher incarnation in any disk's. Throws
   * WRONG_CLUSTER if the disk has another owner. An already adopted disk with no space for the write turns read-only.
   * With `clusterVersion`, a new disk has the cluster's format before its first put.
   */
  adopt(clusterId: string, nodeId: string, incarnation?: number, clusterVersion?: number): Promise<void>
  /** Absent for a disk that did not open. */
  readonly mark?: StoredMark | undefined
  /** The kind of I/O whose hang failed the disk, if any. */
  readonly hungIn?: IoKind | undefined
  configure?(settings: ClusterSettings): void
  status(): DiskStatus
  /** Waits for arena space and compaction. Rejects with OVERLOADED if too many wait, and NO_SPACE below the reserve. */
  beginPut(request: PutRequest, signal: AbortSignal): Promise<ChunkWriter>
  /** Synchronous `beginPut`. Returns undefined if it would have to wait. */
  tryBeginPut(request: PutRequest): ChunkWriter | undefined
  /**
   * `length` 0 reads to the end. Rejects with NOT_FOUND if absent or quarantined, INVALID_ARGUMENT for a bad range.
   * `damaged` also allows reading the intact blocks of a quarantined replica.
   */
  openRead(id: ChunkId, offset: number, length: number, damaged?: boolean): Promise<ChunkReader>
  /**
   * Reads the chunk from disk and checks every block. A corrupt chunk is quarantined (kept but not served) and reported
   * to `onCorrupt`. If the id has a different `root`, the result is `missing` and the chunk is left alone.
   */
  verify(id: ChunkId, root?: Uint8Array): Promise<'intact' | 'corrupt' | 'missing'>
  /** The ids that are absent, quarantined, or stored with a root other than in `roots` (empty: any root). */
  missing(ids: readonly ChunkId[], roots?: readonly Uint8Array[]): Promise<ChunkId[]>
  /** The ids with quarantined bytes, even if a newer replica replaced them. Without `ids`: the first 4,096. */
  quarantined(ids?: readonly ChunkId[]): Promise<ChunkId[]>
  /** Held ids from `from` up to `to`, exclusive; every held id below `until` is listed. */
  list(from: ChunkId, to: ChunkId, limit: number): Promise<{ ids: ChunkId[]; until: ChunkId }>
  /** Digests of the held ids, apart from those in `without`. Undefined while the disk has no valid digests. */
  digests(range: SpanRange, without?: readonly ChunkId[]): Promise<DigestPage | undefined>
  /** Durable when it resolves. Ignores unknown ids. Returns the ids kept because their index entry is unreadable. */
  delete(ids: readonly ChunkId[]): Promise<readonly ChunkId[]>
  /**
   * Starts to remove the bytes of all deleted and moved chunks from the disk's files, unless this request has started
   * that already. Returns the steps that are left. 0: no file has a byte that was dead at the request's first call. Throws
   * why the last attempt has failed, until the next one begins.
   */
  wipe(request: string): number
  scrub(): ScrubStatus
  /** Starts or restarts a pass at the maximum rate. Ends a pause. */
  startScrub(): void
  /** No scrub until `resumeScrub`, for a day at most. */
  pauseScrub(): void
  resumeScrub(): void
  /** Makes the scrub check this chunk first. */
  suspect(id: ChunkId): void
  /** Called when a replica was found corrupt, with one line that says what. */
  onCorrupt(handler: (id: ChunkId, finding: string) => void): void
  /** Called once when the disk refuses service (fsync failed, EIO): its replicas are lost. */
  onFailed(handler: (reason: Error) => void): void
  /** Called after each change of the state that `status` gives. */
  onHealth(handler: () => void): void
  /** Clean shutdown: waits for running work, writes the closing watermark and a checkpoint. */
  close(): Promise<void>
}
