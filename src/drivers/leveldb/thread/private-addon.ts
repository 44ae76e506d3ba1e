/**
 * Gives this thread a LevelDB of its own. LevelDB compacts all its stores on one background thread, so a hung disk would
 * stall every other index, and the metadata too. That thread is a static variable of the addon, and the dynamic linker
 * gives each file its own variables. So a copy of the file is loaded.
 */

import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { createRequire, Module } from 'node:module'
import { constants } from 'node:os'
import { dirname, join } from 'node:path'

/**
 * RTLD_NODELETE, for which Node.js has no constant. An exit ends the worker first, and would otherwise unload the copy while
 * LevelDB's background thread still runs its code.
 */
const noDelete = process.platform === 'darwin' ? 0x80 : 0x1000

function loadCopy(directory: string): void {
  const level = createRequire(import.meta.url).resolve('level')
  const classicLevel = createRequire(level).resolve('classic-level')
  const require = createRequire(classicLevel)
  const original = (require('node-gyp-build') as { path(directory: string): string }).path(dirname(classicLevel))
  const scratch = mkdtempSync(join(directory, 'holdfast-leveldb-'))
  try {
    const copy = join(scratch, 'leveldb.node')
    copyFileSync(original, copy)
    const addon = new Module(original)
    process.dlopen(addon, copy, constants.dlopen.RTLD_LAZY | noDelete)
    addon.loaded = true
    require.cache[original] = addon
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

/** Call it before `level` is imported. False if each of the directories is read-only, full or mounted with `noexec`. */
export function loadPrivateAddon(directories: readonly string[]): boolean {
  return directories.some((directory) => {
    try {
      loadCopy(directory)
      return true
    } catch {
      return false
    }
  })
}
