/** Runs an export on simulated disks, into memory. */

import type { Coverage } from '../../export/coverage.ts'
import type { Piece } from '../../export/objects/volumes.ts'
import { rangesOf } from '../../export/run/items.ts'
import { Export, type Failure } from '../../export/run/run.ts'
import type { ExportFile, ExportTarget } from '../../export/run/target.ts'
import { DiskSource } from '../../export/disks/source.ts'
import { loadState, type StateOptions } from '../../export/disks/state.ts'
import type { BareDisk, ExportEnv, ExportSource } from '../../export/types.ts'
import type { Kv, KvFactory, KvTableFiles, KvWrite } from '../../ports/kv.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import { indexName } from '../../storage/engine/index/state.ts'
import type { SimProcess } from '../world/clock.ts'
import { offlineProcess, SimDirectory } from '../world/directories.ts'

export interface Exported {
  /** By `BUCKET/KEY`. */
  readonly files: Map<string, Uint8Array>
  readonly paths: Map<string, string | undefined>
  readonly failures: Failure[]
  readonly coverage: Coverage
  /** The command exits with 0 only if this is true. */
  readonly isComplete: boolean
}

/** A simulated store has no files, so each entry stands for a block of one table. */
function tablesOf({ kv }: SimDirectory): KvTableFiles {
  let writes: KvWrite[] = []
  return {
    async *writes() {
      writes = Array.from(kv.entries(indexName), (entry, block) => ({ ...entry, sequence: 1, table: 1, block }))
      yield writes
    },
    writesAt: async ({ block }) => writes.slice(block, block + 1),
  }
}

export function bareSimDisk(env: ExportEnv, directory: SimDirectory, host: SimProcess = offlineProcess()): BareDisk {
  const backups = new BackupDisk(env, directory.diskPort(host))
  return { backups, extents: directory.extents.port(host), index: tablesOf(directory) }
}

export function simScratch(): KvFactory {
  return new SimDirectory('/scratch').kvPort(offlineProcess())
}

export async function exportToMemory(
  env: ExportEnv,
  source: ExportSource,
  scratch: Kv,
  wanted: readonly string[] = [],
): Promise<Exported> {
  const exported: Pick<Exported, 'files' | 'paths' | 'failures'> = { files: new Map(), paths: new Map(), failures: [] }
  const target: ExportTarget = {
    has: async () => false,
    write: async ({ bucket, key, path, size }: ExportFile, pieces: AsyncIterable<Piece>) => {
      const file = new Uint8Array(size)
      for await (const { offset, bytes } of pieces) file.set(bytes, offset)
      exported.files.set(`${bucket}/${key}`, file)
      exported.paths.set(`${bucket}/${key}`, path)
    },
  }
  const run = await Export.plan(env, source, scratch, await rangesOf(source.records, wanted))
  await run.run(target)
  for await (const failure of run.failures()) exported.failures.push(failure)
  if (run.totals.failed !== exported.failures.length) throw new Error('an export has miscounted its failures')
  return { ...exported, coverage: run.coverage, isComplete: run.isComplete }
}

/** The directories must need no event loop, as copies do. */
export async function exportDisks(
  env: ExportEnv,
  directories: readonly SimDirectory[],
  options: StateOptions & { readonly masterKeys?: readonly Uint8Array[] } = {},
): Promise<Exported> {
  const disks = directories.map((directory) => bareSimDisk(env, directory))
  const backups = disks.map((disk) => disk.backups)
  const state = await loadState(env, simScratch(), backups, options)
  const chunks = await DiskSource.open(env, state, disks)
  return exportToMemory(env, { records: state.records, chunks, masterKeys: options.masterKeys ?? [] }, state.kv)
}
