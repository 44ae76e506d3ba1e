/**
 * Appends to the extent log with group commit. See group-layout.ts for the content of groups.
 *
 * Three pipelined stages each take all waiting work: write (one batch at a time), sync (one fdatasync for everything
 * written during the previous one), and index (in log order). An append resolves when it is synced and indexed.
 * A small batch at the end of a synced log is written and synced in one call, and the index buffers new chunks, so a
 * lone put makes one trip to the thread pool.
 *
 * Invariants: a batch lies in one extent. Nothing is written below a synced position. A failed write or sync fails the
 * disk permanently. The exception is a full filesystem: the unacknowledged batch is rolled back and its space reused.
 * Headers of rolled-back groups are erased before the log leaves the extent.
 */

import { assert } from '../../../base/assert.ts'
import { groupHeadBytesMax, groupHeaderBytes, headBytes } from '../../../core/chunk/group.ts'
import { indexChanges, type IndexChange, indexedChange } from '../../../core/chunk/index-record.ts'
import { alignUp, type Position, sectorBytes } from '../../../core/chunk/position.ts'
import { encodeRecord, frameBytes, type Location } from '../../../core/chunk/record.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { ExtentFile, SyncedWrite } from '../../../ports/extents.ts'
import type { Checkpointer } from './checkpointer.ts'
import type { ChunkIndex } from '../index/chunk-index.ts'
import { EarlyWrites } from './early-writes.ts'
import type { ExtentTable, HeldExtent } from './extent-table.ts'
import type { Purpose } from './free-extents.ts'
import {
  type EncodedItem,
  GroupLayout,
  type GroupWrite,
  type LayoutParts,
  type LogItem,
  type Placed,
} from './group-layout.ts'
import type { SpaceAccounting } from '../index/space-accounting.ts'
import { dropTail } from '../recovery/replay.ts'
import type { DiskGate } from '../types.ts'
import type { ZeroFill } from './zero-fill.ts'

/** Space at the end of an extent reserved for tombstones, so that a full disk can still log deletes. */
export const urgentTailBytes = 64 * 1024

/** Groups written by one call. */
const runPiecesMax = 256
const runBytesMax = 2 * 1024 * 1024
/** Creating an extent takes a dozen sequential calls, and on a busy disk each waits for a batch. */
const batchesAhead = 32
/** Early writes pause for this long after another append displaced one, since the log is not idle. */
const earlyPauseMs = 1000
/** And for this many times as long as they had lasted. On a slow link, most would be displaced and written twice. */
const earlyPauseFactor = 30
const reportBytes = 64 * 1024

interface Pending extends EncodedItem {
  readonly resolve: (location: Location) => void
  readonly reject: (error: Error) => void
}

interface Batch {
  readonly placed: Placed<Pending>[]
  readonly extent: HeldExtent
  readonly end: Position
  readonly chain: Uint8Array
  readonly headBytes: number
}

/**
 * Starts the writes of adjacent groups. Small ones share one vectored call, at a tenth of the cost each. Large ones go
 * in parallel calls, which keeps the disk busy.
 */
function writeRuns(file: ExtentFile, writes: readonly GroupWrite[]): Promise<void>[] {
  const started: Promise<void>[] = []
  let run: GroupWrite[] = []
  let bytes = 0
  const start = (): void => {
    const [first] = run
    if (first === undefined) return
    const pieces = run.map((write) => write.bytes)
    if (run.length > 1 && file.writeAll !== undefined) started.push(file.writeAll(pieces, first.offset))
    else for (const write of run) started.push(file.write(write.bytes, write.offset))
    run = []
    bytes = 0
  }
  for (const write of writes) {
    if (run.length === runPiecesMax || bytes + write.bytes.length > runBytesMax) start()
    run.push(write)
    bytes += write.bytes.length
  }
  start()
  return started
}

function addsChunk({ item: { record } }: Placed<Pending>): boolean {
  return record.kind === 'put' && record.frees.length === 0
}

export interface LogParts extends LayoutParts {
  readonly table: ExtentTable
  readonly index: ChunkIndex
  readonly ledger: SpaceAccounting
  readonly checkpointer: Checkpointer
  readonly gate: DiskGate
  readonly clock: Clock
  readonly zeroFill: ZeroFill
  /** Quiet time after which the closing watermark is written. */
  readonly idleMs: number
  /** Size of one early write. */
  readonly earlyBytes: number
  /** The largest batch that one call writes and syncs. */
  readonly syncedWriteBytes: number
  /** The index buffers less than this. */
  readonly indexBufferBytes: number
}

export class LogWriter {
  /** Whether the index gets a copy of the small chunks that are appended now. */
  copiesSmallChunks = (): boolean => true
  readonly #parts: LogParts
  readonly #layout: GroupLayout
  #active: HeldExtent | undefined
  #synced: Position
  /** End offset of any rolled-back groups in the active extent. */
  #rolledBackEnd = 0
  #queue: Pending[] = []
  #written: Batch[] = []
  #syncedBatches: Batch[] = []
  #writing: Promise<void> | undefined
  #syncing: Promise<void> | undefined
  /** Set while an index batch is in flight. */
  #afterBatch: (() => void)[] | undefined
  #indexing: Promise<void> | undefined
  /** The accounted log position and its extent's size; undefined until there is an active extent. */
  #accounted: { readonly end: Position; readonly size: number } | undefined
  #markWanted = false
  #unmarked = false
  #leaveWanted = false
  #finished = false
  #idle: Timer | undefined
  /** Early writes that may be in flight past the end of the log. */
  #early: EarlyWrites | undefined
  #earlyFromMs = 0
  #earlyBeganMs = 0
  /** The live bytes at the last `batchApplied`. */
  #reportedBytes = 0

  /** `active` holds the extent of `tail`; undefined when the next append starts a new extent. */
  constructor(parts: LogParts, active: HeldExtent | undefined, tail: Position, chain: Uint8Array) {
    this.#parts = parts
    this.#active = active
    this.#accounted = active === undefined ? undefined : { end: tail, size: active.header?.size ?? active.file.size }
    this.#layout = new GroupLayout(parts, { tail, chain })
    this.#synced = tail
  }

  /** Schedules a watermark even though nothing was appended. */
  scheduleWatermark(): void {
    this.#unmarked = true
    this.#watchIdle()
  }

  /** Moves the log to a new extent, if there is space, so that the active one can be compacted. */
  requestRoll(): void {
    if (this.#finished) return
    this.#leaveWanted = true
    // The new extent's first group records where the old one ended.
    this.#markWanted = true
    this.#kickWrite()
  }

  /** Where the next group goes. Undefined if it starts a new extent. */
  get tail(): Position | undefined {
    return this.#active && this.#layout.tail
  }

  /** Bytes left in the extent that is being written. */
  get roomBytes(): number {
    return this.#active === undefined ? 0 : Math.max(0, this.#endOf(this.#active) - this.#layout.tail.offset)
  }

  /** Starts early writes of an arriving chunk from `slot`, if the log is idle. Pass them to `append` or stop them. */
  early(slot: Uint8Array): EarlyWrites | undefined {
    const { gate, clock, earlyBytes } = this.#parts
    const busy = this.#writing !== undefined || this.#syncing !== undefined || this.#early?.ended === false
    if (busy || this.#finished || gate.refusal !== undefined || this.#leaveWanted) return undefined
    const { offset } = this.#layout.tail
    if (this.#active === undefined || this.#rolledBackEnd > offset || !this.#fits(slot.length, false)) return undefined
    if (clock.monotonicMs() < this.#earlyFromMs) return undefined
    this.#earlyBeganMs = clock.monotonicMs()
    this.#early = new EarlyWrites(this.#active.file, offset, slot, earlyBytes)
    return this.#early
  }

  /**
   * Claims the next record's early writes if they are still at the end of the log. Use the result in the same
   * event-loop iteration, before a roll can be requested. Unusable ones are left for `#dropEarly`.
   */
  #takeEarly(): EarlyWrites | undefined {
    const early = this.#early
    if (early?.begun !== true || this.#queue[0]?.early !== early || this.#leaveWanted) return undefined
    this.#early = undefined
    return early
  }

  /** Waits until no write is in flight past the end of the log. */
  async #dropEarly(early: EarlyWrites): Promise<void> {
    this.#early = undefined
    const nowMs = this.#parts.clock.monotonicMs()
    const pauseMs = Math.max(earlyPauseMs, earlyPauseFactor * (nowMs - this.#earlyBeganMs))
    if (early.begun && !early.ended) this.#earlyFromMs = nowMs + pauseMs
    await early.settled()
  }

  /** Resolves to the record's location once it is durable and indexed. Rejects with NO_SPACE or DISK_FAILED. */
  append(item: LogItem): Promise<Location> {
    const { gate } = this.#parts
    if (gate.refusal !== undefined) return Promise.reject(gate.refusal)
    if (this.#finished) return Promise.reject(new StoreError('SHUTTING_DOWN', 'the log of this disk is closed'))
    return new Promise((resolve, reject) => {
      // Keep the spread last: each field after a spread costs more than everything else here.
      this.#queue.push({ body: encodeRecord(item.record), resolve, reject, ...item })
      this.#unmarked = true
      this.#kickWrite()
    })
  }

  /**
   * Drains the log, writes a final watermark and refuses further appends, including quarantines by remaining readers.
   * Returns false if rolled-back groups may lie past the end, so that the next start must replay.
   */
  async finish(): Promise<boolean> {
    this.#finished = true
    await this.#settle()
    if (this.#unmarked && this.#parts.gate.refusal === undefined) {
      this.#markWanted = true
      this.#kickWrite()
      await this.#settle()
    }
    this.#idle?.cancel()
    await this.#early?.settled()
    this.#active?.release()
    this.#active = undefined
    return this.#rolledBackEnd <= this.#layout.tail.offset
  }

  async #settle(): Promise<void> {
    for (;;) {
      const work = this.#writing ?? this.#syncing ?? this.#indexing
      if (work === undefined) return
      await work
    }
  }

  #kickWrite(): void {
    this.#writing ??= this.#writeAll()
  }

  async #writeAll(): Promise<void> {
    // Lets appends from the same event-loop iteration join one batch.
    await Promise.resolve()
    while (this.#queue.length > 0 || this.#markWanted) {
      const { gate } = this.#parts
      try {
        if (gate.refusal === undefined) await this.#writeBatch()
        else this.#rejectQueue(gate.refusal)
      } catch (error) {
        this.#rejectQueue(gate.stop('writing', error))
      }
    }
    this.#writing = undefined
    this.#watchIdle()
  }

  async #writeBatch(): Promise<void> {
    const early = this.#takeEarly()
    if (this.#early !== undefined) await this.#dropEarly(this.#early)
    const first = this.#queue[0]
    const needed = first === undefined ? sectorBytes : this.#sizeAlone(first)
    const purpose = first?.move === true ? 'move' : first?.record.kind === 'put' ? 'chunk' : 'note'
    const isFitting = this.#active !== undefined && this.#fits(needed, purpose === 'note')
    if (!isFitting || this.#leaveWanted) {
      this.#leaveWanted = false
      try {
        await this.#roll(needed + (purpose === 'note' ? 0 : urgentTailBytes), first?.freesSpace ? 'note' : purpose)
      } catch (error) {
        if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
        if (first === undefined) this.#markWanted = false
        else if (!isFitting) this.#queue.shift()?.reject(error)
        if (first === undefined || !isFitting) return
      }
    }
    const active = this.#active
    assert(active !== undefined, 'a batch has an extent')
    const before = this.#layout.end
    const { placed, writes, heads } = this.#layOut(active, early !== undefined)
    const { tail, chain } = this.#layout.end
    const held = this.#parts.table.tryHold(active.sequence)
    assert(held !== undefined, 'the active extent is in use')
    const synced = early === undefined ? this.#writeSynced(active.file, writes, before.tail.offset) : undefined
    const results = await Promise.allSettled<SyncedWrite>(synced ?? early?.finish() ?? writeRuns(active.file, writes))
    const failed = results.find((result) => result.status === 'rejected')
    if (failed === undefined) {
      const batch: Batch = { placed, extent: held, end: tail, chain, headBytes: heads }
      if (this.#isNextDue(active, tail.offset - before.tail.offset)) this.#parts.table.prepareAhead()
      const needsSync = results.some((result) => result.status === 'fulfilled' && result.value === 'unsynced')
      if (synced !== undefined && !needsSync) return this.#onSynced([batch])
      this.#written.push(batch)
      this.#kickSync()
      return
    }
    held.release()
    const full = results.every(
      (r) => r.status === 'fulfilled' || (isStoreError(r.reason) && r.reason.code === 'NO_SPACE'),
    )
    this.#rolledBackEnd = Math.max(this.#rolledBackEnd, tail.offset)
    this.#layout.rollBack(before)
    // The batch may have included the closing watermark.
    this.#unmarked = true
    const error: Error = full ? (failed.reason as Error) : this.#parts.gate.stop('writing', failed.reason)
    for (const { item } of placed) item.reject(error)
  }

  /** Starts a write that needs no sync, if that is possible. It covers no earlier write, so those must all be synced. */
  #writeSynced(file: ExtentFile, writes: readonly GroupWrite[], offset: number): Promise<SyncedWrite>[] | undefined {
    const { syncedWriteBytes, zeroFill, table } = this.#parts
    const batchBytes = this.#layout.tail.offset - offset
    const isLone = this.#syncing === undefined && batchBytes <= syncedWriteBytes
    // Without preallocation, zeros could take the space that a delete needs.
    const zeros = zeroFill.after(batchBytes, isLone && table.hasRoom ? this.roomBytes : 0)
    if (file.writeSynced === undefined || !isLone) return undefined
    assert(this.#written.length === 0, 'every written batch is being synced')
    return [file.writeSynced([...writes.map(({ bytes }) => bytes), ...zeros], offset)]
  }

  /** True if half of the extent is written, or the rest would hold only a few batches of this size. */
  #isNextDue(active: HeldExtent, batchBytes: number): boolean {
    const isHeavy = batchBytes >= runBytesMax && this.roomBytes < batchesAhead * batchBytes
    return isHeavy || this.#layout.tail.offset > this.#endOf(active) / 2
  }

  #endOf(extent: HeldExtent): number {
    return (extent.header?.size ?? extent.file.size) - sectorBytes
  }

  #fits(bytes: number, urgent: boolean): boolean {
    const room = this.roomBytes
    const tail =
      urgent || this.#active === undefined ? 0 : Math.min(urgentTailBytes, alignUp(this.#endOf(this.#active) / 16))
    return bytes + tail <= room
  }

  #sizeAlone(item: Pending): number {
    return (
      headBytes(frameBytes(item.body, item.inline?.length ?? 0)) + (item.payload?.length ?? sectorBytes) - sectorBytes
    )
  }

  async #roll(needed: number, purpose: Purpose): Promise<void> {
    const end = this.#layout.tail
    if (this.#rolledBackEnd > end.offset) {
      // Erase rolled-back groups, which would otherwise fall below later watermarks.
      const blank = this.#parts.packing.subarray(0, sectorBytes).fill(0)
      await dropTail(this.#parts, { end, tail: this.#rolledBackEnd }, blank)
    }
    this.#rolledBackEnd = 0
    const next = await this.#parts.table.next(needed, purpose)
    this.#active?.release()
    this.#active = next
    this.#layout.enter(next.sequence)
  }

  /** Lays out the queued records that fit the extent, or only the first if `alone`. */
  #layOut(active: HeldExtent, alone: boolean): { placed: Placed<Pending>[]; writes: GroupWrite[]; heads: number } {
    const nonce = active.header?.nonce
    assert(nonce !== undefined, 'the extent that is written has its header')
    const small: Pending[] = []
    const large: Pending[] = []
    let framesBytes = 0
    let largeBytes = 0
    while (this.#queue.length > 0) {
      const item = this.#queue[0]
      assert(item !== undefined, 'the queue is not empty')
      const frames = framesBytes + (item.payload === undefined ? frameBytes(item.body, item.inline?.length ?? 0) : 0)
      const larges = largeBytes + (item.payload?.length ?? 0)
      if (groupHeaderBytes + frames > groupHeadBytesMax) break
      if (!this.#fits((frames > 0 ? headBytes(frames) : 0) + larges, item.record.kind !== 'put')) break
      this.#queue.shift()
      framesBytes = frames
      largeBytes = larges
      if (item.payload === undefined) small.push(item)
      else large.push(item)
      if (alone) break
    }
    const marks = { nonce, watermark: this.#synced }
    const placed: Placed<Pending>[] = []
    const writes: GroupWrite[] = []
    if (small.length > 0 || (this.#markWanted && !alone)) {
      this.#markWanted = false
      if (small.length === 0 && large.length === 0) this.#unmarked = false
      writes.push(this.#layout.small(small, framesBytes, marks, placed))
    }
    for (const item of large) writes.push(this.#layout.large(item, marks, placed))
    assert(writes.length > 0, 'a batch writes something')
    return { placed, writes, heads: headBytes(framesBytes) + large.length * sectorBytes }
  }

  #kickSync(): void {
    this.#syncing ??= this.#syncAll().finally(() => {
      this.#syncing = undefined
      if (this.#written.length > 0) this.#kickSync()
      else this.#watchIdle()
    })
  }

  async #syncAll(): Promise<void> {
    while (this.#written.length > 0) {
      const batches = this.#written
      this.#written = []
      const { gate } = this.#parts
      try {
        if (gate.refusal !== undefined) throw gate.refusal
        const files = new Map(batches.map((batch) => [batch.extent.sequence, batch.extent.file]))
        await Promise.all([...files.values()].map((file) => file.sync()))
      } catch (error) {
        this.#rejectBatches(batches, gate.stop('syncing', error))
        continue
      }
      this.#onSynced(batches)
    }
  }

  #onSynced(batches: readonly Batch[]): void {
    const last = batches.at(-1)
    if (last !== undefined) this.#synced = last.end
    this.#syncedBatches.push(...batches)
    this.#kickIndex()
  }

  #kickIndex(): void {
    this.#indexing ??= this.#indexAll().finally(() => {
      this.#indexing = undefined
      if (this.#syncedBatches.length > 0) this.#kickIndex()
      else this.#watchIdle()
    })
  }

  async #indexAll(): Promise<void> {
    while (this.#syncedBatches.length > 0) {
      const batches = this.#syncedBatches
      this.#syncedBatches = []
      const { index, checkpointer, gate, sum } = this.#parts
      const changes: IndexChange[] = []
      const copies = this.copiesSmallChunks()
      for (const { placed } of batches) {
        for (const { item, location } of placed)
          changes.push(...indexChanges(item.record, location, copies ? item.inline : undefined, sum))
      }
      const last = batches.at(-1)
      assert(last !== undefined, 'there is a synced batch')
      checkpointer.applying()
      this.#afterBatch = []
      let isBuffered: boolean
      try {
        if (gate.refusal !== undefined) throw gate.refusal
        isBuffered = this.#mayBuffer(batches, changes) && (await index.tryBuffer(changes, last.end))
        if (!isBuffered && (changes.length > 0 || index.buffered.bytes > 0))
          await index.apply([...changes, indexedChange(last.end, sum)])
      } catch (error) {
        this.#rejectBatches(batches, gate.stop('writing the index', error))
        continue
      } finally {
        for (const resolve of this.#afterBatch) resolve()
        this.#afterBatch = undefined
      }
      this.#account(batches, isBuffered)
    }
  }

  /** Resolves once the index batch in flight, if any, is accounted or has failed. */
  batchAccounted(): Promise<void> {
    return new Promise((resolve) => (this.#afterBatch === undefined ? resolve() : void this.#afterBatch.push(resolve)))
  }

  /** True if the batches only add chunks, and their records fit. A bare watermark ends the buffering of an idle log. */
  #mayBuffer(batches: readonly Batch[], changes: readonly IndexChange[]): boolean {
    const { index, indexBufferBytes } = this.#parts
    const bytes = changes.reduce((total, change) => total + (change.type === 'put' ? change.value.length : 0), 0)
    if (index.buffered.bytes + bytes >= indexBufferBytes) return false
    return batches.every(({ placed }) => placed.length > 0 && placed.every(addsChunk))
  }

  #account(batches: readonly Batch[], isBuffered: boolean): void {
    const { ledger, checkpointer } = this.#parts
    const emptied: number[] = []
    let heads = 0
    for (const batch of batches) {
      heads += batch.headBytes
      if (this.#accounted !== undefined && this.#accounted.end.extent !== batch.end.extent) {
        const { end, size } = this.#accounted
        ledger.seal(end.extent, size, end.offset)
        emptied.push(end.extent)
      }
      this.#accounted = { end: batch.end, size: batch.extent.header?.size ?? batch.extent.file.size }
      for (const { item, location } of batch.placed) emptied.push(...ledger.apply(item.record, location))
    }
    const last = batches.at(-1)
    if (last !== undefined) checkpointer.applied(last.end, last.chain, heads)
    for (const extent of emptied) checkpointer.emptied(extent)
    for (const batch of batches) {
      batch.extent.release()
      for (const { item, location } of batch.placed) item.resolve(location)
    }
    // New chunks give compaction no work until their bytes add up. The closing watermark reports the rest.
    const isMinor = isBuffered && emptied.length === 0 && ledger.totalLiveBytes < this.#reportedBytes + reportBytes
    if (isMinor) return
    this.#reportedBytes = ledger.totalLiveBytes
    ledger.batchApplied()
  }

  #watchIdle(): void {
    if (this.#writing !== undefined || this.#syncing !== undefined || this.#indexing !== undefined) return
    if (!this.#unmarked || this.#idle !== undefined || this.#parts.gate.closing) return
    this.#idle = this.#parts.clock.after(this.#parts.idleMs, () => {
      this.#idle = undefined
      if (this.#parts.gate.refusal !== undefined || this.#parts.gate.closing) return
      if (this.#writing === undefined && this.#queue.length === 0) {
        this.#markWanted = true
        this.#kickWrite()
      }
    })
  }

  #rejectQueue(error: Error): void {
    const items = this.#queue
    this.#queue = []
    this.#markWanted = false
    this.#leaveWanted = false
    for (const item of items) item.reject(error)
  }

  #rejectBatches(batches: readonly Batch[], error: Error): void {
    for (const batch of batches) {
      batch.extent.release()
      for (const { item } of batch.placed) item.reject(error)
    }
  }
}
