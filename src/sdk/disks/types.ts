/** The types of `store.admin.disks`. */

import type { SmartState } from '../../model/drives/drive.ts'
import type { DiskState } from '../../model/states.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface ListedDisk {
  /** 0 for a directory that cannot be opened, and that the cluster knows no disk of. */
  readonly number: number
  readonly machine: string
  readonly node: string
  /** Empty when it is not known, like `serial`. */
  readonly path: string
  readonly serial: string
  /** `offline`: its node is down. */
  readonly state: DiskState | 'offline'
  readonly reason: string
  readonly draining: boolean
  readonly smart: SmartState
  readonly smartReason: string
  /** Null while the disk does not report. The bytes are those of its whole filesystem. */
  readonly usage: { readonly chunks: number; readonly usedBytes: number; readonly capacityBytes: number } | null
}

export interface DiskOptions extends CallLimits {
  /** Accepts less redundancy, and the loss of last replicas on a disk that does not work. */
  readonly force?: boolean | undefined
}

export interface AddDiskOptions extends DiskOptions {
  /** The new disk may be on the filesystem of the system, of the data directory or of another disk. */
  readonly sharedFilesystem?: boolean | undefined
}

export interface ReplaceDiskOptions extends AddDiskOptions {
  /** The path of the new disk. Default: that of the old one. */
  readonly newPath?: string | undefined
}

export interface DiskDirected {
  /** The disk that was named, as it was before. Null for a path that had none. */
  readonly before: ListedDisk | null
  /** The disk that is in service now. Null after `remove`. */
  readonly disk: ListedDisk | null
  /** The old disk is still being drained. The cluster removes it afterwards. */
  readonly draining: boolean
  /** Chunks that had no other available replica. Only `force` allows any. */
  readonly lostChunks: number
  /** The machine's data directory, if it is on the filesystem of the draining disk. It does not move. Otherwise empty. */
  readonly dataDirectory: string
}

/**
 * A disk is named by its number, its serial number, `MACHINE:PATH`, or a path that only one machine has. A call rejects with
 * NOT_FOUND for an unknown name. A refusal is CONDITION_FAILED, with the reason and the way out.
 */
export interface DisksAdmin {
  /** Sorted by machine and path. */
  list(options?: CallLimits): Promise<ListedDisk[]>
  /** Takes an empty directory, or a former disk of that machine, into service. */
  add(place: string, options?: AddDiskOptions): Promise<DiskDirected>
  /** Takes a new drive into service, and removes the old disk. One that still works is drained in the background. */
  replace(disk: string | number, options?: ReplaceDiskOptions): Promise<DiskDirected>
  /** A disk that works is drained in the background first. */
  remove(disk: string | number, options?: DiskOptions): Promise<DiskDirected>
  /** Opens a failed or read-only disk again, and ends a drain. */
  activate(disk: string | number, options?: DiskOptions): Promise<DiskDirected>
}
