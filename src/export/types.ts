/** The ports of an export (docs/design/export.md). */

import type { Table } from '../archive/types.ts'
import type { PageChunk } from '../core/meta/schema/records.ts'
import type { Env } from '../ports/env.ts'
import type { ExtentFiles } from '../ports/extents.ts'
import type { KvTableFiles } from '../ports/kv.ts'
import type { Crypto } from '../ports/security/crypto.ts'
import type { BackupDisk } from '../server/backups/disk.ts'
import type { OnWork } from '../server/restore/progress.ts'
import type { Coverage } from './coverage.ts'

export interface ExportEnv extends Pick<Env, 'clock' | 'hasher' | 'erasureKernel'> {
  readonly crypto: Crypto
  readonly signal?: AbortSignal | undefined
  readonly onWork?: OnWork | undefined
}

/** A data disk that is only read. Its node may be running. */
export interface BareDisk {
  readonly backups: BackupDisk
  readonly extents: Pick<ExtentFiles, 'list' | 'open'>
  readonly index: KvTableFiles
}

export interface ChunkSource {
  /** The bytes that match the chunk's root. Rejects with DATA_LOST if only this chunk fails. */
  read(chunk: PageChunk): Promise<Uint8Array>
  /** True if the source lists the chunk, or enough members of its stripe. It reads no data, so `read` may still fail. */
  has(chunk: PageChunk): Promise<boolean>
  /** Describes the disks on which the metadata expects the chunk or its stripe, and which the source lacks. */
  absentDisks(chunk: PageChunk): Promise<string[]>
  /** Looks in the places that take long to search. */
  searchFurther(): Promise<void>
  /** What the source shows of changes and data that the metadata lacks. */
  coverage(): Promise<Coverage>
}

/** The metadata at one time, and the chunks that go with it. */
export interface ExportSource {
  readonly records: Table
  readonly chunks: ChunkSource
  readonly masterKeys: readonly Uint8Array[]
}
