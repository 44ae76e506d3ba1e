/**
 * Makes a damaged LevelDB one that opens again, without the records that cannot be read.
 *
 * A block of a table that does not match its checksum becomes an empty one of the same length, a table without its index an
 * empty table: LevelDB finds nothing there, and every other block stays where the MANIFEST and the index say. LevelDB's own
 * repair is of no use for this: it does not look at checksums, and takes the damage into new tables with good ones. What is damaged in a log LevelDB
 * leaves out by itself when it opens.
 *
 * What was lost may show an older version again, of which a deeper table has a copy.
 *
 * A lost CURRENT is written again: LevelDB removes older MANIFESTs and the files that only they name when a new one is in force.
 */

import { link, mkdir, open, readdir, readFile, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32c } from '../../base/crc32c.ts'
import type { KvMended } from '../../ports/kv.ts'
import {
  blockAt,
  byNumber,
  currentManifest,
  Damage,
  FilesInUse,
  followManifest,
  footerBytes,
  type Handle,
  handleAt,
  handlesOf,
  masked,
  piecesOf,
  tableMagic,
  trailerBytes,
} from './check.ts'
import { checkLogs } from './corruption-scan.ts'

/** What a disk gives or refuses as a whole. */
const sectorBytes = 4096
/** An empty block: the number of its restart points, which is 0. */
const emptyBlockBytes = 4

/** What was given up of a table. */
interface Loss {
  readonly what: string
  /** Its first keys may be among it. */
  readonly first: boolean
}

/** LevelDB takes a block without restart points for one without entries, whatever its length. */
function emptyBlock(table: Buffer, { offset, size }: Handle): void {
  table.fill(0, offset, offset + size + trailerBytes)
  table.writeUInt32LE(masked(crc32c(table, 0, offset, offset + size + 1)), offset + size + 1)
}

function putFooter(table: Buffer, meta: Handle, index: Handle): void {
  const footer = table.subarray(table.length - footerBytes).fill(0)
  let at = 0
  for (const number of [meta.offset, meta.size, index.offset, index.size]) {
    let rest = number
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) footer[at++] = (rest % 0x80) + 0x80
    footer[at++] = rest
  }
  tableMagic.copy(footer, footerBytes - tableMagic.length)
}

function emptyTable(table: Buffer): void {
  const index = { offset: table.length - footerBytes - trailerBytes - emptyBlockBytes, size: emptyBlockBytes }
  const meta = { offset: 0, size: index.offset - trailerBytes }
  emptyBlock(table, meta)
  emptyBlock(table, index)
  putFooter(table, meta, index)
}

async function isDamaged(work: Promise<unknown>): Promise<boolean> {
  try {
    await work
    return false
  } catch (error) {
    if (error instanceof Damage) return true
    throw error
  }
}

/** Makes a table sound in memory. Undefined when it was. */
async function mendTable(table: Buffer): Promise<Loss | undefined> {
  const block = (handle: Handle, unpacked: boolean): Promise<Uint8Array> =>
    blockAt((at, length) => Promise.resolve(table.subarray(at, at + length)), handle, table.length, unpacked)
  const footer = table.subarray(table.length - footerBytes)
  let meta: Handle
  let index: Handle
  let data: readonly Handle[]
  try {
    if (!tableMagic.equals(footer.subarray(footerBytes - tableMagic.length))) throw new Damage('its footer is damaged')
    const first = handleAt(footer, 0)
    meta = first
    index = handleAt(footer, first.end)
    data = handlesOf(await block(index, true))
  } catch (error) {
    if (!(error instanceof Damage)) throw error
    emptyTable(table)
    return { what: 'all its records', first: true }
  }
  const lost: Handle[] = []
  for (const handle of data) if (await isDamaged(block(handle, false))) lost.push(handle)
  for (const handle of lost) emptyBlock(table, handle)
  const checkFilter = async (): Promise<void> => {
    for (const filter of handlesOf(await block(meta, true))) await block(filter, false)
  }
  const last = data.at(-1)
  const dataEnd = last === undefined ? 0 : last.offset + last.size + trailerBytes
  const withoutFilter = await isDamaged(checkFilter())
  if (withoutFilter) {
    // It only saves reads. One empty block takes the place of the filter and of what names it.
    const rest = { offset: dataEnd, size: index.offset - trailerBytes - dataEnd }
    emptyBlock(table, rest)
    putFooter(table, rest, index)
  }
  if (lost.length === 0) return withoutFilter ? { what: 'nothing but its filter', first: false } : undefined
  return { what: `the records of ${lost.length} of ${data.length} blocks`, first: lost[0] === data[0] }
}

/** `size` bytes of the file, with zeros where it has none or the disk does not give them. */
async function readWhatIsThere(path: string, size: number): Promise<Buffer> {
  const bytes = Buffer.alloc(size)
  try {
    const file = await open(path, 'r')
    try {
      const read = async (at: number, length: number): Promise<void> => {
        try {
          await file.read(bytes, at, length, at)
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code !== 'EIO') throw error
          if (length <= sectorBytes) return
          for (let next = at; next < at + length; next += sectorBytes) {
            await read(next, Math.min(sectorBytes, at + length - next))
          }
        }
      }
      await read(0, size)
    } finally {
      await file.close()
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
  return bytes
}

async function syncAt(path: string): Promise<void> {
  const handle = await open(path, 'r')
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}

/** Keeps the store as it is under another name: links, because no file of it is changed in place. */
async function keepCopy(directory: string, names: readonly string[]): Promise<string> {
  for (let number = 1; ; number++) {
    const copy = `${directory}.damaged-${number}`
    try {
      await mkdir(copy)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EEXIST') continue
      throw error
    }
    for (const name of names) if (name !== 'LOCK') await link(join(directory, name), join(copy, name))
    await syncAt(copy)
    return copy
  }
}

async function replaceFile(path: string, bytes: Uint8Array): Promise<void> {
  const file = await open(`${path}.mended`, 'w')
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
  await rename(`${path}.mended`, path)
}

/** True when something was written since the last table was made. */
async function hasLoggedWrites(directory: string, names: readonly string[], firstLog: number): Promise<boolean> {
  for (const name of names) {
    if (!/^\d+\.log$/.test(name) || Number.parseInt(name, 10) < firstLog) continue
    for (const piece of piecesOf(await readFile(join(directory, name)))) {
      if (!(piece instanceof Damage) && piece.ends) return true
    }
  }
  return false
}

/** The newest MANIFEST that is whole and names only files that are there: what a lost CURRENT named. Undefined when there is none. */
async function findManifest(directory: string, names: readonly string[]): Promise<string | undefined> {
  const numbers = new Set(
    names.filter((name) => /^\d+\.(ldb|sst|log)$/.test(name)).map((name) => Number.parseInt(name, 10)),
  )
  const manifests = names.filter((name) => /^MANIFEST-\d+$/.test(name))
  for (const name of manifests.toSorted((a, b) => byNumber(b.slice(9), a.slice(9)))) {
    const files = new FilesInUse()
    if (await isDamaged(followManifest(directory, name, files))) continue
    if ([...files.tables.keys(), files.firstLog].every((number) => numbers.has(number))) return name
  }
  return undefined
}

/**
 * Mends the closed LevelDB in `directory`; with `dry` it only says what would be given up. Throws `Damage` when the MANIFEST is damaged: what belongs
 * to the store is not known then.
 */
export async function mendLevel(directory: string, dry: boolean): Promise<KvMended> {
  const names = await readdir(directory)
  const files = new FilesInUse()
  const found = (await isDamaged(currentManifest(directory, names))) ? await findManifest(directory, names) : undefined
  await followManifest(directory, found ?? (await currentManifest(directory, names)), files)
  const lost: string[] = []
  let firstLost = false
  let copy: string | undefined
  if (found !== undefined) {
    lost.push(`CURRENT: nothing but the name ${found}, which is known again: no record is lost with it`)
    if (!dry) {
      copy = await keepCopy(directory, names)
      await replaceFile(join(directory, 'CURRENT'), Buffer.from(`${found}\n`))
    }
  }
  try {
    await checkLogs(directory, names, files.firstLog)
  } catch (error) {
    if (!(error instanceof Damage)) throw error
    lost.push(`${error.message}: what was written there`)
  }
  for (const [number, size] of files.tables) {
    const name =
      names.find((one) => /\.(ldb|sst)$/.test(one) && Number.parseInt(one, 10) === number) ??
      `${String(number).padStart(6, '0')}.ldb`
    const table = await readWhatIsThere(join(directory, name), size)
    const loss = await mendTable(table)
    if (loss === undefined) continue
    lost.push(`${name}: ${loss.what}`)
    firstLost ||= loss.first
    if (dry) continue
    copy ??= await keepCopy(directory, names)
    await replaceFile(join(directory, name), table)
  }
  if (copy !== undefined) await syncAt(directory)
  else if (!dry && lost.length > 0) copy = await keepCopy(directory, names)
  return { lost, copy, firstLost: firstLost && !(await hasLoggedWrites(directory, names, files.firstLog)) }
}
