/** The directories that hold archives. Their disks and shares may be unmounted, replaced or hung at any time. */

import type { Medium } from '../../model/drives/medium.ts'
import type { ByteRange } from './files.ts'

export interface DirectoryEntry {
  readonly name: string
  readonly isFolder: boolean
  readonly bytes: number
  readonly modifiedMs: number
}

export interface PathLocation {
  /** Without symbolic links. */
  readonly path: string
  readonly filesystem: string
  readonly medium: Medium
}

/**
 * It stays the same directory, whatever is mounted at its path later. Names are relative, with slashes.
 * Calls reject with NO_SPACE if it is full, IO if it refuses them, CORRUPT after a read error, and otherwise UNAVAILABLE.
 */
export interface Directory {
  /** Undefined if there is no such file. `isUncached` bypasses the page cache where the filesystem allows that. */
  read(name: string, range: ByteRange, isUncached: boolean): Promise<Uint8Array | undefined>
  /** Creates the file and its folders, and syncs it. Resolves to its modification time. */
  write(name: string, body: readonly Uint8Array[]): Promise<number>
  /** Creates the folders of `to`, and syncs the folders that change. */
  rename(from: string, to: string): Promise<void>
  /** Resolves to false if there is no such file. */
  remove(name: string): Promise<boolean>
  /** In any order. Empty if there is no such folder. `folder` is empty, or ends with a slash. */
  entries(folder: string): Promise<DirectoryEntry[]>
  /** `path` is absolute, or `.` for this directory. Undefined if it does not exist. */
  locate(path: string): Promise<PathLocation | undefined>
  /** Fails the calls in progress, and lets the filesystem be unmounted. */
  close(): void
}

export interface Directories {
  /**
   * Rejects with NOT_FOUND if the path is no directory. It closes when the signal aborts.
   * `isNew`: an archive is being added, so that error says how to create the directory.
   */
  open(path: string, signal: AbortSignal, isNew?: boolean): Promise<Directory>
  /** The start of a file, as text. It is cheap enough to repeat every few seconds, and keeps nothing open. */
  peek(path: string, name: string): Promise<string>
}
