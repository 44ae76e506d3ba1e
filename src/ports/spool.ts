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
