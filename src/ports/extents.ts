/**
 * The preallocated, fixed-size extent files that hold one disk's log.
 *
 * When `sync` resolves, every write that resolved before the call is on disk. If it fails, those writes count as lost
 * and the disk as failed; `sync` is never retried. Unsynced writes have no order, and no atomicity beyond one sector.
 * Direct writes need offset, length and memory aligned to `alignment`; `arena` provides such memory.
 */
export interface ExtentFile {
  readonly number: number
  /** Preallocated size in bytes. */
  readonly size: number
  /** True if opened as `durable`: each write is on disk when it resolves. */
  readonly durable?: boolean
  /** Writes aligned, whole sectors. Rejects with NO_SPACE on a full filesystem; any other error means a bad disk. */
  write(bytes: Uint8Array, offset: number): Promise<void>
  /** Vectored `write`. Each piece is aligned, whole sectors. */
  writeAll?(pieces: readonly Uint8Array[], offset: number): Promise<void>
  /**
   * `writeAll` whose bytes are on disk when it resolves (O_DSYNC). Other writes may stay unsynced. It fails like `write`,
   * and any part of the bytes may then be on disk.
   */
  writeSynced?(pieces: readonly Uint8Array[], offset: number): Promise<SyncedWrite>
  /** fdatasync. */
  sync(): Promise<void>
  /**
   * Fills `into` from `offset` and returns the bytes read, fewer at the end of the file. `spot` is the start of the
   * enclosing item: all read errors with the same `spot` count as one bad location.
   */
  read(into: Uint8Array, offset: number, spot?: number): Promise<number>
  /** `read` that bypasses the page cache, if possible. `into` is whole sectors from `arena` or `directScratch`. */
  readDirect?(into: Uint8Array, offset: number, spot?: number): Promise<number>
  /** False if the file was removed or replaced. Data written to it is then lost when it is closed. */
  hasName?(): Promise<boolean>
  /** Durably copies a removed file back to its name, unless another file has that. Later writes do not reach the copy. */
  writeBack?(): Promise<void>
  close(): Promise<void>
}

/** `unsynced`: O_DSYNC is not available, so the write needs a `sync` like any other. */
export type SyncedWrite = 'unsynced' | void

export interface FileRange {
  readonly offset: number
  readonly length: number
}

export interface ExtentFiles {
  /** Sector size that writes are aligned to, 4096. */
  readonly alignment: number
  /** How writes go to disk, for the log line at start and for benches. */
  readonly mode: 'direct' | 'buffered'
  /** True if a write to written space needs no new block, and fewer flushes than one to preallocated space. */
  readonly overwritesInPlace?: boolean | undefined
  list(): Promise<number[]>
  /**
   * Gives new files the names of cluster version 5, and durably renames the existing ones, or `countMax` of them. Returns
   * true if none is left. Other calls and open files keep working meanwhile. Call it again after each start. Older
   * releases do not see the new names, so first store something that they refuse. Absent where files have no names.
   */
  upgradeNames?(countMax?: number): Promise<boolean>
  /** Size in bytes of a file of the list, without opening it; undefined when there is none. */
  sizeOf(number: number): Promise<number | undefined>
  /** False if this process lacks permission to open the file. Absent where there are no permissions. */
  mayOpen?(number: number): Promise<boolean>
  /** Creates and preallocates; durable (directory included) when it resolves. NO_SPACE when the filesystem is full. */
  create(number: number, size: number): Promise<ExtentFile>
  /** `durable` asks for writes that need no `sync`, where the system does both at once (O_DSYNC); see `ExtentFile.durable`. */
  open(number: number, durable?: boolean): Promise<ExtentFile>
  /** Opens or creates the one-sector file that disk probes write. Absent if unsupported. */
  openProbe?(): Promise<ExtentFile>
  /**
   * Renumbers a file and keeps its blocks for reuse. If this or `remove` fails for lack of descriptors, nothing
   * changed.
   */
  rename(from: number, to: number): Promise<void>
  remove(number: number): Promise<void>
  /**
   * Punches holes of whole sectors, which then read as zeros. After a crash each range may or may not be punched.
   * Returns false, or is absent, if hole punching is not supported.
   */
  punch?(number: number, ranges: readonly FileRange[]): Promise<boolean>
  /** Bytes of the file's holes; 0 if there is no such file. Absent if they cannot be told from compression. */
  holesOf?(number: number): Promise<number>
  /**
   * Returns the size of the ballast file, after resizing it to `bytes` if given. Rejects with NO_SPACE, leaving it
   * unchanged, if it cannot grow. Absent if no ballast is kept.
   */
  ballast?(bytes?: number): Promise<number>
  /**
   * The ballast for inodes: removes some spare empty files if the filesystem is out of inodes, and creates them while it
   * has plenty. Returns false while inodes are scarce. Absent if there is no such limit.
   */
  balanceInodes?(): Promise<boolean>
  /** A value that changes when a file is added, removed or renamed, as far as the directory's times show that. */
  namesStamp?(): Promise<string | undefined>
  /** Memory that the direct path can write from: page-aligned, `size` bytes. */
  arena(size: number): Uint8Array
  /** Uninitialised read memory; zeroing would cost as much as the read. If absent, any memory works. */
  scratch?(size: number): Uint8Array
  /** The same for `readDirect`. If absent, only `arena` memory works. */
  directScratch?(size: number): Uint8Array
  /** `free` is the bytes available to this process. `total - free` is the bytes used by all processes. */
  space(): Promise<{ free: number; total: number }>
}
