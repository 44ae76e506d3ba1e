/**
 * Copies a closed LevelDB without its logs, which gives the store as it was at its last flush. Tables never change, so
 * they are linked.
 */

import { copyFile, link, open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { emptyBytes, utf8 } from '../../base/bytes.ts'
import { createFiles, isThere } from '../fs/files.ts'
import { currentManifest, Damage, FilesInUse, followManifest } from './check.ts'
import { findManifest } from './repair.ts'
import { linksOf } from './tables/unchecked.ts'

/** False if the MANIFEST is damaged. The tables are not checked. */
export async function copyTables(from: string, to: string): Promise<boolean> {
  if (!(await isThere(from))) return false
  const names = await readdir(from)
  const manifest = await currentManifest(from, names).catch(() => findManifest(from, names))
  if (manifest === undefined) return false
  const inUse = new FilesInUse()
  try {
    await followManifest(from, manifest, inUse)
  } catch (error) {
    if (error instanceof Damage) return false
    throw error
  }
  const copy = createFiles(to)
  await copy.write(manifest, await readFile(join(from, manifest)))
  for (const name of [...inUse.tablesOf(names), ...linksOf(names)]) {
    await link(join(from, name), join(to, name)).catch(() => copySynced(join(from, name), join(to, name)))
  }
  await copy.write(`${String(inUse.firstLog).padStart(6, '0')}.log`, emptyBytes)
  await copy.write('CURRENT', utf8(`${manifest}\n`))
  return true
}

/** For a filesystem without hard links. */
async function copySynced(from: string, to: string): Promise<void> {
  await copyFile(from, to)
  const file = await open(to, 'r')
  try {
    await file.sync()
  } finally {
    await file.close()
  }
}
