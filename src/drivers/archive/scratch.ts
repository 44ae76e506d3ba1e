/** The Scratch port over one directory. Nothing is synced, because readers verify what they read. */

import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { assert } from '../../base/assert.ts'
import { StoreError } from '../../model/errors.ts'
import type { Scratch } from '../../ports/archive/scratch.ts'
import { type FilesystemSpace, filesystemSpace } from '../fs/filesystem-space.ts'

const reservedShare = 0.05
const reservedBytesMax = 2 * 2 ** 30

/** The first write creates the directory. */
export function openScratch(
  directory: string,
  spaceOf: (directory: string) => Promise<FilesystemSpace> = filesystemSpace,
): Scratch {
  const pathOf = (name: string): string => {
    assert(/^[^.]/.test(name), 'a scratch file has a plain name')
    return join(directory, encodeURIComponent(name))
  }
  const full = (): StoreError =>
    new StoreError(
      'NO_SPACE',
      `too little space for the archive's scratch files in ${directory}: free some on that disk`,
    )
  const fail = (cause: NodeJS.ErrnoException): never => {
    if (cause.code === 'ENOSPC' || cause.code === 'EDQUOT') throw full()
    throw new StoreError('IO', `cannot use the archive's scratch folder ${directory}: ${cause.message}`, { cause })
  }
  const ifMissing = (cause: NodeJS.ErrnoException): undefined => (cause.code === 'ENOENT' ? undefined : fail(cause))
  const remove = (name: string): Promise<void> => rm(pathOf(name), { force: true }).catch(fail)
  return {
    write: async (name, pieces) => {
      const bytes = Buffer.concat(pieces)
      await mkdir(directory, { recursive: true, mode: 0o700 }).catch(fail)
      const { free, total } = await spaceOf(directory).catch(fail)
      if (free - bytes.length < Math.min(total * reservedShare, reservedBytesMax)) throw full()
      await writeFile(pathOf(name), bytes, { mode: 0o600 }).catch(async (cause: NodeJS.ErrnoException) => {
        await remove(name)
        fail(cause)
      })
    },
    read: (name) => readFile(pathOf(name)).catch(ifMissing),
    remove,
    list: async (prefix) => {
      const names = (await readdir(directory).catch(ifMissing)) ?? []
      return names
        .filter((name) => name.startsWith(encodeURIComponent(prefix)))
        .map(decodeURIComponent)
        .toSorted()
    },
  }
}
