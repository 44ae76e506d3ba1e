/** The ports through which `holdfast server` reaches its data directory and its disks. */

import type { NodeStores } from '../meta/wal/backend.ts'
import type { Files } from '../ports/files.ts'
import type { Folder } from '../ports/folder.ts'

/** The directory of `--data`. A name is that of a directory in it, such as `meta`. */
export interface DataDirectory {
  /** For messages. */
  readonly path: string
  /** The names of its files and directories. */
  list(): Promise<string[]>
  /** True if the directory is missing or has no entry. */
  isEmpty(name: string): Promise<boolean>
  /** Opens nothing yet. The first write creates the directory. */
  metaStores(name: string): NodeStores
  /** `to` must be missing or empty. Atomic, and durable when it resolves. */
  rename(from: string, to: string): Promise<void>
  /** Removes a directory with its content. A missing one is no error. */
  remove(name: string): Promise<void>
}

/** A directory of `--disk`. A storage node may be using it. */
export interface DiskDirectory {
  readonly path: string
  /** Its small files, such as its identity. */
  readonly files: Files
  /** Its metadata backups and journals. */
  readonly backups: Folder
  /** Directories with the same `device` share a filesystem. */
  space(): Promise<{ readonly freeBytes: number; readonly totalBytes: number; readonly device: number }>
}
