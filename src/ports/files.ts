/**
 * Small whole files of one directory: identities, hard-state slots.
 *
 * `write` is atomic and durable when it resolves: temporary file, fsync, rename, fsync of the directory. A crash leaves
 * the old content or the new. `overwrite` is not atomic: a crash may leave any mix of sectors, which is why its callers
 * keep two slots with checksums.
 */
export interface Files {
  read(name: string): Promise<Uint8Array | undefined>
  write(name: string, bytes: Uint8Array): Promise<void>
  /** Writes in place and fsyncs (fdatasync) the file. */
  overwrite(name: string, bytes: Uint8Array): Promise<void>
  /** Opens an existing file for notes. Absent if unsupported. */
  openNote?(name: string): Promise<NoteFile>
  remove(name: string): Promise<void>
  list(): Promise<string[]>
  /** Bytes that may still be written to the filesystem of this directory. */
  freeBytes(): Promise<number>
  /** The size of that filesystem. */
  capacityBytes?(): Promise<number>
}

/** A small file whose content survives the end of the process. A power failure may leave any mix of its versions. */
export interface NoteFile {
  /** Overwrites the start of the file, without a sync. False if that failed. */
  write(bytes: Uint8Array): Promise<boolean>
  /** Writes at `offset`, without a sync. It may block the process, so it is not for a data disk. Absent if unsupported. */
  writeAt?(bytes: Uint8Array, offset: number): Promise<void>
  close(): Promise<void>
}

/** A position in a disk's log. */
export interface ExtentLocation {
  readonly diskId: string
  readonly extent: number
  readonly offset: number
  /** Reads should bypass the page cache. */
  readonly cold: boolean
}

/** Read access to the files of the storage nodes on this machine. The nodes may change them at any time. */
export interface LocalDisks {
  /** True if this node's files are expected to be readable now. */
  has(node: string): boolean
  /** Reads `length` unverified bytes, `skip` bytes after `location`. They may be returned to `pieceMemory`. */
  read(location: ExtentLocation, skip: number, length: number): Promise<Uint8Array>
}

/**
 * The files of one volume session. They outlive the process, but not the machine, so nothing is synced. Calls block,
 * because the files are in memory and a thread would cost more than the copy. A call that fails throws.
 */
export interface SpoolFolder {
  /** Differs after each start of the machine. */
  readonly bootId: string
  list(): string[]
  read(name: string): Uint8Array | undefined
  /** Creates or empties the file. */
  create(name: string): SpoolFile
  /** Writes at most 4,096 bytes at the start of a file, which it may create. The end of the process cannot tear them. */
  overwrite(name: string, bytes: Uint8Array): void
  remove(name: string): void
  /** Removes the folder too. `overwrite` creates it again. */
  removeAll(): void
  /** False if `bytes` more would leave too little for the other users of the filesystem. */
  hasRoom(bytes: number): boolean
}

export interface SpoolFile {
  /** After a failure or the end of the process, the file may end with any prefix of `parts`. */
  append(parts: readonly Uint8Array[]): void
  close(): void
}

/** The folders of one gateway, by the name of their volume. */
export interface SpoolFolders {
  names(): string[]
  folder(volume: string): SpoolFolder
  removeIfEmpty(): Promise<void>
}
