/** Connects an export to real disks. */

import { join } from 'node:path'
import { plainKernel } from '../../core/erasure/field.ts'
import { createSimdKernel } from '../../drivers/erasure/simd-kernel.ts'
import { readExtentFiles } from '../../drivers/fs/disk-reader.ts'
import { createLevelFactory } from '../../drivers/leveldb/kv.ts'
import { readTableFiles } from '../../drivers/leveldb/tables/table-files.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import type { BareDisk, ExportEnv } from '../../export/types.ts'
import type { KvFactory } from '../../ports/kv.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import type { OnWork } from '../../server/restore/progress.ts'
import { indexName } from '../../storage/engine/index/state.ts'
import { diskDirectory } from '../node/directories.ts'

/** The fewest that LevelDB accepts. It maps each open table into memory. */
const openFiles = 74
/** A failing drive may retry one sector for minutes. A timeout would also fail the intact objects that are read meanwhile. */
const readTimeoutMs = 15 * 60_000

export async function exportEnv(signal?: AbortSignal, onWork?: OnWork): Promise<ExportEnv> {
  const erasureKernel = createSimdKernel(plainKernel)
  return { clock: createNodeClock(), hasher: await createXxHasher(), crypto: nodeCrypto, erasureKernel, signal, onWork }
}

export function bareDisk(env: ExportEnv, path: string): BareDisk {
  return {
    backups: new BackupDisk({ ...env, timeoutMs: readTimeoutMs }, diskDirectory(path)),
    extents: readExtentFiles(path),
    index: readTableFiles(join(path, indexName)),
  }
}

export function scratchStores(directory: string): KvFactory {
  return createLevelFactory(directory, { openFiles })
}
