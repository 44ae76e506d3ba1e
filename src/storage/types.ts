/**
 * The seam inside a storage node: the disk engine below (extent log + index), the service above (streams, admission,
 * orders from meta). The engine knows no node, no meta and no network.
 */

import type { IoKind } from '../core/health/disk.ts'
import type { ChunkId } from '../model/ids.ts'
import type { ScrubStatus } from '../model/scrub.ts'
import type { DiskState } from '../model/states.ts'

export type { ScrubStatus }

export interface PutRequest {
  readonly id: ChunkId
  /** 1 to limits.chunkBytesMax. */
  readonly length: number
  /** Writer lease of the id, kept in the record for reports; 0 for a repair copy. */
  readonly lease: number
  /** 8 bytes a block. Absent: computed while the bytes come in. */
  readonly blockSums?: Uint8Array
  /** 8 bytes; present exactly when blockSums is. */
  readonly root?: Uint8Array
  /** Replace what is held under this id even if it is corrupt (repair). */
  readonly replace?: boolean
  /** No client waits for it (repair): it is written in one piece when it is here, which costs the disk least. */
  readonly unhurried?: boolean
}

export interface PutResult {
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
}

/** One chunk on its way in. Owns a slot of the arena until commit or abort settles. */
export interface ChunkWriter {
  /** Copies the next bytes in and hashes full blocks. Throws INVALID_ARGUMENT when more come than `length`. */
  write(bytes: Uint8Array): void
  /**
   * Checks the sums against the bytes, appends to the log, fdatasyncs (shared by all that wait), indexes; resolves then.
   * Rejects: CORRUPT (sums do not match what came; nothing stored), CONFLICT (held with another root), NO_SPACE,
   * DISK_FAILED. An id held with the same root resolves without writing again.
   */
  commit(): Promise<PutResult>
  abort(): void
}

/** One chunk on its way out. */
export interface ChunkReader {
  readonly length: number
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
  /** Block-aligned offset of the first byte of the first piece. */
  readonly offset: number
  /** Bytes that `next` will give in all. */
  readonly bytes: number
  /**
   * The next piece, block-aligned except at the end; undefined after the last. Its memory may be given back to `pieceMemory`.
   * The arguments are looked at when all that was read has been given. `room`: bytes that may be read and held at once, in
   * whole frames, one when it is left out. `unhurried`: no client waits for the first of them. A piece is a frame at most, or a whole chunk.
   */
  next(room?: number, unhurried?: boolean): Promise<Uint8Array | undefined>
  /** Must be called; lets the extent be recycled. */
  close(): void
}

/** How quick the disk was in the last 20 seconds: nine in ten took at most so long; 0 when there were none. */
export interface DiskSpeed {
  readonly syncMs: number
  readonly readMs: number
  /** I/O errors within the window that health looks at. */
  readonly errors: number
}

export interface DiskStatus {
  readonly state: DiskState
  /** Why it is in this state, one line. While it is ok: why it has no room although bytes are free, mostly empty. */
  readonly reason: string
  /** Its index is damaged, and a restart of the node makes it anew from the log. */
  readonly restartMends: boolean
  readonly speed: DiskSpeed
  /** Of the filesystem. */
  readonly capacityBytes: number
  readonly usedBytes: number
  /** Bytes that new chunks may still take, net of the reserve. */
  readonly freeForNewBytes: number
  /** Bytes of the log that hold chunks, those in quarantine included. */
  readonly liveBytes: number
  /** Bytes of deleted chunks in extents that are in use: compaction gives them back, unless a part of the extent is in quarantine. */
  readonly reclaimableBytes: number
  readonly chunks: number
  readonly chunkIdMax: number
  /** Times, since the start, that the disk was found to lack chunks it cannot name, or had some back from quarantine. */
  readonly unnamedLosses: number
}

export interface DiskEngine {
  /** 32 hex digits, from the identity file. */
  readonly id: string
  readonly path: string
  /** True when the last stop closed the disk in order. */
  readonly clean: boolean
  /** Cluster the disk belongs to; undefined until `adopt`. */
  readonly clusterId: string | undefined
  /** True when the index was lost and rebuilt from the log at this start: the disk must report in full. */
  readonly rebuilt: boolean
  /** Highest incarnation of the cluster that the disk was adopted under; from 1. */
  readonly clusterIncarnation: number
  /**
   * Writes cluster and node to the identity of a new disk, and a higher incarnation to that of any, durably. Throws
   * WRONG_CLUSTER when it has another cluster or node. A disk that knows its cluster and has no space for it turns read-only.
   */
  adopt(clusterId: string, nodeId: string, incarnation?: number): Promise<void>
  /** The I/O that the disk failed for, because it did not return; undefined when it did not fail so. */
  readonly hungIn?: IoKind | undefined
  status(): DiskStatus
  /** Waits for room in the arena (bounded; OVERLOADED when too many wait). NO_SPACE below the reserve. */
  beginPut(request: PutRequest, signal: AbortSignal): Promise<ChunkWriter>
  /** The same at once, or undefined when something has to be waited for. Throws what `beginPut` rejects with. */
  tryBeginPut(request: PutRequest): ChunkWriter | undefined
  /**
   * `length` 0: to the end. NOT_FOUND when not held or quarantined; INVALID_ARGUMENT for a range outside. `damaged`: what is in
   * quarantine will do, and is read as far as it is intact.
   */
  openRead(id: ChunkId, offset: number, length: number, damaged?: boolean): Promise<ChunkReader>
  /**
   * Reads from the disk and checks every block. A corrupt chunk is quarantined (kept, no longer served) and told to
   * `onCorrupt`. With `root`: `missing` when other content is held under the id, which is left as it is.
   */
  verify(id: ChunkId, root?: Uint8Array): Promise<'intact' | 'corrupt' | 'missing'>
  /** Those of `ids` that are not held (or are quarantined). With `roots`, empty for any: or held with another root. */
  missing(ids: readonly ChunkId[], roots?: readonly Uint8Array[]): Promise<ChunkId[]>
  /** Those of `ids` of which bytes are in quarantine, also when a later copy took their place. */
  quarantined(ids: readonly ChunkId[]): Promise<ChunkId[]>
  /** Held ids from `from` up to `to`, exclusive; every held id below `until` is listed. */
  list(from: ChunkId, to: ChunkId, limit: number): Promise<{ ids: ChunkId[]; until: ChunkId }>
  /** Durable when it resolves. Unknown ids are fine. Gives those that stay, because the index cannot be read for them. */
  delete(ids: readonly ChunkId[]): Promise<readonly ChunkId[]>
  scrub(): ScrubStatus
  /** Begins a pass now, as fast as is allowed; one that is under way begins again. Ends a pause. */
  startScrub(): void
  /** No scrub until `resumeScrub`, for a day at most. */
  pauseScrub(): void
  resumeScrub(): void
  /** The scrub looks at this chunk before anything else. */
  suspect(id: ChunkId): void
  /** Called when a replica was found corrupt, with one line that says what. */
  onCorrupt(handler: (id: ChunkId, finding: string) => void): void
  /** Called once when the disk refuses service (fsync failed, EIO): its replicas are lost. */
  onFailed(handler: (reason: Error) => void): void
  /** Called after each change of the state that `status` gives. */
  onHealth(handler: () => void): void
  /** Clean stop: waits for what runs, checkpoints, writes the closing watermark. */
  close(): Promise<void>
}
