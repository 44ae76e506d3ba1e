/**
 * Scans an open or closed LevelDB for corruption, one file at a time. It is for stores that cannot be rebuilt, so
 * unlike check.ts it does not report what a crash can leave behind.
 *
 * LevelDB ignores a torn last MANIFEST record, and so does this scan. The earlier records may name files that were
 * since deleted. LevelDB treats a missing log as empty and would silently lose writes, so missing files are reported.
 *
 * LevelDB also silently skips a damaged log record. The owner syncs each write before the next, so damage at the end of
 * the log is a torn write, and damage before another write is corruption.
 */

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { concatBytes, emptyBytes } from '../../base/bytes.ts'
import { byNumber, checkTableFile, Damage, FilesInUse, piecesOf, readManifest } from './check.ts'
import { isUnfinished } from './database.ts'
import { checkCompacted } from './tables/unchecked.ts'

/** A batch begins with the sequence number of its first write, u64, and the number of its writes, u32. */
const batchHeaderBytes = 12

/** Yields a message for each damaged file and undefined for each intact one. `isOpen`: the store is in use. */
export async function* findCorruption(directory: string, isOpen: boolean): AsyncGenerator<string | undefined> {
  const names = (await orMissing(readdir(directory))) ?? []
  if (await isUnfinished(directory)) return
  const files = new FilesInUse()
  // LevelDB creates CURRENT first. Without it, LevelDB would treat the newest log as the whole store.
  const lacksCurrent = !isOpen && !names.includes('CURRENT') && names.some((name) => /^\d+\.(log|ldb|sst)$/.test(name))
  if (lacksCurrent) yield 'CURRENT is missing'
  const ofManifest = await damageOf(readManifest(directory, names, files))
  // The MANIFEST was complete up to its first log number before CURRENT named it, so this is no torn write.
  if (!isOpen && names.includes('CURRENT') && files.firstLog === 0 && ofManifest !== undefined) yield ofManifest
  // An open store builds its next table from the memtable, so its log does not matter.
  if (!isOpen) {
    yield (await damageOf(checkLogs(directory, names, files))) ??
      (await damageOf(checkCompacted(directory, names, files)))
    const present = new Set(files.tablesOf(names).map((name) => Number.parseInt(name, 10)))
    for (const number of files.tables.keys()) if (!present.has(number)) yield `the table ${number}.ldb is missing`
  }
  for (const name of files.tablesOf(names)) {
    yield await damageOf(orMissing(checkTableFile(join(directory, name), name, Number.POSITIVE_INFINITY)))
  }
}

/** Undefined if the file is missing: compaction may delete a table at any time. */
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
 * Throws for log damage that a later write follows, and for a gap between writes, as an emptied log leaves.
 * Also throws if `firstLog` is missing: it is created before the MANIFEST names it, and deleted only after the
 * MANIFEST names another.
 */
export async function checkLogs(directory: string, names: readonly string[], files: FilesInUse): Promise<void> {
  const { firstLog } = files
  let next = files.lastSequence + 1
  let head: Uint8Array = emptyBytes
  let damage: Damage | undefined
  const numbers = names.filter((name) => name.endsWith('.log')).map((name) => Number.parseInt(name, 10))
  if (firstLog > 0 && !numbers.includes(firstLog)) throw new Damage(`the log ${firstLog}.log is missing`)
  const logs = names.filter((name) => /^\d+\.log$/.test(name) && Number.parseInt(name, 10) >= firstLog).sort(byNumber)
  for (const name of logs) {
    for (const piece of piecesOf(await readFile(join(directory, name)))) {
      if (piece instanceof Damage) damage ??= new Damage(`${name}: ${piece.message}`)
      else if (piece.begins && damage !== undefined) throw damage
      if (piece instanceof Damage || damage !== undefined) continue
      if (piece.begins) head = piece.content
      else if (head.length < batchHeaderBytes) head = concatBytes([head, piece.content])
      if (!piece.ends || head.length < batchHeaderBytes) continue
      const view = new DataView(head.buffer, head.byteOffset, batchHeaderBytes)
      const first = Number(view.getBigUint64(0, true))
      if (first > next) throw new Damage(`${name}: the writes ${next} to ${first - 1} are missing`)
      next = first + view.getUint32(8, true)
    }
  }
}
