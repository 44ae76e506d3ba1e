/** Opens an archive. Opening reads nothing: earlier master keys become known with the first `points()`. */

import { copiesOf, folders, pointName } from '../../core/archive/names.ts'
import { decodePack, type PackUse } from '../../core/archive/records.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import type { Scratch } from '../../ports/archive/scratch.ts'
import { union, withoutTombstones } from '../table/merge.ts'
import { TableReader } from '../table/reader.ts'
import { TableFiles } from '../table/table-files.ts'
import { TableWriter } from '../table/writer.ts'
import type { Archive, ArchiveEnv, ArchiveWriter, Batches, FileRef, Point, WriteOptions } from '../types.ts'
import { EncryptedFiles } from './encrypted-files.ts'
import { ArchiveKeys } from './keys.ts'
import { listPoints, writePoint } from './point-files.ts'
import { readChunks } from './read-chunks.ts'

export interface OpenOptions {
  readonly files: ArchiveFiles
  /** In any order. */
  readonly masterKeys: readonly Uint8Array[]
  /** Keeps the table files of the newest point, under names that start with `table-`. Two archives must not share it. */
  readonly cache?: Scratch | undefined
  /** Is told the stored name of each file that a read finds damaged or missing. A name may repeat. */
  readonly onDamage?: ((name: string) => void) | undefined
}

function runsOf({ records, locations, packs }: Point): FileRef[] {
  return [...records, ...locations, ...packs]
}

async function tableFilesOf(reader: TableReader, point: Point): Promise<FileRef[]> {
  return (await Promise.all(runsOf(point).map((run) => reader.filesOf(run)))).flat()
}

async function* filesOf(reader: TableReader, points: readonly Point[]): Batches<string> {
  const seen = new Set<string>()
  for (const point of points) {
    yield copiesOf(pointName(point.id))
    for (const run of runsOf(point)) {
      if (!seen.has(run.name)) yield (await reader.filesOf(run)).flatMap((file) => copiesOf(file.name))
      seen.add(run.name)
    }
  }
  for await (const batch of packsOf(reader, points)) yield batch.map(({ pack }) => pack.name)
}

async function* packsOf(reader: TableReader, points: readonly Point[]): Batches<PackUse> {
  const tables = points.map(({ packs }) => packs)
  // One oldest run at a time, because each open run holds a segment in memory.
  for (const base of new Set(tables.map(([run]) => run?.name))) {
    const related = tables.filter(([run]) => run?.name === base)
    const packs = withoutTombstones(union(related, (run) => reader.scanRun(run)))
    for await (const batch of packs) yield batch.map(decodePack)
  }
}

/**
 * A locked archive has a thousand points, and a lost chunk must not cost requests for each. Consecutive points share a
 * location, so this keeps the neighbours of the first point, some at growing distances, the oldest and the newest.
 */
function searched(points: readonly Point[]): Point[] {
  const ordered = points.toSorted((a, b) => a.sequence - b.sequence)
  const first = ordered.findIndex((point) => point === points[0])
  const near = [0, 1, 2, 3, 4, 16, 64, 256].flatMap((distance) => [first - distance, first + distance])
  const kept = new Set([0, ...near, ordered.length - 1].map((at) => ordered[at]))
  // A restore of the metadata can bring back chunks that only a few of the points before it hold.
  return points.filter((point) => kept.has(point) || point.image.incarnation < (points[0]?.image.incarnation ?? 0))
}

function openWriter(reader: TableReader, options: WriteOptions, damaged: ReadonlySet<string>): ArchiveWriter {
  const { store } = reader.files
  const tables = new TableWriter(reader, options, damaged)
  store.keys.noteUse(options.keyCheck, store.keys.before(options.keyCheck))
  return {
    mayInherit: (file) => options.avoid?.(file.name) !== true && store.keys.opens(options.keyCheck, file),
    // Not async, so that the plain chunks can be freed while the pack is sent.
    pack: (chunks) => {
      const file = store.newFile(folders.packs, options.keyCheck, chunks)
      return store.send(file.name, store.encrypt(file, chunks), options).then(() => file)
    },
    table: (previous, records) => tables.table(previous, records),
    extend: (previous, records) => tables.extend(previous, records),
    point: async (point, confirmLease) => {
      if (point.state !== 'draft') await reader.files.trimCache(await tableFilesOf(reader, point))
      await writePoint(store, point, options, confirmLease)
    },
  }
}

export function openArchive(env: ArchiveEnv, { files, masterKeys, cache, onDamage }: OpenOptions): Archive {
  const keys = new ArchiveKeys(env.crypto, masterKeys)
  const damagedTables = new Set<string>()
  const store = new EncryptedFiles(env, files, keys, (name) => {
    if (name.startsWith(folders.tables)) damagedTables.add(name)
    onDamage?.(name)
  })
  const reader = new TableReader(new TableFiles(store, cache))
  return {
    files,
    masterKeys: () => keys.all(),
    points: () => listPoints(store),
    table: (ref) => reader.table(ref),
    tableFiles: (point) => tableFilesOf(reader, point),
    filesOf: (points) => filesOf(reader, points),
    packsOf: (points) => packsOf(reader, points),
    removePoint: async ({ id }) => {
      for (const name of copiesOf(pointName(id)).toReversed()) if (!(await files.remove(name))) return false
      return true
    },
    readChunks: (points, chunks) =>
      readChunks(
        store,
        searched(points).map((point) => reader.table(point.locations)),
        chunks,
      ),
    verify: (file) => store.verify(file),
    writer: (options) => openWriter(reader, options, damagedTables),
  }
}
