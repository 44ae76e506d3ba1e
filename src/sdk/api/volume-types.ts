/** The public types of block volumes. Volumes need cluster version 3. */

import type { StoreError } from '../../model/errors.ts'
import type { WriteConcern } from '../../model/states.ts'
import type { AttachMode, ExpiringKind, SnapshotSchedule, VolumeState } from '../../model/volumes.ts'
import type { CallLimits } from './call-limits.ts'

export type { AttachMode, ExpiringKind, SnapshotSchedule, VolumeState }

/** Who has a volume open. It stays on record if that client ends without detaching. */
export interface VolumeAttachment {
  /** The client's description of itself. It is not verified. */
  readonly client: string
  readonly mode: AttachMode
  readonly sinceMs: number
  /** The last change of the volume's records. A running client makes one at least every 1.5 s. */
  readonly seenMs: number
  /** Only if the client keeps a session, which it can resume after a crash. */
  readonly session?: {
    readonly id: string
    readonly machine: string
    /** Rises at least every 1.5 s while the session runs. Unlike `seenMs`, it needs no clock, and a snapshot does not change it. */
    readonly commits: number
    /** The machine of the other session during a live migration, or null. */
    readonly standby: string | null
  }
}

export interface VolumeEntry {
  /** `VOLUME`, or `VOLUME@SNAPSHOT`. */
  readonly name: string
  readonly size: number
  /** `creating` and `deleting` remain if that operation was interrupted. Such a volume can only be deleted. */
  readonly state: VolumeState
  /** Only in the state `unreadable`, which only `list` returns: the reason. The numbers of such an entry are 0. */
  readonly problem?: string
  /** True for a snapshot. */
  readonly readOnly: boolean
  readonly createdMs: number
  readonly replicas: number
  readonly write: WriteConcern
  /** What a snapshot or clone was made from. It does not depend on its source, which may be gone. */
  readonly source: string | null
  /** The size of its objects before replication. Objects that it shares with snapshots and clones count in full. */
  readonly storedBytes: number
  readonly objects: number
  readonly attachment: VolumeAttachment | null
  /** Only of a volume that has one. */
  readonly schedule?: SnapshotSchedule
  /** Only of a snapshot that expires. It goes earlier if its space is needed, and later while its schedule has too few. */
  readonly expiry?: { readonly kind: ExpiringKind; readonly untilMs: number }
  /** Only in the state `creating`: the snapshot of a rollback that runs or was interrupted. */
  readonly rollingBackTo?: string
}

export interface CreateVolumeOptions extends CallLimits {
  /** 1 byte to 64 TiB. No space is reserved. */
  readonly size: number
  /** Default 3. */
  readonly replicas?: number | undefined
  /** Default: the client's write concern. */
  readonly write?: WriteConcern | undefined
  /** Writes the first content. The volume becomes ready only after it has resolved, and is deleted if it rejects. */
  readonly fill?: ((volume: Volume) => Promise<void>) | undefined
}

export interface OpenVolumeOptions extends CallLimits {
  /** For a snapshot: keeps it readable like a download, even if it is deleted meanwhile. Opening takes longer. */
  readonly keep?: boolean | undefined
  /** Default `write-back`, and `read-only` for a snapshot. In `write-through` mode every write includes a flush. */
  readonly mode?: AttachMode | undefined
  /** Attaches even if another client has the volume. That client can then commit nothing, and loses its unflushed writes. */
  readonly takeOver?: boolean | undefined
  /**
   * Only for `read-only`: opens the volume even if the log record of a flush is lost, and is told that record's size. The
   * ranges that the flush wrote are unknown, and read as they were before it.
   */
  readonly onLostFlush?: ((bytes: number) => void) | undefined
  /** Shown as `attachment.client`; at most 200 characters. */
  readonly client?: string | undefined
}

export interface DeleteVolumeOptions extends CallLimits {
  /** Deletes the volume even if it is attached. */
  readonly force?: boolean | undefined
  /** Undo does not keep the volume. */
  readonly now?: boolean | undefined
}

/** A range that holds data, or a hole, which reads as zeros. */
export interface VolumeExtent {
  readonly offset: number
  readonly length: number
  readonly isData: boolean
}

/**
 * An open volume. Offsets and lengths are bytes and need no alignment. Calls may overlap. A range beyond the end is
 * INVALID_ARGUMENT, and a change of a read-only volume is CONDITION_FAILED with the reason `read-only`.
 *
 * Calls wait for as long as the cluster is unavailable, unless their limits end them. They also wait while space is being
 * freed. A full cluster gives NO_SPACE or QUOTA_EXCEEDED. Accepted writes then stay in memory, and a later flush stores them.
 */
export interface Volume {
  readonly name: string
  /** As it was when the volume was opened, or at the last `refresh`. */
  readonly size: number
  readonly mode: AttachMode
  /** Resolves if the volume becomes unusable, for example with FENCED after a takeover. Every call then rejects with that error. */
  readonly failed: Promise<StoreError>
  /** True if a write or trim was accepted and is not durable yet. After a failure it tells whether writes were lost. */
  readonly isDirty: boolean
  /** The memory of those writes and trims. It falls while a flush makes progress. */
  readonly dirtyBytes: number
  /** Updates `size` after a resize. */
  refresh(options?: CallLimits): Promise<void>
  /** Reads at most 32 MiB. */
  read(offset: number, length: number, options?: CallLimits): Promise<Uint8Array>
  /** Writes at most 32 MiB. The bytes may be reused once the call has settled. */
  write(offset: number, bytes: Uint8Array, options?: CallLimits): Promise<void>
  /** Makes a range of any length read as zeros, and frees its space. */
  trim(offset: number, length: number, options?: CallLimits): Promise<void>
  /** Makes every write and trim durable that resolved before this call. */
  flush(options?: CallLimits): Promise<void>
  /** Data and holes from `offset` on, in order and without gaps. The list may end before `length` does; ask again from there. */
  extents(offset: number, length: number, options?: CallLimits): Promise<VolumeExtent[]>
  /** Flushes, then lets other clients attach. If the flush fails, the volume stays open. */
  detach(options?: CallLimits): Promise<void>
  /**
   * Detaches, and then frees overwritten space unless another client attaches first. It always releases the memory. If it
   * rejects, unflushed writes may be lost, and the volume stays marked as attached.
   */
  close(options?: CallLimits): Promise<void>
}

/** Why a removal cannot be undone. `incomplete`: the volume was being created or deleted. `refused`: the cluster refused the copy. */
export type FinalReason = 'asked' | 'snapshot' | 'undo-off' | 'old-cluster' | 'incomplete' | 'damaged' | 'refused'

export interface RemoveVolumeOptions extends DeleteVolumeOptions {
  /** Called before a volume with data is removed that undo cannot keep. If it rejects, the volume stays. */
  readonly beforeFinal?: ((reason: FinalReason) => Promise<void>) | undefined
}

export type VolumeRemoval =
  /** `rollback(keptAs)` brings the volume back. The snapshot goes before `keptUntilMs` if its space is needed. */
  { readonly keptAs: string; readonly keptUntilMs: number } | { readonly keptAs: null; readonly reason: FinalReason }

export interface RollbackOptions extends CallLimits {
  /** Also if the volume is attached, or too damaged to be saved first. */
  readonly force?: boolean | undefined
}

export interface VolumeRollback {
  readonly volume: VolumeEntry
  /** The snapshot with the volume's content from before. Null if the volume was removed or damaged. */
  readonly savedAs: string | null
}

export interface ExpiringOptions extends CallLimits {
  /** Only those of this volume. A grant on the volume allows that. */
  readonly volume?: string | undefined
  readonly kind?: ExpiringKind | undefined
}

/** Snapshots that expire, and what uses them. They need cluster version 7. */
export interface VolumeHistory {
  /** Like `delete`, and says whether undo keeps the volume. */
  remove(name: string, options?: RemoveVolumeOptions): Promise<VolumeRemoval>
  /**
   * Gives a volume the content and size of its snapshot `VOLUME@SNAPSHOT`, or brings a removed volume back. It first saves
   * the volume as `VOLUME@before-TIME`. No data is moved. If it is interrupted, repeat it.
   */
  rollback(snapshot: string, options?: RollbackOptions): Promise<VolumeRollback>
  /** Makes `holdfast server` take snapshots of the volume. Null ends that. Existing snapshots keep their periods. */
  schedule(name: string, schedule: SnapshotSchedule | null, options?: CallLimits): Promise<VolumeEntry>
  /** Takes the snapshot that the volume's schedule asks for now. Undefined if none is due. `holdfast server` calls this. */
  takeScheduled(name: string, options?: CallLimits): Promise<VolumeEntry | undefined>
  /** The snapshots that expire, by volume and then oldest first. `list` leaves them out. */
  expiring(options?: ExpiringOptions): Promise<VolumeEntry[]>
}

export interface Volumes extends VolumeHistory {
  /** ALREADY_EXISTS if the name is taken. A name has 1 to 63 of `A-Z a-z 0-9 . _ -` and starts with a letter or digit. */
  create(name: string, options: CreateVolumeOptions): Promise<VolumeEntry>
  /** Volumes and snapshots, sorted by name. */
  list(options?: CallLimits): Promise<VolumeEntry[]>
  info(name: string, options?: CallLimits): Promise<VolumeEntry>
  /** Grows the volume. A client sees the new size when it opens the volume again or calls `refresh`. */
  resize(name: string, size: number, options?: CallLimits): Promise<VolumeEntry>
  /** Creates the read-only `name@snapshot`. It has every write that was flushed before the call. No data is moved. */
  snapshot(name: string, snapshot: string, options?: CallLimits): Promise<VolumeEntry>
  /** Creates a writable copy of a volume or snapshot. No data is moved. */
  clone(source: string, name: string, options?: CallLimits): Promise<VolumeEntry>
  /** Deletes a volume or snapshot. Its snapshots and clones stay. Undo keeps a volume if it can: see `remove`. */
  delete(name: string, options?: DeleteVolumeOptions): Promise<void>
  /**
   * Ends the attachment of a client that stays silent for 15 s, and fences it. Its unflushed writes are lost. Resolves to
   * false if the volume is not attached. Rejects with CONDITION_FAILED and the reason `attached` if the client is alive.
   */
  release(name: string, options?: CallLimits): Promise<boolean>
  /**
   * Attaches a volume to this client alone. A snapshot may be open in any number of clients.
   *
   * Rejects with CONDITION_FAILED and the reason `attached` if another client has the volume, or ended in `write-back`
   * mode without detaching. A client in another mode can lose no write, so it is replaced after 4.5 s of silence.
   */
  open(name: string, options?: OpenVolumeOptions): Promise<Volume>
}
