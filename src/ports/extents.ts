/**
 * Extent files of one disk: fixed-size preallocated files that the log is written into.
 *
 * Promises: after `sync` resolves, every write that had resolved before it was called is on disk. A `sync` that fails
 * means that those writes must be taken as lost, and the disk is finished: it is never called again.
 * Does not promise: any order or atomicity of unsynced writes, at any granularity above one sector.
 * Writes through the direct path need offset, length and memory aligned to `alignment`; the arena gives such memory.
 */
export interface ExtentFile {
  readonly number: number
  /** Preallocated size in bytes. */
  readonly size: number
  /** True when each write is on disk as it resolves, as if a sync had followed: for files opened as `durable`. */
  readonly durable?: boolean
  /** Writes `bytes` (aligned, whole sectors) at `offset`. NO_SPACE when the filesystem is full; else the disk is bad. */
  write(bytes: Uint8Array, offset: number): Promise<void>
  /** Like `write` of the pieces one after another, in one go where the system can: aligned pieces, whole sectors each. */
  writeAll?(pieces: readonly Uint8Array[], offset: number): Promise<void>
  /** fdatasync. */
  sync(): Promise<void>
  /**
   * Fills `into` from `offset`; resolves to the bytes read, fewer at the end of the file. `spot`: where the thing begins that this
   * is a part of. What cannot be read of it counts as one damage, however many reads meet it.
   */
  read(into: Uint8Array, offset: number, spot?: number): Promise<number>
  /** Like `read`, past the page cache; `into` from `arena` or `directScratch`, whole sectors. Absent where nothing is cached or it cannot. */
  readDirect?(into: Uint8Array, offset: number, spot?: number): Promise<number>
  /** False when somebody removed the file or put another in its place: what is written from then on ends with the descriptor. */
  hasName?(): Promise<boolean>
  close(): Promise<void>
}

/** A part of a file, in bytes. */
export interface FileRange {
  readonly offset: number
  readonly length: number
}

export interface ExtentFiles {
  /** Sector size that writes are aligned to, 4096. */
  readonly alignment: number
  /** How writes go to disk, for the log line at start and for benches. */
  readonly mode: 'direct' | 'buffered'
  list(): Promise<number[]>
  /** Size in bytes of a file of the list, without opening it; undefined when there is none. */
  sizeOf(number: number): Promise<number | undefined>
  /** False when this process may not open the file, for want of a permission. Absent where that cannot be. */
  mayOpen?(number: number): Promise<boolean>
  /** Creates and preallocates; durable (directory included) when it resolves. NO_SPACE when the filesystem is full. */
  create(number: number, size: number): Promise<ExtentFile>
  /** `durable` asks for writes that need no `sync`, where the system does both at once (O_DSYNC); see `ExtentFile.durable`. */
  open(number: number, durable?: boolean): Promise<ExtentFile>
  /** A file of one sector beside the extents, made when missing: what a probe of the disk writes. Absent where it cannot be. */
  openProbe?(): Promise<ExtentFile>
  /**
   * Gives an old extent file a new number without giving its blocks back: the same space, written again. Nothing has changed when
   * the process lacked a descriptor for it; the same goes for `remove`.
   */
  rename(from: number, to: number): Promise<void>
  remove(number: number): Promise<void>
  /**
   * Gives the space of these parts of a file back to the filesystem, whole sectors each; they read as zeros from then on.
   * After a crash any of them may have been given back or not. False: this system or filesystem cannot, nothing was done.
   * Absent where it is known that it cannot.
   */
  punch?(number: number, ranges: readonly FileRange[]): Promise<boolean>
  /** Bytes of a file that take no space, because they were given back or never had any; 0 when there is no such file. */
  holesOf?(number: number): Promise<number>
  /**
   * Size of the ballast, a file beside the extents that only takes space; with `bytes` it gets that size first. NO_SPACE, and as it
   * was, when there is no room to make it larger. Absent where none is kept.
   */
  ballast?(bytes?: number): Promise<number>
  /** Memory that the direct path can write from: page-aligned, `size` bytes. */
  arena(size: number): Uint8Array
  /** Memory to read into, which may hold anything; zeroing it would cost as much as reading. Absent: any will do. */
  scratch?(size: number): Uint8Array
  /** The same for `readDirect`. Absent where only an arena will do. */
  directScratch?(size: number): Uint8Array
  /** Bytes that we may still use, and those with what is used by anybody: `total - free` is what is used. */
  space(): Promise<{ free: number; total: number }>
}
