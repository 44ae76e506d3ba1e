/** Turns the paths that an operator gives to a restore into its sources. */

import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, resolve } from 'node:path'
import { fileError } from '../../cli/data/local/files.ts'
import { segmentsName } from '../../meta/wal/backend.ts'
import { StoreError } from '../../model/errors.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { quote } from '../../model/names.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import type { DiskEnv } from '../../server/backups/disk-io.ts'
import { backupFolderName } from '../../server/backups/names.ts'
import { parseJournalName } from '../../server/journal/file.ts'
import type { NamedSource } from '../../server/restore/furthest-state.ts'
import { diskDirectory } from '../node/directories.ts'
import { metaStores } from '../node/meta-stores.ts'

const readBytes = 512 * 1024

export async function* readBackupFile(file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(file, { highWaterMark: readBytes }) as AsyncIterable<Uint8Array>
  } catch (error) {
    throw fileError(error, `read ${quote(file)}`)
  }
}

/** Throws NOT_FOUND or USAGE. */
export async function namedSource(given: string): Promise<NamedSource> {
  const path = resolve(given)
  let names: string[] | undefined
  let bytes: number
  try {
    const found = await stat(path)
    bytes = found.size
    if (found.isDirectory()) names = await readdir(path)
  } catch (error) {
    throw fileError(error, `read ${quote(given)}`)
  }
  if (names?.some((name) => name === metaIdentityName || name === segmentsName))
    return { kind: 'directory', path, stores: metaStores(path) }
  if (names !== undefined)
    throw new StoreError('USAGE', `${quote(given)} is a directory, but not that of a meta node: name a backup file`)
  if (parseJournalName(basename(path)) === undefined)
    return { kind: 'backup', path, bytes, read: () => readBackupFile(given) }
  if (basename(dirname(path)) === backupFolderName) return { kind: 'journal', path }
  throw new StoreError(
    'USAGE',
    `${quote(given)} is a journal: put it with its backup into a folder named ${backupFolderName}`,
  )
}

/** The disks at `paths`, and the one that holds the named file. */
export function backupDisks(env: DiskEnv, paths: readonly string[], named?: NamedSource): BackupDisk[] {
  const folder = dirname(named?.path ?? '')
  const all = [
    ...paths.map((path) => resolve(path)),
    ...(basename(folder) === backupFolderName ? [dirname(folder)] : []),
  ]
  return [...new Set(all)].map((path) => new BackupDisk(env, diskDirectory(path)))
}
