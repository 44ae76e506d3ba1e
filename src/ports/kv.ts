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
  /** Entries to make in one turn of the event loop, where a driver makes many at once; fewer cost a little more each. */
  readonly atOnce?: number
}

export interface KvEntry {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/** A consistent view; must be closed. */
export interface KvSnapshot {
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  iterate(range: KvRange): AsyncIterable<KvEntry>
  close(): Promise<void>
}

export interface Kv {
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  /** Blocks for the time of a cached read, seldom a disk read: for apply, which must be synchronous. */
  getSync(key: Uint8Array): Uint8Array | undefined
  batch(operations: readonly KvOperation[], options: { readonly sync: boolean }): Promise<void>
  /** Entries of a consistent view taken when the iteration starts. */
  iterate(range: KvRange): AsyncIterable<KvEntry>
  snapshot(): KvSnapshot
  /** Makes every batch that has returned durable, in sorted tables. Rejects unless that is certain. */
  flush(): Promise<void>
  close(): Promise<void>
}

export interface KvCheckOptions {
  /** All that is in them, also of a store so large that it takes minutes. */
  readonly whole?: boolean
  /** Does each read of a file: who watches the disk sees that it goes on, however much there is to read. */
  readonly io?: <T>(read: () => Promise<T>) => Promise<T>
}

/** What it took to make a damaged store one that opens. */
export interface KvMended {
  /** What was given up, a line for each file. */
  readonly lost: readonly string[]
  /** Where the store is kept as it was. */
  readonly copy: string | undefined
  /** The newest values of the first keys may be among what was given up. */
  readonly firstLost: boolean
}

/** Opens stores by name below one directory. */
export interface KvFactory {
  /**
   * Throws LOCKED when another process has it, CORRUPT when it does not open. Syncs the directory of the stores: names that
   * were made, moved or removed in it before, also by a process that was killed, are durable when it resolves.
   */
  open(name: string): Promise<Kv>
  /** What may be stores. Absent where they have no names of their own. */
  list?(): Promise<string[]>
  /** Removes a closed store and everything in it: the next open finds it empty, or, after a crash in between, as it was. */
  destroy(name: string): Promise<void>
  /**
   * Gives a closed store the name of another closed one, which is removed; false, and nothing is changed, when there is none. After a
   * crash it has one of the names. Absent where stores have no names of their own.
   */
  rename?(from: string, to: string): Promise<boolean>
  /**
   * Looks through the files of a closed store without changing them: one line that says what is damaged, or undefined.
   * Absent where opening tells it all. A store that another process has open may look damaged.
   */
  check?(name: string, options?: KvCheckOptions): Promise<string | undefined>
  /**
   * Looks through the files of a store, closed or open, one at a time: a line that says what changed on disk, or undefined. What a
   * crash may leave is sound, if each write was synced before the next began. Absent where reads are checked.
   */
  rot?(name: string, isOpen: boolean): AsyncIterable<string | undefined>
  /**
   * Makes a closed store that is damaged one that opens, without what cannot be read, and keeps it as it was beside it. What was lost may
   * have an older value again. `dry` only looks. Throws CORRUPT when that cannot be done.
   */
  mend?(name: string, dry: boolean): Promise<KvMended>
  /** Throws LOCKED when another process has the store open. Does not open it, which damage may make deadly. */
  probeLock?(name: string): Promise<void>
}
