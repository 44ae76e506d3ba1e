/** Disposable local files. Any of them may be missing or damaged after a restart. */
export interface Scratch {
  /** Rejects with NO_SPACE before the filesystem gets too full for the cluster. */
  write(name: string, bytes: readonly Uint8Array[]): Promise<void>
  read(name: string): Promise<Uint8Array | undefined>
  remove(name: string): Promise<void>
  list(prefix: string): Promise<string[]>
}
