/**
 * An ordered key-value store: LevelDB in production, memory with faults in the simulator.
 *
 * Promises: a batch is atomic. With `sync` it is on disk when the promise resolves.
 * Does not promise: that unsynced batches survive a crash as a prefix (a random subset of them may), nor any order
 * between two batches in flight at once. A write that fails may or may not be there: the owner must stop using the store.
 * Values read are the caller's own copies.
 */

export type KvOperation =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Uint8Array }

export interface KvRange {
  /** First key, inclusive. */
  readonly gte?: Uint8Array
  /** End key, exclusive. */
  readonly lt?: Uint8Array
  readonly reverse?: boolean
  readonly limit?: number
  /** Entries to produce per event-loop iteration, if the driver batches. Smaller batches cost slightly more. */
  readonly atOnce?: number
  /** The caller reads all keys of the range and no value, so the values may be empty. */
  readonly keysOnly?: boolean
}

export type KvSpan = Required<Pick<KvRange, 'gte' | 'lt'>>

/** The sorted files of a store. */
export interface KvTables {
  /** Approximate size of the flushed entries, including replaced ones. Reads no more than a few files. */
  bytes(span: KvSpan): Promise<number>
  /**
   * Rewrites the files of these keys without their replaced and deleted entries. A `flush` may wait for it. No key of the
   * span may be another key followed by a zero byte.
   */
  compact(span: KvSpan): Promise<void>
}

export interface KvEntry {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/** One write of a key. */
export interface KvWrite {
  readonly key: Uint8Array
  /** Undefined for a delete. */
  readonly value: Uint8Array | undefined
  /** Higher for a later write. Above 0. */
  readonly sequence: number
  readonly table: number
  readonly block: number
}

/**
 * Reads the sorted files of a store without opening it, so it takes no lock and changes nothing. The store may be damaged,
 * or open in another process. What cannot be read is left out, and so are the writes since the last flush.
 */
export interface KvTableFiles {
  /** In any order, with replaced writes. Each batch is from one file. */
  writes(): AsyncIterable<readonly KvWrite[]>
  /** Reads the writes of one block again. */
  writesAt(place: Pick<KvWrite, 'table' | 'block'>): Promise<readonly KvWrite[]>
}

/** A consistent view; must be closed. */
export interface KvSnapshot {
  /** Snapshots of one generation share the memory that they keep in use. Each generation keeps up to two write buffers. */
  readonly generation?: number
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  iterate(range: KvRange): AsyncIterable<KvEntry>
  close(): Promise<void>
}

/** The newest tables, which the owner of a verified store scans before it opens it. The store checks the others as it reads. */
export const tablesCheckedAtStart = 16

export interface Kv {
  /** Absent if the store has no such files. */
  readonly tables?: KvTables | undefined
  /** An earlier release opened it last, so a deleted record may have come back (docs/design/leveldb.md). */
  readonly isInherited?: boolean | undefined
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  /** For apply, which must be synchronous. Blocks for a cached read, and rarely for a disk read. */
  getSync(key: Uint8Array): Uint8Array | undefined
  batch(operations: readonly KvOperation[], options: { readonly sync: boolean }): Promise<void>
  /** Entries of a consistent view taken when the iteration starts. */
  iterate(range: KvRange): AsyncIterable<KvEntry>
  snapshot(): KvSnapshot
  /** Frees the replaced files that snapshots keep. Reads of those snapshots then fail with NO_SPACE. */
  endOldSnapshots?(): void
  /** Makes every batch that has returned durable, in sorted tables. Rejects unless that is certain. */
  flush(): Promise<void>
  /** The size of its tables at the last flush, or later. */
  tableBytes?(): number
  /** Present if reads are verified. `handler` gets the first damage, before the read that met it fails. */
  onDamage?(handler: (damage: string) => void): void
  close(): Promise<void>
}

export interface KvCheckOptions {
  /** Check all files completely, even if that takes minutes. */
  readonly whole?: boolean
  /** Without `whole`, only the newest of the files that hold nothing but these keys are checked. */
  readonly sampled?: KvSpan
  /** Wraps each file read, so that the disk monitor sees progress during a long check. */
  readonly io?: <T>(read: () => Promise<T>) => Promise<T>
}

/** The result of repairing a damaged store. */
export interface KvRepairResult {
  /** What was discarded, one line per file. */
  readonly lost: readonly string[]
  /** Where the unrepaired store is kept. */
  readonly copy: string | undefined
  /** The newest values of the first keys may be among the discarded data. */
  readonly firstLost: boolean
}

/** Opens stores by name below one directory. */
export interface KvFactory {
  /**
   * Throws LOCKED if another process has the store, CORRUPT if it does not open. Syncs the parent directory, which
   * makes earlier creates, renames and removals durable, including those of a killed process.
   */
  open(name: string): Promise<Kv>
  /** Names that may be stores. Absent if stores have no names. */
  list?(): Promise<string[]>
  /** Removes a closed store. After a crash during the call, the store is either empty or unchanged. */
  destroy(name: string): Promise<void>
  /**
   * Replaces closed store `to` with closed store `from`. Returns false and changes nothing if `from` does not exist.
   * After a crash the store has one of the two names. Absent if stores have no names.
   */
  rename?(from: string, to: string): Promise<boolean>
  /**
   * Checks a closed store's files without changing them and describes any damage in one line. A store that another
   * process has open may look damaged. Absent if opening detects all damage.
   */
  check?(name: string, options?: KvCheckOptions): Promise<string | undefined>
  /**
   * Scans the files of an open or closed store for corruption, yielding a finding or undefined per file. Crash
   * leftovers pass if each write was synced before the next began. Absent if reads are verified.
   */
  scanForCorruption?(name: string, isOpen: boolean): AsyncIterable<string | undefined>
  /**
   * Repairs a closed store by dropping unreadable data, and keeps the original beside it. Affected keys may revert to
   * older values. `dry` changes nothing. Throws CORRUPT if repair is impossible.
   */
  repair?(name: string, dry: boolean): Promise<KvRepairResult>
  /**
   * Creates store `to` with what closed store `from` held at its last `flush`, or later. The copy may be damaged. False
   * if none can be made.
   */
  copyFlushed?(from: string, to: string): Promise<boolean>
  /**
   * Throws LOCKED if another process has the store open. Does not open it, since a damaged store may crash the process.
   */
  probeLock?(name: string): Promise<void>
}
