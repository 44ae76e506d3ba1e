/** The paths that the unit can use. Another data directory is linked, so that all units and commands keep one path. */

import { existsSync, lstatSync, readlinkSync, rmdirSync, symlinkSync, unlinkSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { refusal } from '../../../server/start/inspect-disks.ts'
import { followLinks } from '../../node/disks/disk-paths.ts'
import { checkUsable } from '../checks/directories.ts'
import { entriesOf } from './ownership.ts'

/** PrivateTmp=, ProtectSystem= and ProtectHome= of the unit, and the filesystems of the kernel. */
const temporary = /^\/(tmp|var\/tmp)(?=\/|$)/
const protectedTree = /^\/(usr|etc|boot|efi|home|root|run|dev|proc|sys)(?=\/|$)/

/**
 * Throws USAGE. An operator may have opened a protected path to the unit, so only `claimed` paths, which would change
 * their owner, are refused there.
 */
export function checkSandbox(all: readonly string[], claimed: readonly string[]): void {
  for (const path of [...all, ...claimed]) {
    const [tree] = temporary.exec(path) ?? (claimed.includes(path) ? protectedTree.exec(path) : null) ?? []
    if (tree !== undefined)
      throw refusal(
        `the unit cannot keep data in ${tree}, so it cannot use ${path}: name a place such as /srv, and move any data there with mv`,
      )
  }
}

/** True if the package is installed, its unit has no cluster yet, and it can use `dir`. */
export function canAdopt(installed: string, dir: string): boolean {
  if (temporary.test(dir) || protectedTree.test(dir)) return false
  try {
    return existsSync(installed) && entriesOf(installed).length === 0
  } catch {
    // This user may not read it.
    return false
  }
}

function isLink(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true
}

/** True if `installed` must become a link to `dir`. Throws USAGE if it is in use. */
export async function needsLink(installed: string, dir: string): Promise<boolean> {
  const target = isLink(installed) ? resolve(dirname(installed), readlinkSync(installed)) : installed
  await checkUsable('the data directory', target)
  const [now, wanted] = [await followLinks(target), await followLinks(dir)]
  if (dir === installed && target !== installed && !existsSync(target))
    throw refusal(`${installed} leads to ${target}, which is missing: mount it`)
  if (dir === installed || now === wanted) return false
  if (entriesOf(installed).length === 0 && !wanted.startsWith(`${installed}/`)) return true
  throw refusal(`the unit has its data directory in ${now}, and runs only one server: leave out --data`)
}

export function link(installed: string, dir: string): void {
  if (isLink(installed)) unlinkSync(installed)
  else if (existsSync(installed)) rmdirSync(installed)
  symlinkSync(dir, installed)
}
