/**
 * In-memory cache of the newest log entries. Entries are constantly dropped from the front, and shifting an array each
 * time would be too slow. So the front is an offset, and the array is compacted when half of it is empty.
 *
 * Invariants: entries are contiguous and end at `last`. `#bytes` is their total size.
 */

import { type Entry, entryBytes } from '../types.ts'

/** Below this many empty slots at the front the array is left alone. */
const slackMin = 1024

export class EntryWindow {
  /** Entries `#first .. last`, from position `#head` on. */
  #slots: (Entry | undefined)[]
  #head = 0
  #first: number
  #bytes = 0
  readonly #bytesMax: number

  /** `tail` ends at `last`. */
  constructor(tail: readonly Entry[], last: number, bytesMax: number) {
    this.#slots = [...tail]
    this.#first = last - tail.length + 1
    for (const entry of tail) this.#bytes += entryBytes(entry)
    this.#bytesMax = bytesMax
  }

  get first(): number {
    return this.#first
  }

  get last(): number {
    return this.#first + this.#slots.length - this.#head - 1
  }

  at(index: number): Entry | undefined {
    return index < this.#first ? undefined : this.#slots[this.#head + index - this.#first]
  }

  push(entry: Entry): void {
    this.#slots.push(entry)
    this.#bytes += entryBytes(entry)
  }

  /** Forgets everything from `index` on; an `index` before the window empties it. */
  truncate(index: number): void {
    while (this.#slots.length > this.#head && this.last >= index) {
      this.#bytes -= entryBytes(this.#slots.pop() as Entry)
    }
    if (index < this.#first) this.#first = index
  }

  /** Forgets everything up to `index`. */
  dropTo(index: number): void {
    while (this.#first <= index && this.#head < this.#slots.length) this.#shift()
    if (this.#first <= index) this.#first = index + 1
    this.#cut()
  }

  /** Empties it; the next entry is the one after `last`. */
  reset(last: number): void {
    this.#slots = []
    this.#head = 0
    this.#bytes = 0
    this.#first = last + 1
  }

  /** Drops the oldest entries, up to `index`, while the cache is over its byte limit. */
  evict(index: number): void {
    if (this.#bytes <= this.#bytesMax) return
    while (this.#bytes > this.#bytesMax && this.#first <= index && this.#head < this.#slots.length) this.#shift()
    this.#cut()
  }

  #shift(): void {
    this.#bytes -= entryBytes(this.#slots[this.#head] as Entry)
    this.#slots[this.#head] = undefined
    this.#head++
    this.#first++
  }

  #cut(): void {
    if (this.#head < slackMin || this.#head * 2 < this.#slots.length) return
    this.#slots = this.#slots.slice(this.#head)
    this.#head = 0
  }

  /** Entries `first..last`, if all are cached. */
  slice(first: number, last: number): readonly Entry[] | undefined {
    if (first > last) return []
    if (first < this.#first || last > this.last) return undefined
    const from = this.#head + first - this.#first
    return this.#slots.slice(from, from + last - first + 1) as Entry[]
  }

  /** Uncached entries count as 0 bytes. The read from the log store applies its own limit. */
  #sizeAt(index: number): number {
    const entry = this.at(index)
    return entry === undefined ? 0 : entryBytes(entry)
  }

  /** Total size of the cached entries in `first..last`. */
  bytesOf(first: number, last: number): number {
    let total = 0
    for (let i = Math.max(first, this.#first); i <= last; i++) total += this.#sizeAt(i)
    return total
  }

  /** Last index of a batch from `first` on, at most `end`, within `bytesMax` and `entriesMax`; at least one entry. */
  batchEnd(first: number, end: number, bytesMax: number, entriesMax: number): number {
    const furthest = Math.min(end, first + entriesMax - 1)
    let last = first
    let size = this.#sizeAt(first)
    while (last < furthest) {
      size += this.#sizeAt(last + 1)
      if (size > bytesMax) break
      last++
    }
    return last
  }
}
