/** Opens the disks or the archive that the flags of an export name. */

import { dirname } from 'node:path'
import { choosePoint, passedPoints } from '../../archive/store/choose-point.ts'
import { openArchive } from '../../archive/store/open.ts'
import { readArchiveAccess } from '../../cli/archive/access.ts'
import type { Environment } from '../../config/environment.ts'
import { readMasterKeys } from '../../config/secrets.ts'
import { zlibCompressor } from '../../drivers/archive/compressor.ts'
import { archiveSource, gapsOfPoint } from '../../export/archive-source.ts'
import type { Gap } from '../../export/coverage.ts'
import { DiskSource } from '../../export/disks/source.ts'
import { loadState } from '../../export/disks/state.ts'
import { type Range, rangesOf } from '../../export/run/items.ts'
import type { ExportEnv, ExportSource } from '../../export/types.ts'
import { inDirectory } from '../../model/archive/place.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Kv, KvFactory } from '../../ports/kv.ts'
import { backupFolderName } from '../../server/backups/names.ts'
import { openFiles } from '../archiver/files.ts'
import { namedSource } from '../backups/restore-sources.ts'
import { createNodeEnv } from '../compose.ts'
import { bareDisk } from './drivers.ts'
import { checkFlags, type ExportFlags } from './flags.ts'
import { diskPathsOf } from './places.ts'

/** Which metadata an export shows. */
export interface Origin {
  readonly clusterId: string
  readonly incarnation: number
  readonly index: number
  readonly timeMs: number
  /** The backup at which the replay began, or else the point. */
  readonly backup?: string
  readonly point?: string
}

export interface OpenMetadata {
  readonly origin: Origin
  readonly ranges: readonly Range[]
  /** The buckets whose objects the metadata does not have. */
  readonly leftOut: readonly string[]
  readonly scratch: Kv
  /** May take minutes, so it follows the last check of the input. */
  openChunks(): Promise<ExportSource>
  /** Grows while the export runs. */
  warnings(): string[]
}

export interface Opening {
  readonly env: ExportEnv
  readonly signal: AbortSignal
  readonly stores: KvFactory
  readonly wanted: readonly string[]
  readonly atMs: number | undefined
  /** Takes what must be closed at the end. */
  readonly defer: (close: () => Promise<void>) => void
}

export interface CheckedSource {
  /** The local directories that are read. */
  readonly paths: readonly string[]
  open(opening: Opening): Promise<OpenMetadata>
}

interface Given {
  readonly flags: ExportFlags
  readonly masterKeys: readonly Uint8Array[]
}

/** A name may be unknown only because the metadata is old. */
function withGaps(error: unknown, [gap]: readonly Gap[]): never {
  if (gap === undefined || !isStoreError(error) || error.code !== 'NOT_FOUND') throw error
  throw new StoreError(
    'NOT_FOUND',
    `${error.message}, but it is incomplete: ${gap.problem}. To find more, ${gap.advice}`,
  )
}

async function checkDisks({ flags, masterKeys }: Given): Promise<CheckedSource> {
  const named = flags.backup === undefined ? undefined : await namedSource(flags.backup)
  // Opening a meta directory would write to it.
  if (named?.kind === 'directory')
    throw new StoreError('USAGE', `--backup ${quote(named.path)} is a directory: name a backup file`)
  const paths = await diskPathsOf(flags.disk ?? [])
  const folder = dirname(named?.path ?? '')
  // The journals beside a named backup continue it.
  const beside = folder.endsWith(`/${backupFolderName}`) && !paths.includes(dirname(folder)) ? [dirname(folder)] : []
  return {
    paths,
    open: async ({ env, atMs, stores, wanted, defer }) => {
      const disks = paths.map((path) => bareDisk(env, path))
      const withBackups = [...disks, ...beside.map((path) => bareDisk(env, path))].map(({ backups }) => backups)
      const state = await loadState(env, stores, withBackups, { atMs, named })
      const { kv, records, clusterId, incarnation, index, timeMs, file } = state
      defer(() => kv.close())
      let opened: DiskSource | undefined
      return {
        origin: { clusterId, incarnation, index, timeMs, backup: file },
        ranges: await rangesOf(records, wanted).catch((error: unknown) => withGaps(error, state.gaps)),
        leftOut: [],
        scratch: kv,
        openChunks: async () => {
          const chunks = (opened = await DiskSource.open(env, state, disks))
          defer(() => chunks.close())
          return { records, chunks, masterKeys }
        },
        warnings: () => [...state.warnings, ...(opened?.warnings ?? [])],
      }
    },
  }
}

function checkArchive(from: string, { flags, masterKeys }: Given, environment: Environment): CheckedSource {
  const access = readArchiveAccess(from, flags, environment)
  if (masterKeys.length === 0) throw new StoreError('USAGE', '--from needs the master key: add --master-key-file')
  return {
    paths: inDirectory(access) ? [access.place.path] : [],
    open: async ({ env, atMs, signal, stores, wanted, defer }) => {
      const nodeEnv = await createNodeEnv({ level: 'error' })
      defer(() => nodeEnv.net.close())
      const archiveEnv = { ...nodeEnv, crypto: env.crypto, compressor: zlibCompressor }
      const archive = openArchive(archiveEnv, { files: openFiles(access, signal), masterKeys })
      const list = await archive.points()
      const point = choosePoint(list, atMs ?? flags.point)
      const { clusterId, incarnation, index, timeMs, excluded } = point.image
      const ranges = await rangesOf(archive.table(point.records), wanted)
      const leftOut = ranges.map(({ bucket }) => bucket.name).filter((name) => excluded.includes(name))
      if (wanted.length > 0 && leftOut[0] !== undefined) {
        throw new StoreError(
          'NOT_FOUND',
          `point ${point.id} has left out bucket ${leftOut[0]}: use another point, or --disk`,
        )
      }
      const scratch = await stores.open('records')
      defer(() => scratch.close())
      const gaps = gapsOfPoint(point, passedPoints(list, point, atMs ?? flags.point), leftOut)
      return {
        origin: { clusterId, incarnation, index, timeMs, point: point.id },
        ranges: ranges.filter(({ bucket }) => !leftOut.includes(bucket.name)),
        leftOut,
        scratch,
        openChunks: async () => archiveSource(archive, list, point, gaps),
        warnings: () => gaps.map(({ problem }) => problem),
      }
    },
  }
}

/** Reads no metadata yet. Throws USAGE, INVALID_ARGUMENT, NOT_FOUND or IO. */
export async function checkSource(flags: ExportFlags, environment: Environment): Promise<CheckedSource> {
  checkFlags(flags)
  const given = { flags, masterKeys: readMasterKeys(flags.masterKeyFile, environment) }
  return flags.from === undefined ? checkDisks(given) : checkArchive(flags.from, given, environment)
}
