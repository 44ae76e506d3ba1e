/**
 * Verifies the files of a closed LevelDB, read-only and without LevelDB (formats: its doc/table_format.md and
 * doc/log_format.md).
 *
 * As Node opens it, LevelDB verifies neither its tables nor the end of its MANIFEST, so a flipped bit makes keys vanish
 * silently. This file checks the CRC32C of every table block and MANIFEST record. LevelDB checks its own log; a loss
 * there only sends the store's owner back to its last surviving checkpoint.
 *
 * Only tables in the MANIFEST are checked, because a crash during compaction leaves a harmless partial table. A
 * MANIFEST torn by a power cut is reported as damaged, because the two cases look the same.
 */

import { open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setImmediate as turn } from 'node:timers/promises'
import { crc32c } from '../../base/crc32c.ts'
import type { KvCheckOptions, KvSpan } from '../../ports/kv.ts'
import { type Crc32, nativeCrc32c } from '../digests/native-crc32c.ts'

export const logBlockBytes: number = 32 * 1024
/** The sequence number and type after each key of a table. */
export const keyTagBytes = 8
const recordHeaderBytes = 7
export const footerBytes = 48
/** Compression type and checksum after each table block. */
export const trailerBytes = 5
export const tableMagic: Buffer = Buffer.from('57fb808b247547db', 'hex')
const snappyType = 1
/** Log fragment types: a whole record, its first part, its last part. */
const fullType = 1
const firstType = 2
const lastType = 4
/** Tags of a MANIFEST record. The other tags hold plain numbers: previous log, next file and last sequence. */
const editTag = { comparator: 1, firstLog: 2, lastSequence: 4, compactPointer: 5, deletedFile: 6, newFile: 7 } as const
const editNumbers: ReadonlySet<number> = new Set([3, 4, 9])
/** Bytes checked before yielding to the event loop: about half a millisecond. */
const turnBytes = 512 * 1024
/** Our tables have no larger blocks, so a greater length is damage. */
const tableBlockBytesMax = 64 * 1024 * 1024

/** Tables of a sampled span that are checked: about 16 MiB. */
const sampledMax = 8

export interface LevelCheck {
  /** One line; undefined when nothing is damaged. */
  readonly damage: string | undefined
  readonly tables: number
  readonly bytes: number
  /** Bytes of tables whose data was left out because of `dataBytesMax`. */
  readonly unchecked: number
}

/** Native from the first large table on. Small tables do not repay the time to load the package. */
let blockCrc: Crc32 = crc32c

export class Damage extends Error {}

/** A table as a MANIFEST record describes it. The keys end with their tags. */
export interface TableFacts {
  readonly level: number
  readonly number: number
  readonly bytes: number
  readonly smallest: Uint8Array
  readonly largest: Uint8Array
}

/** The live files according to a MANIFEST. */
export class FilesInUse {
  /** Table sizes by file number. */
  readonly tables = new Map<number, number>()
  /** The first and the last key of each table. */
  readonly bounds = new Map<number, readonly Uint8Array[]>()
  /** Logs from this number on hold writes that are not yet in a table. */
  firstLog = 0
  /** The sequence number of the last write when `firstLog` was recorded. That log begins with the next, or earlier. */
  lastSequence = 0

  /** True if all keys of the table `name` lie in `span`. */
  isWithin(name: string, { gte, lt }: KvSpan): boolean {
    const bounds = this.bounds.get(Number.parseInt(name, 10))
    return bounds?.every((key) => Buffer.compare(key, gte) >= 0 && Buffer.compare(key, lt) < 0) === true
  }

  add({ number, bytes, smallest, largest }: TableFacts): void {
    this.tables.set(number, bytes)
    this.bounds.set(number, [smallest.subarray(0, -keyTagBytes), largest.subarray(0, -keyTagBytes)])
  }

  remove(number: number): void {
    this.tables.delete(number)
    this.bounds.delete(number)
  }

  /** Those of `names` that are tables in use, the newest first. */
  tablesOf(names: readonly string[]): string[] {
    return names
      .filter((name) => /^\d+\.(ldb|sst)$/.test(name) && this.tables.has(Number.parseInt(name, 10)))
      .sort(byNumber)
      .reverse()
  }
}

/** Sorts file names numerically. They get longer from a million on, so string order would be wrong. */
export function byNumber(a: string, b: string): number {
  return Number.parseInt(a, 10) - Number.parseInt(b, 10)
}

export function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0
}

/** A varint at `at`: value and the place after it. */
function varint(bytes: Uint8Array, at: number): { value: number; end: number } {
  let value = 0
  for (let i = 0, scale = 1; i < 8; i++, scale *= 128) {
    const byte = bytes[at + i]
    if (byte === undefined) break
    value += (byte & 0x7f) * scale
    if (byte < 0x80) return { value, end: at + i + 1 }
  }
  throw new Damage('a number is cut off')
}

function littleEndian(bytes: Uint8Array, at: number, count: number): number {
  let value = 0
  for (let i = count - 1; i >= 0; i--) value = value * 256 + (bytes[at + i] ?? 0)
  return value
}

/** Decompresses a snappy block. */
function unpack(bytes: Uint8Array): Uint8Array {
  const head = varint(bytes, 0)
  if (head.value > tableBlockBytesMax) throw new Damage('a block is too large')
  const out = new Uint8Array(head.value)
  let from = head.end
  let to = 0
  while (from < bytes.length) {
    const tag = bytes[from++] ?? 0
    const kind = tag & 3
    if (kind === 0) {
      const short = tag >> 2
      const length = (short < 60 ? short : littleEndian(bytes, from, short - 59)) + 1
      if (short >= 60) from += short - 59
      if (from + length > bytes.length || to + length > out.length) throw new Damage('a block does not unpack')
      // Most literals are too short to pay for a view.
      for (const end = to + length; to < end;) out[to++] = bytes[from++] as number
      continue
    }
    const length = kind === 1 ? ((tag >> 2) & 7) + 4 : (tag >> 2) + 1
    const backBytes = kind === 3 ? 4 : kind
    const back = (kind === 1 ? (tag >> 5) << 8 : 0) + littleEndian(bytes, from, backBytes)
    from += backBytes
    if (back === 0 || back > to || to + length > out.length) throw new Damage('a block does not unpack')
    for (let i = 0; i < length; i++, to++) out[to] = out[to - back] ?? 0
  }
  if (to !== out.length) throw new Damage('a block does not unpack')
  return out
}

export interface Handle {
  readonly offset: number
  readonly size: number
}

export function handleAt(bytes: Uint8Array, at: number): Handle & { end: number } {
  const offset = varint(bytes, at)
  const size = varint(bytes, offset.end)
  return { offset: offset.value, size: size.value, end: size.end }
}

/** The block handles in an index block. */
export function handlesOf(block: Uint8Array): Handle[] {
  const view = new DataView(block.buffer, block.byteOffset, block.byteLength)
  if (block.length < 4) throw new Damage('a block is too short')
  const restarts = view.getUint32(block.length - 4, true)
  // LevelDB treats this as an empty block, and repair.ts writes such blocks.
  if (restarts === 0) return []
  const entriesEnd = block.length - 4 * (restarts + 1)
  if (entriesEnd < 0) throw new Damage('a block is too short')
  const handles: Handle[] = []
  for (let at = 0; at < entriesEnd;) {
    const shared = varint(block, at)
    const rest = varint(block, shared.end)
    const length = varint(block, rest.end)
    handles.push(handleAt(block, length.end + rest.value))
    at = length.end + rest.value + length.value
  }
  return handles
}

type ReadAt = (offset: number, length: number) => Promise<Uint8Array>

/** Verifies a block and returns its content, decompressed if `unpacked` is set. */
export async function blockAt(
  read: ReadAt,
  { offset, size }: Handle,
  fileBytes: number,
  unpacked: boolean,
): Promise<Uint8Array> {
  if (offset + size + trailerBytes > fileBytes - footerBytes) throw new Damage('a block lies outside')
  return verifiedBlock(await read(offset, size + trailerBytes), { offset, size }, unpacked)
}

/** As `blockAt`, for a block that was read with its trailer. */
export function verifiedBlock(bytes: Uint8Array, { offset, size }: Handle, unpacked: boolean): Uint8Array {
  if (masked(blockCrc(bytes.subarray(0, size + 1), 0)) !== littleEndian(bytes, size + 1, 4))
    throw new Damage(`the block at ${offset} does not match its checksum`)
  const content = bytes.subarray(0, size)
  return unpacked && bytes[size] === snappyType ? unpack(content) : content
}

/** Checks one table; its data only when `whole`. */
async function checkTable(read: ReadAt, fileBytes: number, whole: boolean): Promise<void> {
  if (fileBytes < footerBytes) throw new Damage('it is too short')
  const footer = await read(fileBytes - footerBytes, footerBytes)
  if (!tableMagic.equals(footer.subarray(footerBytes - 8))) throw new Damage('its footer is damaged')
  const meta = handleAt(footer, 0)
  const index = handleAt(footer, meta.end)
  const filters = handlesOf(await blockAt(read, meta, fileBytes, true))
  const data = handlesOf(await blockAt(read, index, fileBytes, true))
  for (const filter of filters) await blockAt(read, filter, fileBytes, false)
  // Blocks are contiguous, so a gap reveals a corrupt handle.
  let next = 0
  for (const handle of [...data, ...filters, meta, index]) {
    if (handle.offset !== next) throw new Damage(`there is no block at ${next}`)
    next += handle.size + trailerBytes
  }
  if (next !== fileBytes - footerBytes) throw new Damage('its end is missing')
  if (!whole) return
  const bytes = await read(0, fileBytes)
  let sinceTurn = 0
  for (const handle of data) {
    verifiedBlock(bytes.subarray(handle.offset), handle, false)
    sinceTurn += handle.size
    if (sinceTurn < turnBytes) continue
    sinceTurn = 0
    await turn()
  }
}

/** A fragment of a log record. */
interface Piece {
  /** The first or the only one of its record. */
  readonly begins: boolean
  /** The last or the only one. */
  readonly ends: boolean
  readonly content: Uint8Array
}

/** The fragments of a file in LevelDB's log format. After damage it continues at the next block, as LevelDB does. */
export function* piecesOf(bytes: Uint8Array): Generator<Piece | Damage> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  for (let at = 0; at < bytes.length;) {
    const left = logBlockBytes - (at % logBlockBytes)
    if (left < recordHeaderBytes) {
      at += left
      continue
    }
    const end = at + recordHeaderBytes + (at + recordHeaderBytes <= bytes.length ? view.getUint16(at + 4, true) : 0)
    if (end > bytes.length || end - at > left || at + recordHeaderBytes > bytes.length) {
      yield new Damage(`it ends within the record at ${at}`)
      at += left
    } else if (masked(crc32c(bytes, 0, at + 6, end)) !== view.getUint32(at, true)) {
      yield new Damage(`the record at ${at} does not match its checksum`)
      at += left
    } else {
      const type = bytes[at + 6]
      const content = bytes.subarray(at + recordHeaderBytes, end)
      yield { begins: type === fullType || type === firstType, ends: type === fullType || type === lastType, content }
      at = end
    }
  }
}

/** The records of a file in LevelDB's log format. Throws on any damage, even at the end. */
function* recordsOf(bytes: Uint8Array): Generator<Uint8Array> {
  let pieces: Uint8Array[] = []
  for (const piece of piecesOf(bytes)) {
    if (piece instanceof Damage) throw piece
    pieces.push(piece.content)
    if (!piece.ends) continue
    yield Buffer.concat(pieces)
    pieces = []
  }
}

/** Applies one MANIFEST record to `files`. */
export function followEdit(edit: Uint8Array, files: FilesInUse): void {
  const { firstLog } = files
  let at = 0
  const number = (): number => {
    const { value, end } = varint(edit, at)
    at = end
    return value
  }
  const bytes = (): Uint8Array => {
    const length = number()
    at += length
    return edit.subarray(at - length, at)
  }
  while (at < edit.length) {
    const tag = number()
    if (tag === editTag.comparator) bytes()
    else if (tag === editTag.compactPointer) {
      number()
      bytes()
    } else if (tag === editTag.deletedFile) {
      number()
      files.remove(number())
    } else if (tag === editTag.newFile) {
      files.add({ level: number(), number: number(), bytes: number(), smallest: bytes(), largest: bytes() })
    } else if (tag === editTag.firstLog) files.firstLog = number()
    else if (tag === editTag.lastSequence && files.firstLog !== firstLog) files.lastSequence = number()
    else if (editNumbers.has(tag)) number()
    else throw new Damage(`a record has the unknown field ${tag}`)
  }
}

/** Name of the active MANIFEST. */
export async function currentManifest(directory: string, names: readonly string[]): Promise<string> {
  if (!names.includes('CURRENT')) throw new Damage('CURRENT is missing')
  const [, name] = /^(MANIFEST-\d+)\n$/.exec(await readFile(join(directory, 'CURRENT'), 'latin1')) ?? []
  if (name === undefined || !names.includes(name)) throw new Damage('CURRENT names no file that is there')
  return name
}

/** Applies the active MANIFEST to `files`. If it throws, the records before the damage are applied. */
export async function readManifest(directory: string, names: readonly string[], files: FilesInUse): Promise<void> {
  await followManifest(directory, await currentManifest(directory, names), files)
}

/** Like `readManifest`, for the MANIFEST `name`. */
export async function followManifest(directory: string, name: string, files: FilesInUse): Promise<void> {
  try {
    const bytes = await readFile(join(directory, name))
    if (bytes.length === 0) throw new Damage('it is empty')
    for (const edit of recordsOf(bytes)) followEdit(edit, files)
  } catch (error) {
    if (error instanceof Damage) throw new Damage(`${name}: ${error.message}`)
    throw error
  }
}

/** Call it before verifying the blocks of a table of this size. */
export async function prepareChecksums(tableBytes: number): Promise<void> {
  if (tableBytes > turnBytes) blockCrc = (await nativeCrc32c()) ?? crc32c
}

/** Checks a table, its data only when that is no longer than `dataBytesLeft`. */
export async function checkTableFile(
  path: string,
  name: string,
  dataBytesLeft: number,
): Promise<{ size: number; whole: boolean }> {
  const file = await open(path, 'r')
  try {
    const { size } = await file.stat()
    const whole = size <= dataBytesLeft
    await prepareChecksums(size)
    const all = whole ? await file.readFile() : undefined
    const read: ReadAt = async (offset, length) => {
      const bytes = all?.subarray(offset, offset + length) ?? Buffer.alloc(length)
      const bytesRead = all === undefined ? (await file.read(bytes, 0, length, offset)).bytesRead : bytes.length
      if (bytesRead < length) throw new Damage('it ends early')
      return bytes
    }
    await checkTable(read, size, whole)
    return { size, whole }
  } catch (error) {
    // Other errors are not damage: an intact table also fails to check when memory is short.
    if (error instanceof Damage) throw new Damage(`${name}: ${error.message}`)
    throw error
  } finally {
    await file.close()
  }
}

/**
 * Checks a closed LevelDB: CURRENT, the MANIFEST, the structure of every table, and up to `dataBytesMax` of table data.
 * A missing or empty directory passes. `io` wraps the reads of each file. The older tables within `sampled` are not opened.
 */
export async function checkLevel(
  directory: string,
  dataBytesMax: number,
  io: NonNullable<KvCheckOptions['io']> = (read) => read(),
  sampled?: KvSpan,
): Promise<LevelCheck> {
  let names: string[] = []
  try {
    names = await io(() => readdir(directory))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
  let tables = 0
  let bytes = 0
  let unchecked = 0
  try {
    if (!names.some((name) => /^(CURRENT|MANIFEST-\d+|\d+\.(ldb|sst|log))$/.test(name))) {
      return { damage: undefined, tables, bytes, unchecked }
    }
    const files = new FilesInUse()
    await io(() => readManifest(directory, names, files))
    let samples = 0
    for (const name of files.tablesOf(names)) {
      if (sampled !== undefined && files.isWithin(name, sampled) && ++samples > sampledMax) {
        unchecked += files.tables.get(Number.parseInt(name, 10)) ?? 0
        continue
      }
      const dataBytesLeft = dataBytesMax - bytes
      const { size, whole } = await io(() => checkTableFile(join(directory, name), name, dataBytesLeft))
      tables++
      if (whole) bytes += size
      else unchecked += size
    }
    return { damage: undefined, tables, bytes, unchecked }
  } catch (error) {
    if (error instanceof Damage) return { damage: error.message, tables, bytes, unchecked }
    // A bad sector counts as damage, so that an owner that can rebuild the store does not stop.
    if ((error as NodeJS.ErrnoException).code !== 'EIO') throw error
    return { damage: `a file cannot be read: ${String(error)}`, tables, bytes, unchecked }
  }
}
