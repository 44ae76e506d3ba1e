/**
 * A size-limited cache of meta replies about immutable data. Entries expire after `freshMs`, because replica locations
 * and node health change.
 *
 * It keeps two generations instead of an LRU list, and drops the older one whole. A Map that keeps losing its first
 * entries is slow to iterate and burdens the garbage collector (base/churn-map.ts).
 *
 * Invariant: the total by `sizeOf` is at most `bytesMax`, and the most recently used half is retained until it expires.
 */

import type { Clock } from '../../ports/clock.ts'

const bytesMaxDefault = 8 * 1024 * 1024
const freshMs = 10_000
/** Rough size in memory of an entry without its value. */
const entryBytes = 512

interface Entry<T> {
  readonly value: T
  readonly atMs: number
  readonly bytes: number
}

class Generation<K, T> {
  readonly #entries = new Map<K, Entry<T>>()
  bytes = 0

  get(key: K): Entry<T> | undefined {
    return this.#entries.get(key)
  }

  add(key: K, entry: Entry<T>): void {
    this.#entries.set(key, entry)
    this.bytes += entry.bytes
  }

  delete(key: K): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    this.#entries.delete(key)
    this.bytes -= entry.bytes
  }
}

export class TtlCache<K extends string | number, T> {
  readonly #clock: Clock
  readonly #sizeOf: (value: T) => number
  readonly #bytesMax: number
  /** Entries added or used since the last rotation, and those from before it. No key is in both. */
  #newer = new Generation<K, T>()
  #older = new Generation<K, T>()
  /** No entry of the older generation was set after this time. */
  #rotatedMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, sizeOf: (value: T) => number, bytesMax: number = bytesMaxDefault) {
    this.#clock = clock
    this.#sizeOf = sizeOf
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#newer.bytes + this.#older.bytes
  }

  get(key: K): T | undefined {
    const newer = this.#newer.get(key)
    const entry = newer ?? this.#older.get(key)
    if (entry === undefined) return undefined
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - entry.atMs >= freshMs) {
      this.delete(key)
      return undefined
    }
    if (newer === undefined) {
      this.#older.delete(key)
      this.#add(key, entry, nowMs)
    }
    return entry.value
  }

  #add(key: K, entry: Entry<T>, nowMs: number): void {
    // Without the rotation by time, a slow reader would fill the cache with expired entries for hours.
    if (this.#newer.bytes + entry.bytes > this.#bytesMax / 2 || nowMs - this.#rotatedMs >= freshMs) {
      this.#older = this.#newer
      this.#newer = new Generation()
      this.#rotatedMs = nowMs
    }
    this.#newer.add(key, entry)
  }

  set(key: K, value: T): void {
    this.delete(key)
    const bytes = entryBytes + (typeof key === 'string' ? 2 * key.length : 8) + this.#sizeOf(value)
    if (bytes > this.#bytesMax / 8) return
    const atMs = this.#clock.monotonicMs()
    this.#add(key, { value, atMs, bytes }, atMs)
  }

  delete(key: K): void {
    this.#newer.delete(key)
    this.#older.delete(key)
  }
}
