/**
 * A LevelDB whose point reads go straight to its tables. LevelDB reads only the keys that were written since the last flush.
 *
 * LevelDB counts each lookup against the first table that it passes, even if the Bloom filter rules the key out. After about
 * 128 lookups it merges that table into the next level ("seek compaction"), which writes up to 24 MB. No option disables that.
 * With random keys, it rewrites most of the store after each flush. It also verifies no checksums.
 *
 * Invariants: a key that is not recent has the same value in every set of tables since the last flush. After damage was
 * found, every read fails.
 */

import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { compareBytes, emptyBytes } from '../../../base/bytes.ts'
import type { Kv, KvEntry, KvOperation, KvRange, KvSnapshot } from '../../../ports/kv.ts'
import { currentManifest, Damage } from '../check.ts'
import type { ScanCheck } from '../reads/scan.ts'
import { bufferBytesOf } from '../reads/snapshot-guard.ts'
import { bloomHash } from './blocks.ts'
import type { Table } from './levels.ts'
import { LiveManifest } from './manifest.ts'
import { TableReader } from './reader.ts'
import { RecentKeys } from './recent-keys.ts'
import { linkName, tableName, type UncheckedTables } from './unchecked.ts'

/** A read that takes this long has waited for the disk. So many later reads then load their blocks on another thread first. */
const coldMs = 4
const coldReads = 64
/** More keys between two flushes would give the filter of recent keys too many false positives. */
const flushKeys = 400_000

export interface StoreParts {
  readonly directory: string
  readonly unchecked: UncheckedTables
  /** The size of LevelDB's write buffer. */
  readonly bufferBytes: number
  /** The store as LevelDB reads it. */
  plain(check: ScanCheck): Kv
  /** Brings a key's blocks into the page cache, without counting as a lookup. */
  preload(key: Uint8Array): Promise<unknown>
  /** Gives the errors of `work` their codes. */
  guard<T>(work: () => Promise<T>): Promise<T>
}

export class VerifiedStore implements Kv {
  readonly #parts: StoreParts
  readonly #plain: Kv
  readonly #manifest: LiveManifest
  readonly #reader: TableReader
  readonly #recent = new RecentKeys()
  /** Unchecked tables that a compaction has merged into live ones. */
  readonly #merged = new Set<Table>()
  #flushing: Promise<unknown> = Promise.resolve()
  #flushes = 0
  #flushesDue = 0
  #unflushedKeys = 0
  #unflushedBytes = 0
  #isReadable = false
  #preloads = 0
  #damage: Damage | undefined
  #onDamage: (damage: string) => void = () => undefined

  private constructor(parts: StoreParts, manifest: string) {
    this.#parts = parts
    this.#plain = parts.plain((range, keys) => this.#checkScan(range, keys))
    this.#manifest = new LiveManifest(join(parts.directory, manifest))
    this.#reader = new TableReader(
      (table) => `${parts.directory}/${(this.#merged.has(table) ? linkName : tableName)(table.number)}`,
    )
  }

  /** Call it before the first write. LevelDB has then moved its old log into a table. */
  static async over(parts: StoreParts): Promise<Kv> {
    const store = new VerifiedStore(parts, await currentManifest(parts.directory, await readdir(parts.directory)))
    store.#isReadable = await store.#followFlush()
    return store
  }

  tableBytes(): number {
    return this.#manifest.levels.bytes
  }

  onDamage(handler: (damage: string) => void): void {
    this.#onDamage = handler
    if (this.#damage !== undefined) handler(this.#damage.message)
  }

  /** Never throws a StoreError, which `apply` would take for a refusal. */
  getSync(key: Uint8Array): Uint8Array | undefined {
    const value = this.#fromTables(key)
    return value === 'unknown' ? this.#plain.getSync(key) : value
  }

  get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#get(key, this.#plain, () => true)
  }

  iterate(range: KvRange): AsyncIterable<KvEntry> {
    return this.#plain.iterate(range)
  }

  endOldSnapshots(): void {
    this.#plain.endOldSnapshots?.()
  }

  snapshot(): KvSnapshot {
    const [view, flushes] = [this.#plain.snapshot(), this.#flushes]
    // Until the next flush, all keys that differ from the snapshot are recent.
    return { ...view, get: (key) => this.#get(key, view, () => flushes === this.#flushes) }
  }

  batch(operations: readonly KvOperation[], options: { readonly sync: boolean }): Promise<void> {
    // While the write buffer may be full, every write ends the cheap form of all snapshots (snapshot-guard.ts).
    const isDue = this.#unflushedKeys > flushKeys || this.#unflushedBytes > this.#parts.bufferBytes
    // If this flush fails, LevelDB only answers more reads.
    if (isDue && this.#flushesDue === 0) this.flush().catch(() => undefined)
    this.#unflushedKeys += operations.length
    this.#unflushedBytes += bufferBytesOf(operations)
    const endWrite = this.#recent.beginWrite(operations.map(({ key }) => bloomHash(key)))
    return this.#plain.batch(operations, options).finally(endWrite)
  }

  flush(): Promise<void> {
    this.#unflushedKeys = 0
    this.#unflushedBytes = 0
    this.#flushesDue++
    const flushed = this.#flushing.then(async () => {
      this.#recent.beginFlush()
      await this.#plain.flush()
      if (!(await this.#followFlush())) return
      this.#recent.flushed()
      this.#flushes++
    })
    this.#flushing = flushed.catch(() => undefined).then(() => this.#flushesDue--)
    return flushed
  }

  async close(): Promise<void> {
    this.#isReadable = false
    await this.#flushing
    await this.#plain.close()
    await this.#parts.unchecked.idle()
  }

  async #get(key: Uint8Array, plain: Pick<Kv, 'get'>, isCurrent: () => boolean): Promise<Uint8Array | undefined> {
    const found = await this.#parts.guard(async () => {
      if (this.#preloads > 0) {
        this.#preloads--
        await this.#parts.preload(key)
      }
      if (!isCurrent()) return this.#checkTables(key, key).then(() => 'unknown' as const)
      const startMs = performance.now()
      const value = this.#fromTables(key)
      if (performance.now() - startMs > coldMs) this.#preloads = coldReads
      return value
    })
    return found === 'unknown' ? plain.get(key) : found
  }

  #fromTables(key: Uint8Array): Uint8Array | undefined | 'unknown' {
    if (this.#damage !== undefined) throw this.#damage
    const hash = bloomHash(key)
    if (!this.#isReadable || this.#recent.mayHold(hash)) return 'unknown'
    for (;;) {
      try {
        return this.#search(key, hash)
      } catch (error) {
        if (error instanceof Damage) throw this.#found(error)
        // A compaction may have deleted the table. Otherwise, as at the limit of open files, LevelDB may still have it open.
        if (this.#follow() === 0) return 'unknown'
      }
    }
  }

  #search(key: Uint8Array, hash: number): Uint8Array | undefined {
    if (this.#merged.size > 0) {
      for (const table of this.#parts.unchecked.levels.overlapping(key, key)) {
        if (this.#merged.has(table)) this.#reader.find(table, key, hash)
      }
    }
    for (const table of this.#manifest.levels.overlapping(key, key)) {
      const entry = this.#reader.find(table, key, hash)
      if (entry !== undefined) return entry.isDelete ? undefined : Buffer.from(entry.value)
    }
    return undefined
  }

  /** True if the known tables hold the writes of all logs that LevelDB has deleted. */
  async #followFlush(): Promise<boolean> {
    const logs = (await readdir(this.#parts.directory).catch(() => [])).filter((name) => /^\d+\.log$/.test(name))
    this.#follow()
    return logs.some((name) => Number.parseInt(name, 10) <= this.#manifest.firstLog)
  }

  /** Returns how many tables were compacted since the last call. */
  #follow(): number {
    try {
      const compacted = this.#manifest.follow()
      for (const number of compacted) this.#compacted(number)
      return compacted.length
    } catch (error) {
      if (error instanceof Damage) this.#found(error)
      return 0
    }
  }

  #compacted(number: number): void {
    const table = this.#parts.unchecked.levels.get(number)
    this.#reader.forget(number)
    if (table === undefined) return
    this.#merged.add(table)
    // After a read error the link stays, and a scan or the next start checks it.
    this.#check(table).catch(() => undefined)
  }

  #checkScan({ gte = emptyBytes, lt, reverse }: KvRange, keys: readonly Uint8Array[]): Promise<void> {
    if (keys.length === 0) return this.#checkTables(gte, lt)
    // Damaged keys may be out of order.
    const furthest = keys.reduce((a, b) => (compareBytes(a, b) < 0 === (reverse === true) ? a : b))
    return reverse === true ? this.#checkTables(furthest, lt) : this.#checkTables(gte, furthest)
  }

  async #checkTables(first: Uint8Array, last: Uint8Array | undefined): Promise<void> {
    if (this.#damage !== undefined) throw this.#damage
    for (const table of this.#parts.unchecked.levels.overlapping(first, last)) await this.#check(table)
  }

  async #check(table: Table): Promise<void> {
    try {
      await this.#parts.unchecked.check(table)
    } catch (error) {
      throw error instanceof Damage ? this.#found(error) : error
    }
    if (this.#merged.delete(table)) this.#reader.forget(table.number)
  }

  #found(damage: Damage): Damage {
    if (this.#damage === undefined) this.#onDamage(damage.message)
    return (this.#damage ??= damage)
  }
}
