/** An open archive: its points, tables and packs (docs/formats/archive.md). */

import type { FileRef, PackUse } from '../core/archive/records.ts'
import type { PageChunk } from '../core/meta/schema/records.ts'
import type { AffectedObjects, PointSummary } from '../model/archive/points.ts'
import type { StoreError } from '../model/errors.ts'
import type { Compressor } from '../ports/archive/compressor.ts'
import type { ArchiveFiles } from '../ports/archive/files.ts'
import type { Env } from '../ports/env.ts'
import type { KvEntry, KvRange } from '../ports/kv.ts'
import type { Crypto } from '../ports/security/crypto.ts'

export interface ArchiveEnv extends Pick<Env, 'clock' | 'entropy' | 'hasher' | 'log' | 'metrics' | 'tasks'> {
  readonly crypto: Crypto
  readonly compressor: Compressor
}

/** Items come in batches, because an await for each of millions of records would dominate a run. */
export type Batches<Item> = AsyncIterable<readonly Item[]>

export type { FileRef, StoredChunk } from '../core/archive/records.ts'

/** The index files of a table's sorted runs, oldest first. A later run overrides an earlier one. */
export type TableRef = readonly FileRef[]

/** Sorted records, read from the store on demand. */
export interface Table {
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  scan(range?: Pick<KvRange, 'gte' | 'lt'>): Batches<KvEntry>
}

export interface Point extends PointSummary {
  /** The metadata, without what describes machines and replicas. */
  readonly records: TableRef
  /** The pack and offset of each chunk, by chunk id. */
  readonly locations: TableRef
  /** The packs that `locations` names, by name, with the bytes in use. */
  readonly packs: TableRef
  readonly affected: AffectedObjects
}

export interface ListedPoint extends Point {
  /** By the store's clock. */
  readonly storedMs: number
}

export interface PointList {
  /** Oldest first, including drafts. */
  readonly points: readonly ListedPoint[]
  /** Points that are damaged, or need the master key `keyCheck`. */
  readonly unreadable: readonly { readonly id: string; readonly storedMs: number; readonly keyCheck?: string }[]
}

export interface WriteOptions {
  readonly keyCheck: string
  readonly lockedUntilMs: number
  /** Awaited before each file is sent, to count and to pace. */
  readonly beforeSend: (bytes: number) => Promise<void>
  /** True for a stored file that new tables must not inherit, such as a damaged or marked one. */
  readonly avoid?: ((name: string) => boolean) | undefined
}

export interface ArchiveWriter {
  /** False if the file is to be avoided, or if the point's master key would not open it. */
  mayInherit(file: FileRef): boolean
  /** Stores the chunks' bytes one after another. */
  pack(chunks: readonly Uint8Array[]): Promise<FileRef>
  /** `records` is the whole new content. Sends what differs from `previous`, and merges runs to keep them few. */
  table(previous: TableRef, records: Batches<KvEntry>): Promise<TableRef>
  /** Adds or replaces sorted records without reading all of `previous`. */
  extend(previous: TableRef, records: Batches<KvEntry>): Promise<TableRef>
  /** A point that arrived long after `confirmLease` could name files that the next lease holder has pruned. */
  point(point: Point, confirmLease?: () => Promise<void>): Promise<void>
}

/** `error` is CORRUPT or NOT_FOUND. A store that does not answer fails the whole read instead. */
export type ChunkRead =
  | { readonly chunk: PageChunk; readonly bytes: Uint8Array }
  | { readonly chunk: PageChunk; readonly error: StoreError; readonly pack: string | undefined }

export interface Archive {
  readonly files: ArchiveFiles
  /** Those that it was opened with, and the earlier ones that the listed points hold. */
  masterKeys(): readonly Uint8Array[]
  points(): Promise<PointList>
  table(ref: TableRef): Table
  /** The files of the point's three tables. */
  tableFiles(point: Point): Promise<FileRef[]>
  /** The names of all files that these points need, their own included. A name may repeat. */
  filesOf(points: readonly Point[]): Batches<string>
  /** The packs that these points need. A pack may repeat. */
  packsOf(points: readonly Point[]): Batches<PackUse>
  /** Resolves to false if a lock keeps the point. */
  removePoint(point: Point): Promise<boolean>
  /**
   * Reads and verifies chunks, in the given order, with bounded read-ahead. Neighbours in a pack share a request. Each comes
   * from the first of `points` that has it intact with the same id, length and root. Of many points, only some are searched.
   */
  readChunks(points: readonly Point[], chunks: Batches<PageChunk>): Batches<ChunkRead>
  /** Reads each copy of a file from the store. Resolves to false if one is damaged or missing. */
  verify(file: FileRef): Promise<boolean>
  writer(options: WriteOptions): ArchiveWriter
}
