/** Checks the paths of an export, and makes its scratch folder. Nothing is written in or below a source. */

import { lstat, mkdtemp, readdir, rm, stat } from 'node:fs/promises'
import { hostname } from 'node:os'
import { dirname, join } from 'node:path'
import { fileError } from '../../cli/data/local/files.ts'
import { quotePath } from '../../cli/data/local/names.ts'
import { extentNumberOf } from '../../drivers/fs/extent-names.ts'
import { systemCode } from '../../model/disks/file-errors.ts'
import { StoreError } from '../../model/errors.ts'
import { diskIdentityCopyName, diskIdentityName } from '../../model/identity-names.ts'
import { backupFolderName } from '../../server/backups/names.ts'
import { followLinks } from '../node/disks/disk-paths.ts'

const diskEntries: readonly string[] = [diskIdentityName, diskIdentityCopyName, backupFolderName]
const scratchPrefix = `holdfast-export-${hostname().replace(/\W/g, '_')}-`

function isDisk(names: readonly string[]): boolean {
  return names.some((name) => diskEntries.includes(name) || extentNumberOf(name) !== undefined)
}

/** The same for all paths of one directory, also through a bind mount. Undefined if it does not exist. */
async function identityOf(path: string): Promise<string | undefined> {
  const found = await stat(path, { bigint: true }).catch(() => undefined)
  return found && `${found.dev}:${found.ino}`
}

async function notDisk(path: string, names: readonly string[]): Promise<StoreError> {
  let advice = 'check that it is mounted, and name buckets before --disk'
  for (const name of names.slice(0, 100)) {
    if (isDisk(await readdir(join(path, name)).catch(() => []))) advice = `give ${quotePath(join(path, name))}`
  }
  return new StoreError('NOT_FOUND', `${quotePath(path)} is not a data disk of Holdfast: ${advice}`)
}

/** Each directory once. Throws NOT_FOUND for one that is no disk, and IO. */
export async function diskPathsOf(given: readonly string[]): Promise<string[]> {
  const paths = new Map<string | undefined, string>()
  for (const path of given) {
    const names = await readdir(path).catch((error: unknown) => {
      if (['ENOENT', 'ENOTDIR'].includes(systemCode(error) ?? '')) return []
      throw fileError(error, `read the disk ${quotePath(path)}`)
    })
    if (!isDisk(names)) throw await notDisk(path, names)
    paths.set(await identityOf(path), await followLinks(path))
  }
  return [...paths.values()]
}

/** `inner` has no symbolic link, and need not exist. */
async function isWithin(inner: string, outer: string): Promise<boolean> {
  const wanted = await identityOf(outer)
  for (let path = inner; wanted !== undefined; path = dirname(path)) {
    if ((await identityOf(path)) === wanted) return true
    if (path === dirname(path)) break
  }
  return false
}

/** Resolves to the path without symbolic links. Throws USAGE if it lies in a source. */
export async function outsideOf(sources: readonly string[], option: string, given: string): Promise<string> {
  // Twice, because a ".." after a missing directory may lead back to a link.
  const path = await followLinks(await followLinks(given.startsWith('/') ? given : `${process.cwd()}/${given}`))
  for (const source of sources) {
    if (!(await isWithin(path, source))) continue
    const problem = `${quotePath(given)} is inside ${quotePath(source)}, which an export must not change`
    throw new StoreError('USAGE', `${problem}: give ${option} a directory elsewhere`)
  }
  return path
}

/** Throws USAGE if a source lies in the target, where a key could name its files. */
export async function checkHoldsNoSource(target: string, sources: readonly string[]): Promise<void> {
  for (const source of sources) {
    if (!(await isWithin(await followLinks(source), target))) continue
    throw new StoreError(
      'USAGE',
      `${quotePath(target)} contains ${quotePath(source)}: give --into a directory elsewhere`,
    )
  }
}

function hasEnded(pid: number): boolean {
  try {
    return !process.kill(pid, 0)
  } catch (error) {
    return systemCode(error) === 'ESRCH'
  }
}

/** Only its owner can read it. It also removes the folders of this user's exports that were killed. */
export async function makeScratch(parent: string): Promise<string> {
  try {
    for (const name of await readdir(parent)) {
      const pid = name.startsWith(scratchPrefix)
        ? /^(\d+)-\w{6}$/.exec(name.slice(scratchPrefix.length))?.[1]
        : undefined
      if (pid === undefined || !hasEnded(Number(pid))) continue
      const path = join(parent, name)
      const isOwn = (await lstat(path).catch(() => undefined))?.uid === process.geteuid?.()
      if (isOwn) await rm(path, { recursive: true, force: true })
    }
    return await mkdtemp(join(parent, `${scratchPrefix}${process.pid}-`))
  } catch (error) {
    throw fileError(error, `make a folder in ${quotePath(parent)} (--scratch)`)
  }
}
