/**
 * Offline, read-only inspection of a disk: identity, checkpoint, extents, records, checksums, and whether log and index
 * agree.
 *
 * One scan of the log verifies each put that the index refers to. If the counts differ, a second pass finds the index
 * entries that the scan missed. Memory: one window, some figures per extent, and at most `openIdsMax` tracked ids; the
 * report notes an overflow.
 *
 * Records after the checkpoint are replayed at the next start, so for their chunks only the log is judged. There may be
 * many, if an older index was restored. Damage means acknowledged data that is not intact; a torn tail, free files,
 * dead records and quarantined bytes are not damage.
 */

import { equalBytes } from '../../../base/bytes.ts'
import type { DiskIdentity } from '../../../core/chunk/identity.ts'
import { type FoundGroup, groupEnd } from '../../../core/chunk/group.ts'
import type { Checkpoint, ChunkRecord } from '../../../core/chunk/index-record.ts'
import { firstGroupOffset, isBefore, laterOf, type Position, sectorBytes } from '../../../core/chunk/position.ts'
import type { PutRecord } from '../../../core/chunk/record.ts'
import { isIntact } from '../../../core/chunk/sums.ts'
import { type ChunkId, formatChunkId } from '../../../model/ids.ts'
import type { ExtentFile } from '../../../ports/extents.ts'
import { ChunkIndex } from '../index/chunk-index.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { type Content, ExtentScanner, scanBufferBytes } from '../log/extent-walk.ts'
import { readIdentity } from '../recovery/identity-file.ts'
import { readSavedState, readMark } from '../index/state.ts'
import { badPayload, type InspectDeps, isInLog, isSamePlace } from './chunk.ts'
import { readExtentHeaders } from '../log/read-header.ts'
import { type NextStart, nextStart } from './next-start.ts'
import { cameBack } from '../recovery/lost-extents.ts'

/** Limit on tracked ids that are in the log but not in the index. */
const openIdsMax = 1_000_000
/** Findings that are listed; all are counted. */
const findingsMax = 100
const pageRecords = 512

export interface InspectOptions {
  readonly path: string
  /** Payloads are read and checked. */
  readonly payload: boolean
}

export interface ExtentReport {
  readonly extent: number
  readonly bytes: number
  /** `free`: its header names another use of the file. */
  readonly state: 'in use' | 'active' | 'free'
  readonly header: 'ok' | 'one copy' | 'damaged' | 'none'
  groups: number
  puts: number
  deletes: number
  quarantines: number
  liveBytes: number
  quarantinedBytes: number
  deadBytes: number
  damage: number
  /** Valid groups past the end of the log, which were never acknowledged. */
  torn: number
}

export interface DiskInspection extends NextStart {
  readonly path: string
  /** Undefined when its file is gone. */
  readonly identity: DiskIdentity | undefined
  readonly checkpoint: Checkpoint | undefined
  readonly extents: readonly ExtentReport[]
  readonly chunks: {
    readonly inIndex: number
    readonly quarantined: number
    readonly verified: number
    readonly corrupt: number
    readonly inIndexNotInLog: number
    readonly inLogNotInIndex: number
    /** Groups after the checkpoint, which the next start replays. */
    readonly toReplay: number
  }
  readonly findings: readonly string[]
  readonly findingsCount: number
  readonly notes: readonly string[]
  readonly sound: boolean
}

function showPlace({ extent, offset }: Position): string {
  return `${extent}:${offset}`
}

class Inspector {
  readonly #world: InspectDeps
  readonly #options: InspectOptions
  readonly #index: ChunkIndex | undefined
  readonly #buffer = new Uint8Array(scanBufferBytes)
  readonly #findings: string[] = []
  readonly #notes: string[] = []
  /**
   * Ids stored in the log, not indexed and not deleted so far. Without an index, a rebuild would use each id's last
   * record, and the value is the finding for its bytes.
   */
  readonly #openIds = new Map<ChunkId, string | undefined>()
  /** Ids with records after the checkpoint. Their index entries are out of date. */
  readonly #repeated = new Set<ChunkId>()
  /** Verified chunks that only the next replay adds to the index. */
  readonly #verifiedInLog = new Set<ChunkId>()
  /** Findings for each chunk's last record. If `at` is set, the finding counts only below the watermark. */
  readonly #corruptChunks = new Map<ChunkId, { readonly finding: string; readonly at: Position | undefined }>()
  /** Everything before it was synced. */
  #watermark: Position = { extent: 0, offset: 0 }
  #goesOn = false
  #lacksExtents = false
  /** The extents that the index knows, and one that reappeared. */
  #live: ReadonlyMap<number, number> = new Map()
  #back: number | undefined
  /** Bytes written to each extent. */
  readonly #written = new Map<number, number>()
  #overflow = false
  #count = 0
  #matched = 0
  #verified = 0
  #corrupt = 0
  #toReplay = 0

  constructor(world: InspectDeps, options: InspectOptions) {
    this.#world = world
    this.#options = options
    this.#index = world.kv === undefined ? undefined : new ChunkIndex(world.kv, world.sum)
  }

  #found(line: string): void {
    this.#count++
    if (this.#findings.length < findingsMax) this.#findings.push(line)
  }

  async run(identity: DiskIdentity | undefined, numbers: readonly number[]): Promise<DiskInspection> {
    const { path } = this.#options
    if (identity === undefined) this.#found('identity: its file is gone')
    const { checkpoint, rebuild } = await this.#state(numbers.length > 0)
    const end: Position = checkpoint ?? { extent: Number.MAX_SAFE_INTEGER, offset: 0 }
    const reports: ExtentReport[] = []
    let previous: { report: ExtentReport; last: number } | undefined
    for (const number of numbers) previous = await this.#extent(number, end, reports, previous)
    if (this.#index === undefined) this.#judgeLog()
    this.#judgeBytes()
    const inIndex = await this.#countIndex(reports, new Set(numbers))
    const inIndexNotInLog = inIndex.chunks - this.#matched
    if (inIndexNotInLog > 0) await this.#findUnmet(reports)
    const inLogNotInIndex = this.#judgeOpen(checkpoint, inIndex.chunks)
    const sound = this.#count === 0
    const reason = rebuild ?? (this.#back === undefined ? undefined : cameBack(this.#back))
    const facts = { path, hasIdentity: identity !== undefined, rebuild: reason, checkpoint, sound }
    return {
      path,
      identity,
      checkpoint,
      ...nextStart({ ...facts, goesOn: this.#goesOn, lacksExtents: this.#lacksExtents }),
      extents: reports,
      chunks: {
        inIndex: inIndex.chunks,
        quarantined: inIndex.quarantined,
        verified: this.#verified + this.#verifiedInLog.size,
        corrupt: this.#corrupt,
        inIndexNotInLog: Math.max(0, inIndexNotInLog),
        inLogNotInIndex,
        toReplay: this.#toReplay,
      },
      findings: this.#findings,
      findingsCount: this.#count,
      notes: this.#notes,
      sound,
    }
  }

  /** The index's checkpoint, and the reason for a rebuild at the next start, if any. */
  async #state(used: boolean): Promise<{ checkpoint: Checkpoint | undefined; rebuild: string | undefined }> {
    const mark = await readMark(this.#world.files)
    if (mark?.state === 'done') this.#notes.push('its index was rebuilt, and it has yet to report in full to meta')
    const isKept = this.#world.indexIsKept === true
    if (isKept) this.#notes.push('an index rebuild did not finish: the next start uses the old index')
    const books = this.#index === undefined ? this.#world.indexReason : await readSavedState(this.#index, used)
    const damage = used && typeof books === 'string' ? books : undefined
    if (damage !== undefined) this.#found(`index: ${damage}`)
    const checkpoint = typeof books === 'string' ? undefined : books.checkpoint
    if (typeof books !== 'string') this.#live = books.live
    return { checkpoint, rebuild: mark?.state === 'wanted' && !isKept ? mark.reason : damage }
  }

  async #extent(
    number: number,
    end: Position,
    reports: ExtentReport[],
    previous: { report: ExtentReport; last: number } | undefined,
  ): Promise<{ report: ExtentReport; last: number } | undefined> {
    const { extents, sum } = this.#world
    const file = await extents.open(number)
    try {
      const { header, state } = await readExtentHeaders(file, sum)
      const free = state === 'none'
      const use = free ? 'free' : number === end.extent ? 'active' : 'in use'
      const report: ExtentReport = {
        extent: number,
        bytes: file.size,
        state: use,
        header: state,
        groups: 0,
        puts: 0,
        deletes: 0,
        quarantines: 0,
        liveBytes: 0,
        quarantinedBytes: 0,
        deadBytes: 0,
        damage: 0,
        torn: 0,
      }
      reports.push(report)
      if (free) return previous
      if (header === undefined) {
        if (number <= end.extent) this.#damaged(report, 'both headers are damaged')
        return previous
      }
      if (state === 'one copy') this.#notes.push(`extent ${number}: one of the two copies of its header is damaged`)
      if (header.size > file.size) {
        this.#lacksExtents = true
        this.#damaged(report, `it was cut from ${header.size} to ${file.size} bytes`)
      }
      const last = await this.#walk({ sequence: number, file, header, release: () => undefined }, report, end, previous)
      this.#written.set(number, last - firstGroupOffset)
      if (number < end.extent && report.groups > 0 && !this.#live.has(number)) this.#back ??= number
      return { report, last }
    } finally {
      await file.close()
    }
  }

  #damaged(report: ExtentReport, line: string): void {
    report.damage++
    this.#found(`extent ${report.extent}: ${line}`)
  }

  /** Scans an extent and returns the end of its last group. */
  async #walk(
    held: HeldExtent,
    report: ExtentReport,
    end: Position,
    previous: { report: ExtentReport; last: number } | undefined,
  ): Promise<number> {
    const walk = new ExtentScanner(held, this.#world.sum, this.#buffer)
    let expected = firstGroupOffset
    let first = true
    for await (const group of walk.groups(firstGroupOffset, held.file.size - sectorBytes)) {
      if (first) this.#join(group, previous, end)
      first = false
      const acknowledged = isBefore(group, end)
      if (!acknowledged) this.#toReplay++
      // The same test as at startup for a log that continues past the checkpoint.
      const next = group.extent === end.extent ? end.offset : firstGroupOffset
      this.#goesOn ||= !acknowledged && group.offset === next
      this.#watermark = laterOf(this.#watermark, group.watermark)
      // A gap is certainly damage only below a watermark.
      if (group.offset !== expected && isBefore({ extent: group.extent, offset: expected }, group.watermark)) {
        this.#damaged(report, `bytes ${expected} to ${group.offset} of the log are damaged`)
      }
      expected = groupEnd(group).offset
      report.groups++
      const { contents, whole } = await walk.contents(group)
      if (!whole && acknowledged) this.#damaged(report, `a record of the group at ${group.offset} is damaged`)
      for (const content of contents) await this.#content(held.file, content, report, acknowledged ? undefined : group)
    }
    if (end.extent === report.extent && expected < end.offset) {
      this.#damaged(report, `bytes ${expected} to ${end.offset} of the log are damaged`)
    }
    return expected
  }

  /**
   * Compares the previous extent's end with `group.before`. Extra groups are a torn tail, and missing ones are damage.
   * Whole extents may have been recycled, but not after the checkpoint.
   */
  #join(group: FoundGroup, previous: { report: ExtentReport; last: number } | undefined, end: Position): void {
    const { before } = group
    if (before.extent !== previous?.report.extent) {
      if (!isBefore(end, before)) return
      const from = laterOf(end, { extent: previous?.report.extent ?? 0, offset: previous?.last ?? 0 })
      const gap = `from ${showPlace(from)} to ${showPlace(group)}`
      this.#found(`the log ${gap} is missing: it was lost, or recycled after the index was copied`)
      return
    }
    if (previous.last > before.offset) previous.report.torn++
    if (previous.last < before.offset) {
      this.#damaged(previous.report, `bytes ${previous.last} to ${before.offset} of the log are damaged`)
    }
  }

  /** `behind`: the record's group, if it lies after the checkpoint. */
  async #content(
    file: ExtentFile,
    content: Content,
    report: ExtentReport,
    behind: Position | undefined,
  ): Promise<void> {
    const { record, location } = content
    if (behind !== undefined) this.#repeat(record.id)
    if (record.kind !== 'put') {
      report[record.kind === 'delete' ? 'deletes' : 'quarantines']++
      this.#openIds.delete(record.id)
      return
    }
    report.puts++
    const isRead = content.inline !== undefined || this.#options.payload
    const known = await this.#index?.get(record.id)
    if (known?.kind === 'held' && isSamePlace(known.record.location, location)) {
      this.#matched++
      if (!equalBytes(known.record.root, record.root))
        this.#found(`chunk ${formatChunkId(record.id)}: log and index name different content`)
      const finding = await this.#findingOf(file, content, record, known.record)
      if (finding !== undefined) this.#corruptChunks.set(record.id, { finding, at: undefined })
      else if (isRead) this.#verified++
    } else if (this.#index === undefined) this.#follow(record.id, await this.#findingOf(file, content, record))
    else if (behind !== undefined) {
      const finding = await this.#findingOf(file, content, record)
      if (finding !== undefined) this.#corruptChunks.set(record.id, { finding, at: behind })
      else if (isRead && known?.kind === 'none' && this.#repeated.has(record.id)) this.#verifiedInLog.add(record.id)
    } else if (known?.kind === 'none') this.#follow(record.id)
  }

  /** Any finding for a put's bytes. `served` is its index record, which also has a small chunk's bytes. */
  async #findingOf(
    file: ExtentFile,
    content: Content,
    put: PutRecord,
    served?: ChunkRecord,
  ): Promise<string | undefined> {
    const { sum } = this.#world
    const { length, blockSums } = put
    if (content.inline === undefined) {
      return this.#options.payload ? badPayload(file, content.location.payload, length, blockSums, sum) : undefined
    }
    if (!isIntact(sum, content.inline, put)) return 'its copy in the log does not match its checksum'
    const isServed = served?.inline === undefined || isIntact(sum, served.inline, put)
    return isServed ? undefined : 'its copy in the index does not match its checksum'
  }

  /** A record after the checkpoint supersedes earlier findings for the chunk. */
  #repeat(id: ChunkId): void {
    this.#corruptChunks.delete(id)
    this.#verifiedInLog.delete(id)
    if (this.#repeated.size < openIdsMax) this.#repeated.add(id)
    else this.#overflow = true
  }

  #follow(id: ChunkId, finding?: string): void {
    if (this.#openIds.size < openIdsMax || this.#openIds.has(id)) this.#openIds.set(id, finding)
    else this.#overflow = true
  }

  /** Without an index: the chunks that a rebuild will find. */
  #judgeLog(): void {
    for (const [id, finding] of this.#openIds) {
      if (finding !== undefined) this.#corruptChunks.set(id, { finding, at: undefined })
      else this.#verified++
    }
  }

  #judgeBytes(): void {
    for (const [id, { finding, at }] of this.#corruptChunks) {
      if (at !== undefined && !isBefore(at, this.#watermark)) continue
      this.#corrupt++
      this.#found(`chunk ${formatChunkId(id)}: ${finding}`)
    }
  }

  /** Counts the index's chunks and fills in the extents' byte figures. */
  async #countIndex(reports: readonly ExtentReport[], files: ReadonlySet<number>) {
    if (this.#index === undefined) return { chunks: 0, quarantined: 0 }
    const byExtent = new Map(reports.map((report) => [report.extent, report]))
    let chunks = 0
    let missing = 0
    for await (const { id, record } of this.#records()) {
      chunks++
      if (record === undefined) this.#found(`chunk ${formatChunkId(id)}: its record in the index is damaged`)
      else if (!files.has(record.location.extent)) missing += this.#repeated.has(id) ? 0 : 1
      else (byExtent.get(record.location.extent) as ExtentReport).liveBytes += record.location.span
    }
    this.#lacksExtents ||= missing > 0
    if (missing > 0) this.#found(`index: ${missing} chunks are in extents that are missing`)
    const quarantined = await this.#index.quarantinedBytes()
    for (const [extent, bytes] of quarantined) {
      const report = byExtent.get(extent)
      if (report !== undefined) report.quarantinedBytes += bytes
    }
    for (const report of reports) {
      const written = this.#written.get(report.extent) ?? 0
      report.deadBytes = Math.max(0, written - report.liveBytes - report.quarantinedBytes)
    }
    let bytes = 0
    for (const count of quarantined.values()) bytes += count
    return { chunks, quarantined: bytes }
  }

  async *#records() {
    for (let from = 0; this.#index !== undefined;) {
      const page = await this.#index.records(from, pageRecords)
      yield* page
      const last = page.at(-1)
      if (last === undefined || page.length < pageRecords) return
      from = last.id + 1
    }
  }

  /** Reports each indexed chunk whose log record the scan did not find. */
  async #findUnmet(reports: readonly ExtentReport[]): Promise<void> {
    const used = new Set(reports.flatMap(({ extent, state }) => (state === 'free' ? [] : [extent])))
    let shown = 0
    for await (const { id, record } of this.#records()) {
      if (record === undefined || this.#repeated.has(id) || shown >= findingsMax) continue
      if (used.has(record.location.extent) && (await isInLog(this.#world, id, record, this.#buffer))) continue
      shown++
      this.#found(`chunk ${formatChunkId(id)}: it is not at the log location that the index gives`)
    }
  }

  /**
   * Judges ids that are in the log but not in the index. Some are expected, because their delete was in a recycled
   * extent. The checkpoint's chunk count shows whether any are lost.
   */
  #judgeOpen(checkpoint: Checkpoint | undefined, inIndex: number): number {
    if (this.#overflow)
      this.#notes.push(`more than ${openIdsMax} chunks are in the log and not in the index: not all were checked`)
    const short = (checkpoint?.chunks ?? 0) - inIndex
    if (checkpoint?.clean !== true || short <= 0) return this.#openIds.size
    const ids = [...this.#openIds.keys()].slice(0, 20).map(formatChunkId).join(' ')
    this.#found(`index: it lacks ${short} of ${checkpoint.chunks} chunks${ids === '' ? '' : `; the log has ${ids}`}`)
    return this.#openIds.size
  }
}

/** Undefined if the directory holds no disk. Throws INCOMPATIBLE_VERSION or CORRUPT for a bad identity file. */
export async function inspectDisk(world: InspectDeps, options: InspectOptions): Promise<DiskInspection | undefined> {
  const identity = await readIdentity(world.files, options.path, world.sum)
  const numbers = await world.extents.list()
  if (identity === undefined && numbers.length === 0) return undefined
  return new Inspector(world, options).run(identity, numbers)
}
