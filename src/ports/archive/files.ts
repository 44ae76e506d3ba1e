/** The files below one prefix of an S3 store, or in a directory. Each is written once, so a file's content is its oldest version. */

export interface StoredFile {
  readonly name: string
  readonly bytes: number
  /** By the store's clock. */
  readonly storedMs: number
}

export interface ByteRange {
  readonly offset: number
  readonly length: number
}

/** Calls retry transient failures, and end with the signal of their opener. Errors name the store's cause. */
export interface ArchiveFiles {
  /** `lockedUntilMs` is 0 for no lock. With `confirm`, the file is stored only shortly after that has resolved. */
  put(name: string, body: readonly Uint8Array[], lockedUntilMs: number, confirm?: () => Promise<void>): Promise<void>
  /**
   * Rejects with NOT_FOUND only if the store says that this file is missing. The result is short if the file ends within the
   * range. Among several versions it prefers the oldest that `accepts` takes, because some stores let a writer backdate one.
   * The result belongs to the caller, which may free it.
   */
  get(name: string, range?: ByteRange, accepts?: (bytes: Uint8Array) => boolean): Promise<Uint8Array>
  /** In order of their names, including files beneath a delete marker. */
  list(prefix: string, after?: string): AsyncIterable<StoredFile>
  /** Never shortens a lock. */
  lock(name: string, untilMs: number): Promise<void>
  /** Removes all versions. Resolves to false if a lock keeps the file. */
  remove(name: string): Promise<boolean>
  /** Rejects with CONDITION_FAILED if a lifecycle rule would harm the files. Resolves to false if the store hides its rules. */
  checkLifecycle(): Promise<boolean>
  /** The store's clock. */
  nowMs(): Promise<number>
  /** Removes what interrupted puts have left, in a store where they can leave something. */
  removeTemporary?(): Promise<void>
}
