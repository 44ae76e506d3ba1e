/** What occupies the disks, and what keeps deleted data on them. */

import type { BackupSchedule } from '../../model/objects/backup-schedule.ts'
import type { CallLimits } from './call-limits.ts'

/** How long the cluster keeps the data that a backup names, after that data was deleted or overwritten. */
export interface BackupClaim {
  /** `kept`, `given-up` (some of the data was reclaimed for lack of space) or `expired`. */
  readonly state: string
  /** The Raft index in the backup. */
  readonly index: number
  readonly createdMs: number
  /** An automatic backup's claim lasts at least until then. Any other ends then, or with the next manual backup. */
  readonly keptUntilMs: number
  /** A machine took the backup by itself. The claim then also lasts until that machine's next backup. */
  readonly automatic?: boolean
  readonly givenUpMs: number | null
  /** False below cluster version 4, where the claim ends with a change of leader. */
  readonly replicated: boolean
}

/** The last backup that a machine has stored on its disks. */
export interface MachineBackup {
  readonly machine: string
  /** The Raft index in the backup. */
  readonly index: number
  readonly createdMs: number
  /** Without unconfirmed jumps of the clock. */
  readonly ageMs: number
  /** Older than three of the machine's intervals. */
  readonly stale: boolean
}

/** The last verified backup, whoever took it and whether or not it has a claim. */
export interface LastBackup extends Pick<MachineBackup, 'index' | 'createdMs' | 'ageMs'> {
  /** The status has the notice `BACKUP_STALE`. */
  readonly stale: boolean
  /** False below cluster version 4, where a new leader does not know the backup. */
  readonly replicated: boolean
  /** The machines that take backups by themselves, newest first. */
  readonly machines: readonly MachineBackup[]
}

export interface BackupOptions extends CallLimits {
  /**
   * How long the cluster keeps the data that this backup needs, while space allows and until a newer backup finishes.
   * Default 48 hours, at most 366 days. With 0, the previous backup keeps its claim.
   */
  readonly keepMs?: number | undefined
  /** Set by a machine that takes backups by itself. Its claim is separate from those of the operator and other machines. */
  readonly schedule?: BackupSchedule | undefined
  /** The address of the meta node to ask first. By default, followers are asked before the leader. */
  readonly from?: string | undefined
  /** With false, the backup claims no data, and the status does not count it. Default true. */
  readonly isRecorded?: boolean | undefined
}

/** The size of the objects that still fit. Deleted data that yields counts as free. */
export interface UsableSpace {
  readonly replicas: number
  /** With that many replicas. */
  readonly bytes: number
  /** Absent if no scheme fits. */
  readonly erasure?: {
    /** That of the bucket with the most coded data, or else one that fits. */
    readonly scheme: string
    /** Once the objects are converted. */
    readonly bytes: number
    /** The buckets that have a policy. */
    readonly buckets: readonly string[]
    /** The scheme fits only after `holdfast upgrade`. */
    readonly needsUpgrade: boolean
    readonly survivesMachines: number
    readonly replicasSurviveMachines: number
  }
}

/** Bytes of replicas on the disks in service. */
export interface SpaceUsage {
  /** Objects, old versions, volumes and unfinished uploads. */
  readonly liveBytes: number
  /** Deleted and overwritten data: the sum of `reclaimable`. */
  readonly reclaimableBytes: number
  /** Available for new chunks now. */
  readonly freeBytes: number
  /** Absent while a node has not reported its disks, and from a leader of release 0.4. */
  readonly usable?: UsableSpace
  /** Until too few machines have room for all replicas, at the recent growth. Absent without steady growth. */
  readonly daysLeft?: number
  /** The same for the first meta node to run out of space. */
  readonly metadataDaysLeft?: number
  /** By what keeps it. All but `held` yields when space is needed. */
  readonly reclaimable: {
    /** Being deleted or compacted. */
    readonly pending: number
    /** In the default grace period. */
    readonly grace: number
    readonly backup: number
    readonly download: number
    /** Kept by held deletes, or by a `--gc-grace` that the operator set. */
    readonly held: number
    readonly undo: number
  }
}
