/**
 * The extent files of a disk that are in use: who holds which, and the next one, made ahead of need. Where it comes from and what
 * becomes of a file that is free: free-extents.ts.
 *
 * Rule (docs/RULES.md, rule 5): a file is free only when a checkpoint covers every move out of it and every reader that holds a place in
 * it is done.
 * Files are opened when first needed, and idle ones closed again, so that a large disk does not need a descriptor per extent.
 * A process that has none left loses no file by it: what could not be done is done a moment later.
 */

import { assert } from '../../../base/assert.ts'
import { Mutex } from '../../../base/async/mutex.ts'
import { equalBytes } from '../../../base/bytes.ts'
import type { ExtentHeader } from '../../../core/chunk/extent-header.ts'
import { firstGroupOffset, sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { ioErrorClass } from '../../../core/health/disk.ts'
import { limits } from '../../../model/limits.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { Entropy } from '../../../ports/entropy.ts'
import type { ExtentFile, ExtentFiles, FileRange } from '../../../ports/extents.ts'
import { type ExtentOptions, FreeExtents, type Purpose } from './free-extents.ts'
import { readExtentHeader } from './read-header.ts'
import { isUnreadable } from '../recovery/read-errors.ts'
import type { Space } from '../space/filesystem-space.ts'

/** Idle files kept open. */
const openMax = 256
/** A file that could not be made free for want of descriptors or memory is tried again after this. */
const againMs = 1000

/** A file in use, held: it is neither closed nor recycled until `release`. */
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
  /** Set when it is retired: to be called when its file is free. */
  retired: (() => void) | undefined
  opening: Promise<Opened> | undefined
  /** It is not written again: parts of it were given back, so that its space may not be there, or it did not open. */
  unfit: boolean
}

export class ExtentTable {
  readonly #files: ExtentFiles
  readonly #free: FreeExtents
  readonly #options: ExtentOptions
  readonly #space: Space
  readonly #sum: Sum
  readonly #clock: Clock
  readonly #entries = new Map<number, Entry>()
  /** Those with a file open, most recently used last. A large disk has tens of thousands of others. */
  readonly #open = new Map<Entry, Opened>()
  readonly #making = new Mutex()
  #ahead: { sequence: number; size: number } | undefined
  #aheadWork: Promise<void> | undefined
  #onFreed: (() => void) | undefined
  /** Retired, and to be tried again. */
  #unfinished: Entry[] = []
  #again: Timer | undefined
  #closed = false

  constructor(files: ExtentFiles, options: ExtentOptions, space: Space, entropy: Entropy, sum: Sum, clock: Clock) {
    this.#files = files
    this.#free = new FreeExtents(files, options, space, entropy, sum)
    this.#options = options
    this.#space = space
    this.#sum = sum
    this.#clock = clock
  }

  /** Bytes of free files: room that the filesystem does not count. */
  get freeBytes(): number {
    return this.#free.bytes + (this.#ahead?.size ?? 0)
  }

  /** True while another extent takes nothing of the reserve. */
  get hasRoom(): boolean {
    return this.#free.hasRoom
  }

  /** True while the filesystem takes no further file although it has bytes free. */
  get isRefused(): boolean {
    return this.#free.isRefused
  }

  /** At the start: an extent that holds records. */
  addUsed(sequence: number): void {
    this.#entries.set(sequence, { sequence, holders: 0, retired: undefined, opening: undefined, unfit: false })
    this.#free.reserve(sequence)
  }

  /** At the start: a free file, by its header. */
  addFree(number: number, size: number): void {
    this.#free.add(number, size)
  }

  /** At the start: the file holds nothing that counts. Frees it. All files that there are have been reserved or added before. */
  async discard(number: number): Promise<void> {
    const entry = this.#entries.get(number)
    assert(entry === undefined || entry.holders === 0, 'a file that is discarded is not held')
    this.#entries.delete(number)
    if (entry !== undefined) this.#open.delete(entry)
    if (entry?.opening !== undefined) await (await entry.opening).file.close()
    const holes = (await this.#files.holesOf?.(number)) ?? 0
    await this.#free.release(number, (await this.#files.sizeOf(number)) ?? 0, holes >= sectorBytes)
  }

  /** Never give out a sequence number up to `sequence` again. */
  reserveSequence(sequence: number): void {
    this.#free.reserve(sequence)
  }

  /** Sequence numbers of the extents in use from `from` to `to`, both included, ascending. */
  sequences(from: number, to: number): number[] {
    const out = [...this.#entries.keys()].filter((sequence) => sequence >= from && sequence <= to)
    return out.sort((a, b) => a - b)
  }

  /** True when whoever asks is the only one that holds the extent. */
  isAlone(sequence: number): boolean {
    return this.#entries.get(sequence)?.holders === 1
  }

  /** At the start: parts of the extent were given back before. */
  notePunched(sequence: number): void {
    const entry = this.#entries.get(sequence)
    if (entry !== undefined) entry.unfit = true
  }

  /** Gives parts of an extent back to the filesystem. False: that cannot be done here. Who may: storage/engine/space/hole-puncher.ts. */
  async punch(sequence: number, ranges: readonly FileRange[]): Promise<boolean> {
    this.notePunched(sequence)
    const done = (await this.#files.punch?.(sequence, ranges)) === true
    if (done) await this.#space.refresh()
    return done
  }

  /** True while the system may be able to give parts of files back. */
  get canPunch(): boolean {
    return this.#files.punch !== undefined
  }

  /** True while the extent is known as one that holds records. */
  has(sequence: number): boolean {
    return this.#entries.has(sequence)
  }

  /** Extents in use whose open files were removed or replaced by others: what they hold ends with the process. */
  async nameless(): Promise<number[]> {
    const out: number[] = []
    // As they are now: each use puts its extent at the end.
    const open = [...this.#open]
    for (const [entry, { file }] of open) {
      // Closed meanwhile, and perhaps being recycled under another name.
      if (this.#open.get(entry)?.file !== file || entry.retired !== undefined) continue
      entry.holders++
      try {
        if ((await file.hasName?.()) === false) out.push(entry.sequence)
      } finally {
        this.#letGo(entry)
      }
    }
    return out
  }

  /** The extent, held; undefined when it is not in use (any more): look the place up again. */
  async hold(sequence: number): Promise<HeldExtent | undefined> {
    const entry = this.#entries.get(sequence)
    if (entry === undefined || entry.retired !== undefined) return undefined
    // Nobody closes or recycles it meanwhile.
    entry.holders++
    try {
      entry.opening ??= this.#openFile(sequence)
      return this.#hold(entry, await entry.opening)
    } catch (error) {
      entry.opening = undefined
      if (isUnreadable(error)) entry.unfit = true
      throw error
    } finally {
      this.#letGo(entry)
    }
  }

  /** The same at once; undefined also when its file has to be opened. */
  tryHold(sequence: number): HeldExtent | undefined {
    const entry = this.#entries.get(sequence)
    if (entry === undefined || entry.retired !== undefined) return undefined
    const opened = this.#open.get(entry)
    return opened === undefined ? undefined : this.#hold(entry, opened)
  }

  #hold(entry: Entry, opened: Opened): HeldExtent {
    const { file, header } = opened
    entry.holders++
    this.#open.delete(entry)
    this.#open.set(entry, opened)
    this.#closeIdle()
    let held = true
    const release = (): void => {
      if (!held) return
      held = false
      this.#letGo(entry)
    }
    return { sequence: entry.sequence, file, header, release }
  }

  #letGo(entry: Entry): void {
    entry.holders--
    if (entry.retired !== undefined && entry.holders === 0) this.#recycle(entry)
  }

  async #openFile(sequence: number): Promise<Opened> {
    const file = await this.#files.open(sequence)
    try {
      const header = await readExtentHeader(file, this.#sum)
      // One that another disk made has nothing of ours: it is read like one whose header is damaged.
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
    // A file that does not close costs a descriptor, no data: everything it got was synced.
    opening?.then((opened) => opened.file.close()).catch(() => undefined)
  }

  /**
   * The next extent, in use and held, with room for a group of `bytes`; what for says how much of the reserve it may use.
   * Rejects with NO_SPACE when there is no room for it.
   */
  next(bytes: number, purpose: Purpose): Promise<HeldExtent> {
    const needed = firstGroupOffset + bytes + sectorBytes
    return this.#making.run(async () => {
      const first = await this.#take(needed, purpose)
      if (first.header !== undefined) return first
      // It was made ahead, and somebody cut it off since.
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
      // Not in two places when no other one can be made.
      this.#ahead = undefined
      this.#ahead = await this.#free.make(needed, purpose)
    }
    const { sequence, size } = this.#ahead
    this.#ahead = undefined
    this.addUsed(sequence)
    const held = await this.hold(sequence).catch((error: unknown) => {
      // It holds nothing yet.
      if (this.#entries.get(sequence)?.holders === 0) {
        this.#entries.delete(sequence)
        this.#free.add(sequence, size)
      }
      throw error
    })
    assert(held !== undefined, 'an extent that was just made is in use')
    return held
  }

  /** Makes the next extent now, so that no write has to wait for it. A failure shows when the extent is needed. */
  prepareAhead(): void {
    if (!this.isRefused) this.#makeAhead(this.#options.extentBytes)
  }

  /** Where the filesystem took no further file: tries again, because nobody else does while there is no room for chunks. */
  retryRefused(): void {
    if (this.isRefused) this.#makeAhead(Math.min(this.#options.extentBytes, 2 * limits.chunkBytesMax))
  }

  #makeAhead(needed: number): void {
    if (this.#ahead !== undefined || this.#aheadWork !== undefined) return
    this.#aheadWork = this.#making
      .run(async () => {
        if (this.#ahead !== undefined) return
        this.#ahead = await this.#free.make(needed, 'chunk')
        // Its header is read again when the log comes to it: out of the page cache then, and not behind all that the disk has to write.
        await (await this.#openFile(this.#ahead.sequence)).file.close()
      })
      .catch(() => undefined)
      .finally(() => {
        this.#aheadWork = undefined
      })
  }

  /** Nothing in the extent is of use and a checkpoint says so: it is free, which `whenFree` hears, as soon as its last reader is done. */
  retire(sequence: number, whenFree: () => void): void {
    const entry = this.#entries.get(sequence)
    if (entry === undefined) return whenFree()
    if (entry.retired !== undefined) return
    entry.retired = whenFree
    if (entry.holders === 0) this.#recycle(entry)
  }

  /** Called when a file has become free: there is room that was not there before. */
  onFreed(listener: () => void): void {
    this.#onFreed = listener
  }

  #recycle(entry: Entry): void {
    this.#making
      .run(async () => {
        // The files may be another engine's by now.
        if (this.#closed) return
        const { opening } = entry
        // Out of reach of `#closeIdle` first: a descriptor closed twice may be somebody else's by then.
        entry.opening = undefined
        this.#open.delete(entry)
        await (await opening)?.file.close()
        const size = await this.#files.sizeOf(entry.sequence)
        // Somebody took it away.
        if (size === undefined) return
        await this.#free.release(entry.sequence, size, entry.unfit)
        // Until now deletes of what it holds had to be kept.
        this.#entries.delete(entry.sequence)
        entry.retired?.()
        await this.#free.trimInUse().catch(() => undefined)
        this.#onFreed?.()
      })
      // What fails stays as it is and is found free at the next start; what the process lacked it may have in a moment.
      .catch((error: unknown) => {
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

  /** True when more free files are kept than a disk at rest needs. */
  get hasSpare(): boolean {
    return this.#free.hasSpare
  }

  /** The disk is at rest: gives back what is free beyond what is kept for the next extents. */
  trim(): Promise<void> {
    return this.#making.run(() => this.#free.trimAtRest())
  }

  /** Closes all files. What a late reader still holds stays as it is, and is found free at the next start. */
  async close(): Promise<void> {
    this.#closed = true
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
