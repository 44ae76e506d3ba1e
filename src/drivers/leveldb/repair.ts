/**
 * Repairs a damaged LevelDB by dropping its unreadable records. Older versions of lost keys may reappear from deeper
 * levels.
 *
 * A corrupt block is replaced by an empty block of the same length, and a table without an index by an empty table, so
 * all offsets stay valid. LevelDB's own repair ignores checksums and would copy the damage into tables with valid ones.
 * LevelDB skips damaged log records itself.
 *
 * A lost CURRENT can be rewritten, because LevelDB deletes older MANIFESTs and their files once a new one is active.
 */

import { link, mkdir, open, readdir, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32c } from '../../base/crc32c.ts'
import type { KvRepairResult } from '../../ports/kv.ts'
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
import { checkCompacted, linksOf } from './tables/unchecked.ts'

/** The unit in which a disk read fails. */
const sectorBytes = 4096
/** An empty block: the number of its restart points, which is 0. */
const emptyBlockBytes = 4

/** What a repair dropped from a table. */
interface Loss {
  readonly what: string
  /** True if the table's first keys may be lost. */
  readonly first: boolean
}

/** LevelDB treats a block without restart points as empty, whatever its length. */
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

/** Repairs a table in memory. Undefined if it was intact. */
async function repairTable(table: Buffer): Promise<Loss | undefined> {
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
    // The filter is only an optimization. One empty block replaces it and the metaindex block.
    const rest = { offset: dataEnd, size: index.offset - trailerBytes - dataEnd }
    emptyBlock(table, rest)
    putFooter(table, rest, index)
  }
  if (lost.length === 0) return withoutFilter ? { what: 'nothing but its filter', first: false } : undefined
  return { what: `the records of ${lost.length} of ${data.length} blocks`, first: lost[0] === data[0] }
}

/** Reads `size` bytes of a file, with zeros for missing or unreadable parts. */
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

/** Saves the store under another name. Hard links suffice, because no file is modified in place. */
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

/** Finds the MANIFEST that a lost CURRENT named: the newest intact one whose files all exist. */
export async function findManifest(directory: string, names: readonly string[]): Promise<string | undefined> {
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
 * Repairs the closed LevelDB in `directory`. With `dry` it only reports the losses. Throws `Damage` if the MANIFEST is
 * damaged, because the store's files are then unknown.
 */
export async function repairLevel(directory: string, dry: boolean): Promise<KvRepairResult> {
  const names = await readdir(directory)
  const files = new FilesInUse()
  const found = (await isDamaged(currentManifest(directory, names))) ? await findManifest(directory, names) : undefined
  await followManifest(directory, found ?? (await currentManifest(directory, names)), files)
  const lost: string[] = []
  let firstLost = false
  let copy: string | undefined
  if (found !== undefined) {
    lost.push(`CURRENT: only the name ${found}, which was recovered: no record is lost`)
    if (!dry) {
      copy = await keepCopy(directory, names)
      await replaceFile(join(directory, 'CURRENT'), Buffer.from(`${found}\n`))
    }
  }
  try {
    await checkLogs(directory, names, files)
  } catch (error) {
    if (!(error instanceof Damage)) throw error
    lost.push(`${error.message}: the writes in that log`)
  }
  if (await isDamaged(checkCompacted(directory, names, files)))
    lost.push('a damaged table was compacted: some of its records')
  for (const [number, size] of files.tables) {
    const name =
      names.find((one) => /\.(ldb|sst)$/.test(one) && Number.parseInt(one, 10) === number) ??
      `${String(number).padStart(6, '0')}.ldb`
    const table = await readWhatIsThere(join(directory, name), size)
    const loss = await repairTable(table)
    if (loss === undefined) continue
    lost.push(`${name}: ${loss.what}`)
    firstLost ||= loss.first
    if (dry) continue
    copy ??= await keepCopy(directory, names)
    await replaceFile(join(directory, name), table)
  }
  if (copy !== undefined) await syncAt(directory)
  else if (!dry && lost.length > 0) copy = await keepCopy(directory, names)
  if (!dry) for (const name of linksOf(names)) await rm(join(directory, name))
  return { lost, copy, firstLost: firstLost && !(await hasLoggedWrites(directory, names, files.firstLog)) }
}
