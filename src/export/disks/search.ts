/**
 * Finds the copies on one disk, in its index and its log. Both only say where to look: the root decides what is used.
 * So a torn write, a wrong record or a file that changes meanwhile does no harm.
 */

import { decodeCheckpoint, decodeChunkRecord } from '../../core/chunk/index-record.ts'
import { chunkIdOfKey, indexKeys } from '../../core/chunk/keyspace.ts'
import { groupEnd } from '../../core/chunk/group.ts'
import { firstGroupOffset, laterOf, type Position, sectorBytes } from '../../core/chunk/position.ts'
import { isRepeatedQuarantine } from '../../core/chunk/record.ts'
import { equalBytes, toHex } from '../../base/bytes.ts'
import type { ExtentFile } from '../../ports/extents.ts'
import type { KvWrite } from '../../ports/kv.ts'
import { faultOf } from '../../server/restore/survey.ts'
import { type Content, ExtentScanner, scanBufferBytes } from '../../storage/engine/log/extent-walk.ts'
import type { BareDisk } from '../types.ts'
import { type Catalog, type FoundCopy, removalOf } from './catalog.ts'
import { ExtentReader } from './extent-reader.ts'

const logStart: Position = { extent: 0, offset: firstGroupOffset }
/** Above every sequence number of an index, because the log has the later records. */
const firstLogOrder = 2 ** 52
const batchCopies = 4096

export class DiskSearch {
  readonly disk: BareDisk
  readonly extents: ExtentReader
  /** From the header of an extent, so it needs no identity file. */
  diskId: string | undefined
  /** The first extent that could not be scanned, and why. */
  problem: string | undefined
  /** Reads that gave an error. */
  failures = 0
  readonly #number: number
  readonly #catalog: Catalog
  /** The log before this position is in the catalog. */
  #known = logStart
  #hasScannedAll = false
  #order = firstLogOrder

  constructor(disk: BareDisk, number: number, catalog: Catalog) {
    this.disk = disk
    this.extents = new ExtentReader(disk)
    this.#number = number
    this.#catalog = catalog
  }

  async readIndex(onRecords: (count: number) => void): Promise<void> {
    const { index, backups } = this.disk
    const tables = index.writes()[Symbol.asyncIterator]()
    const checkpointKey = indexKeys.checkpoint()
    for (;;) {
      const next = await backups.io.run(() => tables.next()).catch((error: unknown) => this.#noteProblem(error))
      if (next === undefined || next.done === true) return
      const found: FoundCopy[] = []
      for (const write of next.value) {
        const copy = this.#copyInIndex(write)
        if (copy !== undefined && found.push(copy) === batchCopies) await this.#catalog.add(found.splice(0))
        if (write.value === undefined || !equalBytes(write.key, checkpointKey)) continue
        this.#known = laterOf(this.#known, decodeCheckpoint(write.value, backups.sumInto) ?? logStart)
      }
      await this.#catalog.add(found)
      onRecords(next.value.length)
    }
  }

  /** The extents that a scan must read: all, or those that may have records which the catalog lacks. */
  async extentsToScan(isWhole: boolean): Promise<number[]> {
    const numbers = (await this.extents.list().catch((error: unknown) => this.#noteProblem(error))) ?? []
    if (isWhole && !this.#hasScannedAll) this.#known = logStart
    this.#hasScannedAll ||= this.#known === logStart
    return numbers.filter((number) => number >= this.#known.extent)
  }

  /** Rejects with INCOMPATIBLE_VERSION, or if the catalog fails. */
  async scan(extent: number): Promise<void> {
    let catalogError: unknown
    const add = (found: readonly FoundCopy[]): Promise<void> =>
      this.#catalog.add(found).catch((error: unknown) => {
        throw (catalogError = error)
      })
    await this.extents
      .with(extent, (file) => this.#scanFile(file, add))
      .catch((error: unknown) => {
        if (error === catalogError) throw error
        this.#noteProblem(error)
      })
  }

  /** The records of the group that begins at this offset. */
  recordsAt(extent: number, offset: number): Promise<Content[]> {
    return this.extents.with(extent, async (file) => {
      const scanner = (await this.#scannerOf(file))?.scanner
      if (scanner === undefined) return []
      for await (const group of scanner.groups(offset, offset + 1)) return (await scanner.contents(group)).contents
      return []
    })
  }

  async #scanFile(file: ExtentFile, add: (found: readonly FoundCopy[]) => Promise<void>): Promise<void> {
    const opened = await this.#scannerOf(file)
    if (opened === undefined) return
    const { scanner, isFree } = opened
    const from = file.number === this.#known.extent ? this.#known.offset : firstGroupOffset
    const found: FoundCopy[] = []
    try {
      for await (const group of scanner.groups(from, file.size - sectorBytes)) {
        for (const content of (await scanner.contents(group)).contents) {
          const copy = this.#copyInLog(content, file.number, isFree ? 0 : ++this.#order)
          if (copy !== undefined) found.push(copy)
        }
        if (!isFree) this.#known = groupEnd(group)
        if (found.length >= batchCopies) await add(found.splice(0))
      }
    } finally {
      await add(found)
    }
  }

  async #scannerOf(file: ExtentFile): Promise<{ scanner: ExtentScanner; isFree: boolean } | undefined> {
    const header = await this.extents.headerOf(file)
    if (header === undefined) return undefined
    this.diskId ??= toHex(header.diskId)
    const held = { sequence: header.sequence, file, header, release: () => undefined }
    const scanner = new ExtentScanner(held, this.disk.backups.sumInto, new Uint8Array(scanBufferBytes), 'correcting')
    return { scanner, isFree: header.sequence !== file.number }
  }

  #copyInIndex({ key, value, sequence: order, table, block }: KvWrite): FoundCopy | undefined {
    const id = chunkIdOfKey(key)
    if (id === undefined) return undefined
    const disk = this.#number
    if (value === undefined) return { id, copy: removalOf(disk, order) }
    const record = decodeChunkRecord(id, value, this.disk.backups.sumInto)
    if (record === undefined) return undefined
    const { length, root, location, inline } = record
    const { extent, group, payload } = location
    return { id, copy: { disk, order, length, root, extent, group, payload, table: inline ? table : 0, block } }
  }

  #copyInLog({ record, location }: Content, extent: number, order: number): FoundCopy | undefined {
    const { id } = record
    const disk = this.#number
    if (record.kind === 'quarantine' && isRepeatedQuarantine(record)) return undefined
    if (record.kind !== 'put') return { id, copy: removalOf(disk, order) }
    const { group, payload } = location
    // The root is a view of the scanner's buffer.
    const root = record.root.slice()
    return { id, copy: { disk, order, length: record.length, root, extent, group, payload, table: 0, block: 0 } }
  }

  /** Throws unless only this disk is at fault. */
  #noteProblem(error: unknown): undefined {
    const fault = faultOf(error)
    this.problem ??= fault
    return undefined
  }
}
