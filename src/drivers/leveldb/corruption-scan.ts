/**
 * Looks for bytes of a LevelDB that changed on disk, whether or not somebody has it open, a file at a time.
 *
 * For stores whose owner cannot make them anew at any doubt: what a crash may leave is no rot here, other than in
 * check.ts. A MANIFEST that ends within a record is as good as one that ends before it: LevelDB goes by the same
 * records. They may name tables and a log that were removed since. A log that is missing LevelDB takes for an empty one: so a store would
 * open without what was written since an earlier record, if its last one is damaged.
 *
 * LevelDB drops a write that is damaged in its log without a word and goes on with those behind it. The owner makes each write
 * durable before it begins the next: so damage at the end is a write that a crash tore, and damage that others follow is rot.
 */

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { byNumber, checkTableFile, Damage, FilesInUse, piecesOf, readManifest } from './check.ts'

/** Gives one line for each file that is damaged, and undefined for one that is not. `isOpen`: somebody writes to the store now. */
export async function* findRot(directory: string, isOpen: boolean): AsyncGenerator<string | undefined> {
  const names = (await orMissing(readdir(directory))) ?? []
  const files = new FilesInUse()
  // LevelDB makes CURRENT before anything else: without it, it would take the newest log for all that there ever was.
  const isBeheaded = !isOpen && !names.includes('CURRENT') && names.some((name) => /^\d+\.(log|ldb|sst)$/.test(name))
  if (isBeheaded) yield 'CURRENT is missing'
  const ofManifest = await damageOf(readManifest(directory, names, files))
  // Up to the record that first names a log it was whole before CURRENT named it: no crash tore that.
  if (!isOpen && names.includes('CURRENT') && files.firstLog === 0 && ofManifest !== undefined) yield ofManifest
  // What is in the log of an open store is in memory too, and that is what the next table is made of.
  if (!isOpen) {
    yield await damageOf(checkLogs(directory, names, files.firstLog))
    const present = new Set(names.map((name) => Number.parseInt(name, 10)))
    for (const number of files.tables.keys()) if (!present.has(number)) yield `the table ${number}.ldb is missing`
  }
  for (const name of files.tablesOf(names)) {
    yield await damageOf(orMissing(checkTableFile(join(directory, name), name, Number.POSITIVE_INFINITY)))
  }
}

/** Undefined when there is no such file: a table may be merged away at any time. */
async function orMissing<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

async function damageOf(work: Promise<unknown>): Promise<string | undefined> {
  try {
    await work
    return undefined
  } catch (error) {
    if (error instanceof Damage) return error.message
    if ((error as NodeJS.ErrnoException).code === 'EIO') return `a file cannot be read: ${String(error)}`
    throw error
  }
}

/**
 * Throws the first damage in the logs that a later write follows. The first of them is made before the MANIFEST names it, and removed after
 * that names another.
 */
export async function checkLogs(directory: string, names: readonly string[], firstLog: number): Promise<void> {
  let damage: Damage | undefined
  const numbers = names.filter((name) => name.endsWith('.log')).map((name) => Number.parseInt(name, 10))
  if (firstLog > 0 && !numbers.includes(firstLog)) throw new Damage(`the log ${firstLog}.log is missing`)
  const logs = names.filter((name) => /^\d+\.log$/.test(name) && Number.parseInt(name, 10) >= firstLog).sort(byNumber)
  for (const name of logs) {
    for (const piece of piecesOf(await readFile(join(directory, name)))) {
      if (piece instanceof Damage) damage ??= new Damage(`${name}: ${piece.message}`)
      else if (piece.begins && damage !== undefined) throw damage
    }
  }
}
