/** The driver with which `holdfast server` and its storage nodes look at the path of a disk before they use it. */

import { access, constants, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { shellWord } from '../../../base/shell-word.ts'
import { extentNumberOf } from '../../../drivers/fs/extent-names.ts'
import { createFiles } from '../../../drivers/fs/files.ts'
import { createNodeClock } from '../../../drivers/system/clock.ts'
import { createXxHasher } from '../../../drivers/system/hasher.ts'
import { systemCode } from '../../../model/disks/file-errors.ts'
import type { DiskPaths, DisksEnv } from '../../../server/start/inspect-disks.ts'
import { identityGone } from '../../../storage/engine/recovery/identity-file.ts'
import { rejectForeignFiles, withOwner } from '../disk-directory.ts'
import { onDisk, portOnDisk, readGuarded } from './hung-disks.ts'
import { missingMount, readMountTables } from './mounts.ts'

/** Resolves the symbolic links of the part that exists. */
export async function followLinks(path: string): Promise<string> {
  try {
    return await realpath(path)
  } catch {
    return dirname(path) === path ? path : join(await followLinks(dirname(path)), basename(path))
  }
}

async function writeProblem(path: string): Promise<string | undefined> {
  let nearest = path
  while (!(await stat(nearest).then(Boolean, () => false))) nearest = dirname(nearest)
  const found = await stat(nearest)
  if (!found.isDirectory()) return `cannot be used: ${nearest} is a file`
  try {
    await access(nearest, constants.R_OK | constants.W_OK | constants.X_OK)
    return undefined
  } catch (error) {
    if (systemCode(error) === 'EROFS') return 'is on a read-only filesystem: check it, and mount it for writing'
    const user = process.geteuid?.() ?? 0
    const fix = found.uid === user ? `chmod u+rwx ${shellWord(nearest)}` : `chown ${user} ${shellWord(path)}`
    return `is not writable for user ${user}: check that it exists and is mounted, and then run "${fix}"`
  }
}

export const diskPaths: DiskPaths = {
  files: (path) => {
    const files = createFiles(path)
    const explain = async (error: unknown): Promise<never> => {
      throw await withOwner(path, error)
    }
    return { ...portOnDisk(path, files), read: (name) => readGuarded(path, () => files.read(name).catch(explain)) }
  },
  checkEmpty: (path) =>
    readGuarded(path, async () => {
      await rejectForeignFiles(path, 'mount the right disk there, or give --disk another directory')
      if ((await createFiles(path).list()).some((name) => extentNumberOf(name) !== undefined)) throw identityGone(path)
    }),
  missingMount: async (path) => {
    const tables = readMountTables()
    return tables && (await onDisk(path, () => missingMount(path, tables.fstab, tables.mounts, followLinks)))
  },
  writeProblem: (path) => onDisk(path, () => writeProblem(path)),
  realPath: (path) => onDisk(path, () => followLinks(path)),
}

export async function createDisksEnv(): Promise<DisksEnv> {
  return { clock: createNodeClock(), hasher: await createXxHasher(), paths: diskPaths }
}
