/**
 * Tracks a disk's extent files in use and their holders, and prepares the next extent. See free-extents.ts for the
 * rest.
 *
 * A file is freed only when a checkpoint covers every move out of it and every reader has released it (docs/RULES.md,
 * rule 5). Files are opened on demand and closed when idle, so a large disk needs no descriptor per extent. If the
 * process runs out of descriptors, the step is retried and no file is lost.
 */

import { assert } from '../../../base/assert.ts'
import { Mutex } from '../../../base/async/mutex.ts'
import { equalBytes } from '../../../base/bytes.ts'
import type { ExtentHeader } from '../../../core/chunk/extent-header.ts'
import { idleSlackBytes } from '../../../core/chunk/extent-size.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { limits } from '../../../model/limits.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { Entropy } from '../../../ports/entropy.ts'
import type { ExtentFile, ExtentFiles, FileRange } from '../../../ports/extents.ts'
import type { Task } from '../../../ports/tasks.ts'
import { type ExtentOptions, FreeExtents, type Purpose } from './free-extents.ts'
import { readExtentHeader } from './read-header.ts'
import { isUnreadable } from '../recovery/read-errors.ts'
import type { FilesystemSpace } from '../space/filesystem-space.ts'

/** Idle files kept open. */
const openMax = 256
/** Retry delay for freeing a file after running out of descriptors or memory. */
const againMs = 1000

/** A held file is neither closed nor recycled until `release`. */
export interface HeldExtent {
  readonly sequence: number
  readonly file: ExtentFile
  /** Undefined when both copies of the header are damaged. */
  readonly header: ExtentHeader | undefined
  release(): void
}

interface Opened {
  readonly file: ExtentFile
  readonly header: ExtentHeader | undefined
}

interface Entry {
  readonly sequence: number
  holders: number
  /** Set on retirement; called when the file is free. */
  retired: (() => void) | undefined
  opening: Promise<Opened> | undefined
  /** The file must not be reused: it has holes, whose space may be unavailable, or it failed to open. */
  unfit: boolean
  /** The file may have holes from before the start. */
  unexamined?: boolean
  /** The calls of `watchHolders`, and the holders that came after the last one. */
  watches: number
  laterHolders: number
}

export class ExtentTable {
  /** If false, a retired extent's file is removed, because a reused file keeps its old bytes. */
  mayReuse: (sequence: number) => boolean = () => true
  readonly #files: ExtentFiles
  readonly #free: FreeExtents
  readonly #options: ExtentOptions
  readonly #space: FilesystemSpace
  readonly #sum: Sum
  readonly #clock: Clock
  readonly #task: Task | undefined
  readonly #entries = new Map<number, Entry>()
  /** Open files, most recently used last. A large disk has tens of thousands of closed ones. */
  readonly #open = new Map<Entry, Opened>()
  readonly #making = new Mutex()
  #ahead: { sequence: number; size: number } | undefined
  #aheadWork: Promise<void> | undefined
  /** Size of the extent that is being opened for the log. */
  #openingBytes = 0
  #onFreed: (() => void) | undefined
  /** Retired extents whose recycling must be retried. */
  #unfinished: Entry[] = []
  #again: Timer | undefined
  #closed = false
  #lastHeld: Entry | undefined

  constructor(
    files: ExtentFiles,
    options: ExtentOptions,
    space: FilesystemSpace,
    entropy: Entropy,
    sum: Sum,
    clock: Clock,
    task?: Task,
  ) {
    this.#files = files
    this.#free = new FreeExtents(files, options, space, entropy, sum)
    this.#options = options
    this.#space = space
    this.#sum = sum
    this.#clock = clock
    this.#task = task
  }

  /** Bytes of free files, which the filesystem counts as used. */
  get freeBytes(): number {
    return this.#free.bytes + (this.#ahead?.size ?? 0)
  }

  /** Bytes of the file that is becoming an extent. Until it is one, they may count as used. */
  get preparingBytes(): number {
    return this.#free.makingBytes + this.#openingBytes
  }

  /** True if another extent fits without using the reserve. */
  get hasRoom(): boolean {
    return this.#free.hasRoom
  }

  /** True while the filesystem refuses new files despite free bytes. */
  get isRefused(): boolean {
    return this.#free.isRefused
  }

  /** Registers an extent that holds records. */
  addUsed(sequence: number): void {
    const unheld = { holders: 0, watches: 0, laterHolders: 0 }
    this.#entries.set(sequence, { sequence, retired: undefined, opening: undefined, unfit: false, ...unheld })
    this.#free.reserve(sequence)
  }

  /** At startup: counts the live bytes, so that extents do not start small again. */
  addLiveBytes(bytes: number): void {
    this.#free.addUse(bytes)
  }

  /** At startup: registers a free file. */
  addFree(number: number, size: number): void {
    this.#free.add(number, size)
  }

  /** Frees a file without valid content. All existing file numbers must have been reserved or added first. */
  async discard(number: number): Promise<void> {
    const entry = this.#entries.get(number)
    assert(entry === undefined || entry.holders === 0, 'a file that is discarded is not held')
    this.#entries.delete(number)
    if (entry !== undefined) this.#open.delete(entry)
    if (entry?.opening !== undefined) await (await entry.opening).file.close()
    const holes = (await this.#files.holesOf?.(number)) ?? 0
    await this.#free.release(number, (await this.#files.sizeOf(number)) ?? 0, holes >= sectorBytes)
  }

  /** Prevents reuse of sequence numbers up to `sequence`. */
  reserveSequence(sequence: number): void {
    this.#free.reserve(sequence)
  }

  /** Sequence numbers of the extents in use from `from` to `to`, both included, ascending. */
  sequences(from: number, to: number): number[] {
    const out = [...this.#entries.keys()].filter((sequence) => sequence >= from && sequence <= to)
    return out.sort((a, b) => a - b)
  }

  hasSingleHolder(sequence: number): boolean {
    return this.#entries.get(sequence)?.holders === 1
  }

  /** The result counts those of the extent's present holders that are left. A later call ends its use. */
  watchHolders(sequence: number): () => number {
    const entry = this.#entries.get(sequence)
    if (entry === undefined) return () => 0
    entry.watches++
    entry.laterHolders = 0
    return () => entry.holders - entry.laterHolders
  }

  /** True if the extent only waits for its holders, and is then freed. */
  isRetired(sequence: number): boolean {
    return this.#entries.get(sequence)?.retired !== undefined
  }

  /** Marks the extent as having holes. */
  notePunched(sequence: number): void {
    const entry = this.#entries.get(sequence)
    if (entry !== undefined) entry.unfit = true
  }

  noteUnexamined(sequence: number): void {
    const entry = this.#entries.get(sequence)
    if (entry !== undefined) entry.unexamined = true
  }

  /** Punches holes; false if unsupported. See space/hole-puncher.ts for when that is safe. */
  async punch(sequence: number, ranges: readonly FileRange[]): Promise<boolean> {
    this.notePunched(sequence)
    const done = (await this.#files.punch?.(sequence, ranges)) === true
    if (done) await this.#space.refresh()
    return done
  }

  get canPunch(): boolean {
    return this.#files.punch !== undefined
  }

  has(sequence: number): boolean {
    return this.#entries.has(sequence)
  }

  /** Open extents whose files were removed or replaced. Their data is lost when the process ends. */
  async unlinked(onChecked?: () => void): Promise<number[]> {
    const out: number[] = []
    // Iterate over a copy, because each use reorders the map.
    const open = [...this.#open]
    for (const [entry, { file }] of open) {
      // Closed meanwhile, and perhaps being recycled under another name.
      if (this.#open.get(entry)?.file !== file || entry.retired !== undefined) continue
      entry.holders++
      try {
        if ((await file.hasName?.()) === false) out.push(entry.sequence)
        onChecked?.()
      } finally {
        this.#release(entry)
      }
    }
    return out
  }

  /** Holds the extent. Undefined if it is not in use; the caller should look the chunk up again. */
  async hold(sequence: number): Promise<HeldExtent | undefined> {
    const entry = this.#entries.get(sequence)
    if (entry === undefined || entry.retired !== undefined) return undefined
    // Prevents closing and recycling during the open.
    entry.holders++
    try {
      entry.opening ??= this.#openFile(sequence)
      return this.#hold(entry, await entry.opening)
    } catch (error) {
      entry.opening = undefined
      if (isUnreadable(error)) entry.unfit = true
      throw error
    } finally {
      this.#release(entry)
    }
  }

  /** Synchronous `hold`; also undefined if the file is not open. */
  tryHold(sequence: number): HeldExtent | undefined {
    const entry = this.#entries.get(sequence)
    if (entry === undefined || entry.retired !== undefined) return undefined
    const opened = this.#open.get(entry)
    return opened === undefined ? undefined : this.#hold(entry, opened)
  }

  #hold(entry: Entry, opened: Opened): HeldExtent {
    const { file, header } = opened
    const { watches } = entry
    entry.holders++
    entry.laterHolders++
    // Moving the newest entry would only make the map allocate a new table.
    if (entry !== this.#lastHeld) this.#open.delete(entry)
    this.#lastHeld = entry
    this.#open.set(entry, opened)
    this.#closeIdle()
    let held = true
    const release = (): void => {
      if (!held) return
      held = false
      if (watches === entry.watches) entry.laterHolders--
      this.#release(entry)
    }
    return { sequence: entry.sequence, file, header, release }
  }

  #release(entry: Entry): void {
    entry.holders--
    if (entry.retired !== undefined && entry.holders === 0) this.#recycle(entry)
  }

  async #openFile(sequence: number): Promise<Opened> {
    const file = await this.#files.open(sequence)
    try {
      const header = await readExtentHeader(file, this.#sum)
      // Another disk's file is treated like one with a damaged header.
      const own = header !== undefined && equalBytes(header.diskId, this.#options.diskId)
      return { file, header: own ? header : undefined }
    } catch (error) {
      await file.close()
      throw error
    }
  }

  #closeIdle(): void {
    if (this.#open.size <= openMax) return
    for (const entry of this.#open.keys()) {
      if (this.#open.size <= openMax) return
      if (entry.holders === 0) this.#closeFile(entry)
    }
  }

  #closeFile(entry: Entry): void {
    const opening = entry.opening
    entry.opening = undefined
    this.#open.delete(entry)
    // A failed close leaks a descriptor but loses no data: all writes were synced.
    opening?.then((opened) => opened.file.close()).catch(() => undefined)
  }

  /**
   * Returns the next extent, held, with space for a group of `bytes`, or rejects with NO_SPACE. `purpose` decides how
   * much of the reserve it may use.
   */
  next(bytes: number, purpose: Purpose): Promise<HeldExtent> {
    const needed = firstGroupOffset + bytes + sectorBytes
    return this.#making.run(async () => {
      const first = await this.#take(needed, purpose)
      if (first.header !== undefined) return first
      // The prepared file was truncated since.
      first.release()
      await this.discard(first.sequence)
      const second = await this.#take(needed, purpose)
      assert(second.header !== undefined, 'an extent that was just made has its header')
      return second
    })
  }

  async #take(needed: number, purpose: Purpose): Promise<HeldExtent> {
    const isGone = this.#ahead !== undefined && (await this.#files.sizeOf(this.#ahead.sequence)) === undefined
    if (isGone) this.#ahead = undefined
    if (this.#ahead === undefined || this.#ahead.size < needed) {
      if (this.#ahead !== undefined) this.#free.add(this.#ahead.sequence, this.#ahead.size)
      // Clear first, so that it is not listed twice if `make` fails.
      this.#ahead = undefined
      this.#ahead = await this.#free.make(needed, purpose)
    }
    const { sequence, size } = this.#ahead
    this.#ahead = undefined
    this.addUsed(sequence)
    this.#openingBytes = size
    const opening = this.hold(sequence).finally(() => {
      this.#openingBytes = 0
    })
    const held = await opening.catch((error: unknown) => {
      // It holds nothing yet.
      if (this.#entries.get(sequence)?.holders === 0) {
        this.#entries.delete(sequence)
        this.#free.add(sequence, size)
      }
      throw error
    })
    assert(held !== undefined, 'an extent that was just made is in use')
    this.#free.addUse(size)
    return held
  }

  /** Prepares the next extent, so that no write waits for it. Failures surface when it is needed. */
  prepareAhead(): void {
    if (!this.isRefused) this.#makeAhead(this.#free.aheadBytesMin)
  }

  /** Retries after the filesystem refused a file. Puts are refused meanwhile, so nothing else would. */
  retryRefused(): void {
    if (this.isRefused) this.#makeAhead(Math.min(this.#options.extentBytes, 2 * limits.chunkBytesMax))
  }

  #makeAhead(needed: number): void {
    if (this.#ahead !== undefined || this.#aheadWork !== undefined) return
    this.#aheadWork = this.#making
      .run(async () => {
        if (this.#ahead !== undefined) return
        this.#ahead = await this.#free.make(needed, 'chunk')
        // Warm the page cache, so that the header read at the switch does not queue behind writes.
        await (await this.#openFile(this.#ahead.sequence)).file.close()
      })
      .catch(() => undefined)
      .finally(() => {
        this.#aheadWork = undefined
      })
  }

  /** Retires an extent that a checkpoint shows as empty. Frees it after its last reader, then calls `whenFree`. */
  retire(sequence: number, whenFree: () => void): void {
    const entry = this.#entries.get(sequence)
    if (entry === undefined) return whenFree()
    if (entry.retired !== undefined) return
    entry.retired = whenFree
    if (entry.holders === 0) this.#recycle(entry)
  }

  onFreed(listener: () => void): void {
    this.#onFreed = listener
  }

  #recycle(entry: Entry): void {
    this.#making
      .run(async () => {
        // Another engine may own the files by now.
        if (this.#closed) return
        const { opening } = entry
        // Hide it from `#closeIdle` first: a second close could hit a reused descriptor.
        entry.opening = undefined
        this.#open.delete(entry)
        await (await opening)?.file.close()
        const size = await this.#files.sizeOf(entry.sequence)
        // The file was removed externally.
        if (size === undefined) return
        if (entry.unexamined === true)
          entry.unfit ||= ((await this.#files.holesOf?.(entry.sequence)) ?? 0) >= sectorBytes
        await this.#free.release(entry.sequence, size, entry.unfit || !this.mayReuse(entry.sequence))
        // Tombstones for its chunks were needed up to this point.
        this.#entries.delete(entry.sequence)
        entry.retired?.()
        await this.#free.trimInUse().catch(() => undefined)
        this.#onFreed?.()
        this.#task?.succeeded()
      })
      // Retry after a resource shortage. After other errors, the next start finds the file free.
      .catch((error: unknown) => {
        this.#task?.failed(error)
        if (ioErrorClass(error) === 'other' && !this.#closed) this.#recycleLater(entry)
      })
  }

  #recycleLater(entry: Entry): void {
    this.#unfinished.push(entry)
    this.#again ??= this.#clock.after(againMs, () => {
      this.#again = undefined
      for (const unfinished of this.#unfinished.splice(0)) this.#recycle(unfinished)
    })
  }

  /** True if more free files are kept than an idle disk needs. */
  get hasSpare(): boolean {
    return this.#free.hasSpare
  }

  /** Removes the free files that an idle disk does not need. */
  trim(): Promise<void> {
    return this.#making.run(() => this.#free.trimIdle())
  }

  idleSlackBytes(liveBytes: number): number {
    return idleSlackBytes(this.#options, liveBytes)
  }

  /** Removes the free files and the prepared extent, and makes the next extents small. */
  shrink(liveBytes: number): Promise<void> {
    return this.#making.run(() => {
      if (this.#ahead !== undefined) this.#free.add(this.#ahead.sequence, this.#ahead.size)
      this.#ahead = undefined
      return this.#free.shrink(liveBytes)
    })
  }

  /** Closes all files. A retired file that a reader still holds is freed at the next start. */
  async close(): Promise<void> {
    this.#closed = true
    this.#task?.close()
    this.#again?.cancel()
    await this.#making.run(async () => {
      for (const entry of this.#entries.values()) {
        const opening = entry.opening
        entry.opening = undefined
        if (opening !== undefined) await opening.then((opened) => opened.file.close()).catch(() => undefined)
      }
      this.#open.clear()
    })
  }
}
