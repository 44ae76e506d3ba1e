/** Public types of `store.admin`: cluster status and the settings that operators can change. */

import type { ArchiveStatus } from '../../model/archive/status.ts'
import type { TaskAdmin } from '../tasks/types.ts'
import type { BalanceAdmin, Fsck, FsckOptions, NodesAdmin } from './maintenance-types.ts'
import type { ErasureTotals } from './erasure-types.ts'
import type { GatewaysAdmin, GatewayStatus } from './gateway-types.ts'
import type { Incident, IncidentsAdmin } from './incident-types.ts'
import type { JobLag, JobsAdmin, PairedBucket } from './replication/job-types.ts'
import type { CallLimits } from './call-limits.ts'
import type { ScrubStatus } from '../../model/disks/scrub.ts'
import type { SmartState } from '../../model/drives/drive.ts'
import type { FailureTolerance } from '../../model/disks/tolerance.ts'
import type { DiskState, Health, Mode, RepairClass, RepairHold, RepairPreset } from '../../model/states.ts'
import type { DisksAdmin } from '../disks/types.ts'
import type { MachinesAdmin } from '../machines/types.ts'
import type { ClockAdmin } from '../clock/types.ts'
import type { EnrollmentAdmin } from '../enrollment/types.ts'
import type { BackupClaim, BackupOptions, LastBackup, SpaceUsage } from './space-types.ts'
import type { DrillsAdmin } from '../drills/types.ts'
import type { ReleasesAdmin } from '../releases/types.ts'
import type { DefaultsAdmin } from '../defaults/types.ts'
import type { AlertsAdmin } from '../alerts/types.ts'
import type { MasterKeyAdmin } from '../master-key/types.ts'
import type { HistoryEvidence, HistoryReport, HistoryVerdict } from '../../model/history/evidence.ts'
import type { LogFault } from '../../model/members/log-faults.ts'
import type { WorkProgress } from '../../model/tasks/progress.ts'
import type { EndpointAdmin, EndpointStatus } from '../endpoint/types.ts'
import type { RescueAdmin, RescueStatus } from '../rescue/types.ts'
import type { UndoAdmin, UndoStatus } from '../undo/types.ts'

export interface StatusDisk {
  readonly id: string
  readonly number: number
  /** Its directory. Empty when it is not known. */
  readonly path: string
  /** Serial number of its drive; those of several drives are joined with `+`. Empty when it is not known. */
  readonly serial: string
  readonly smart: SmartState
  /** Why SMART is not ok, one line. */
  readonly smartReason: string
  /** Its replicas are being moved to other disks. It is removed afterwards. */
  readonly draining: boolean
  readonly state: DiskState
  /** Reason for the state, one line. Empty when the disk is ok. */
  readonly reason: string
  /** Size of its whole filesystem. */
  readonly capacityBytes: number
  /** In use on its whole filesystem, by any program. */
  readonly usedBytes: number
  /** Bytes of the replicas on this disk. 0 from an older leader. */
  readonly storedBytes: number
  /** Opaque id of its filesystem; empty when it is not known. Count the space of disks with the same id once. */
  readonly filesystem: string
  /** Number of other disks on its filesystem. */
  readonly sharedWith: number
  /** Bytes that new chunks may still take. */
  readonly freeForNewBytes: number
  /** p90 fdatasync latency over the last 20 seconds; 0 when unknown. */
  readonly syncMs: number
  /** p90 read latency over the last 20 seconds; 0 when unknown. */
  readonly readMs: number
  readonly chunks: number
  /**
   * False until the node has reported to the current leader. Until then `chunks`, `usedBytes` and `freeForNewBytes` are
   * unknown.
   */
  readonly heard: boolean
  readonly reconciled: boolean
}

export interface StatusNode {
  readonly id: string
  readonly address: string
  readonly zone: string
  /** Nodes with the same machine fail together. Empty from an older leader. */
  readonly machine: string
  readonly health: Health
  readonly mode: Mode
  readonly silentMs: number
  readonly disks: readonly StatusDisk[]
  /** Directories that the node could not open as disks. */
  readonly faults: readonly { readonly path: string; readonly reason: string }[]
  /** Why the node is distrusted even if it is up: its health command fails, or it is flapping. Otherwise empty. */
  readonly reason: string
  /** Problem that the leader found with the node's advertised addresses. Empty when there is none. */
  readonly addressProblem: string
}

export interface StatusMeta {
  readonly id: string
  readonly address: string
  readonly role: 'leader' | 'follower' | 'learner' | 'witness'
  readonly reachable: boolean
  /** Set while it cannot append to its log. It then counts towards no quorum. */
  readonly logFault?: LogFault | undefined
  readonly term: number
  readonly applied: number
  /** Highest cluster version that the node supports; 0 when it has not reported. */
  readonly versionMax: number
  /** Free space on the node's filesystem is below its reserve. */
  readonly lowSpace: boolean
  /** Absent when it is not known. */
  readonly machine?: string
  /** Absent when it is not known. */
  readonly zone?: string
}

/** The result of `admin.survey`, which probes each meta node directly. */
export interface MetaSurvey {
  /** One entry per address given to the client, in order. A non-leader has its address as id, and no term. */
  readonly meta: readonly StatusMeta[]
  /** The cluster status, if one of the nodes is the leader. */
  readonly status?: ClusterStatus
  /** The address of the leader that a follower named, when no leader answered. */
  readonly namedLeader?: string
  /** Set if only a stopped server has the newest changes, so that the witness elects no other. It names the choice. */
  readonly newerChanges?: string
}

/** The repair queue and its progress. */
export interface RepairSummary {
  /** Items by class, the most urgent first. */
  readonly queue: Readonly<Record<string, number>>
  readonly running: number
  /** Items that cannot be repaired now, by reason. docs/operating/repair.md lists the reasons. */
  readonly parked: Readonly<Record<string, number>>
  readonly bytesPerSecond: number
  /**
   * Estimated time to full redundancy, including repair delays. If nothing is under-replicated: time until all replicas
   * are correctly placed. Null when repair is idle, or some chunks cannot be copied now.
   */
  readonly etaSeconds: number | null
  readonly repaired: number
  readonly repairedBytes: number
}

/** Calls of one kind. */
export interface ClientCalls {
  readonly perSecond: number
  readonly bytesPerSecond: number
  /** Mean latency to a chunk's acknowledgement or a read's first byte; 0 without calls. */
  readonly meanWaitMs: number
}

/** Client load and latency across all storage nodes. */
export interface ServiceStatus {
  /** Length of the measurement window, which ends now. */
  readonly windowMs: number
  /** Chunk writes, counted per replica. */
  readonly puts: ClientCalls
  readonly gets: ClientCalls
  /** Fraction of calls that failed with a server-side error. */
  readonly errorRate: number
  /** Mean CPU use of a storage node process, in cores. */
  readonly cpu: number
}

export interface GrowthSample {
  /** How long before the reply it was taken. */
  readonly ageMs: number
  /** The size of all objects, before replication. */
  readonly storedBytes: number
}

export interface HistorySample extends GrowthSample {
  /** Chunks that are not healthy. */
  readonly underReplicated: number
  readonly service: ServiceStatus
}

/** Both lists are oldest first, and empty from an older leader. */
export interface ClusterHistory {
  /** A sample every 10 seconds, for the last hour or since the leader was elected. */
  readonly recent: readonly HistorySample[]
  /** A sample for each hour of the last 30 days in which clients were active. Needs cluster version 4. */
  readonly growth: readonly GrowthSample[]
}

export interface ClusterStatus {
  readonly verdict: string
  /** Human-readable summary, one line. */
  readonly summary: string
  readonly codes: readonly {
    readonly code: string
    readonly severity: string
    readonly summary: string
    /** The code that reports the cause of this one, such as `MACHINE_DOWN`. A view for people shows only the cause. */
    readonly coveredBy?: string
    /** What is wrong, without advice. Absent in most notices, and from a leader of release 0.6 or older. */
    readonly cause?: string
    /** The part of `summary` that says what to do. Absent if the advice of the code applies. */
    readonly next?: string
    /** Page of docs/operating. Absent if it is that of the code. */
    readonly page?: string
  }[]
  /** Findings that do not affect the verdict. */
  readonly notices: ClusterStatus['codes']
  /** Number of arbitrary nodes that can fail now without data loss. */
  readonly canLose: number
  /** True in a cluster of two servers and a witness. Puts then go on while either server is away. */
  readonly mayWriteAlone?: boolean
  /** The disks, machines and zones that can fail now. Null when there is no leader, or it runs an older version. */
  readonly tolerance: FailureTolerance | null
  readonly clusterId: string
  readonly clusterVersion: number
  readonly objects: number
  readonly bytes: number
  readonly meta: readonly StatusMeta[]
  readonly nodes: readonly StatusNode[]
  readonly chunks: {
    readonly total: number
    readonly full: number
    /** Chunks that are not `full` (healthy). Includes `lastCopy` and `lost`. */
    readonly degraded: number
    readonly lastCopy: number
    /** Bytes of the chunks with one replica left. A lower bound unless `lastCopyBytesExact`. */
    readonly lastCopyBytes: number
    readonly lastCopyBytesExact: boolean
    readonly lost: number
    /** Chunks whose available replicas are all in one of several zones. They may also be counted above. */
    readonly singleZone: number
    /** Chunks that the failure of one of several machines would lose. A stripe counts once. */
    readonly singleMachine: number
    /** Other chunks that repair has yet to spread better. A stripe counts once. */
    readonly poorlySpread: number
    /** The part of `degraded` that only waits for disks to start or report. An upper bound. */
    readonly checking?: number
    /** The part of `degraded` that a restore from an archive has not reached yet. */
    readonly restoring?: number
  }
  readonly repair: RepairSummary
  readonly corruptions: readonly {
    readonly chunk: string
    readonly node: string
    readonly disk: number
    readonly foundMs: number
    readonly finding: string
    readonly repaired: boolean
  }[]
  /** Null when there is no leader, or it runs an older version. */
  readonly scrub: ScrubSummary | null
  /** The S3 gateways, sorted by id. */
  readonly gateways: readonly GatewayStatus[]
  /** The lag of each replication rule and webhook. */
  readonly replication: readonly JobLag[]
  /** Paired buckets whose rule is in the other cluster, sorted by name. At most 256. */
  readonly pairedBuckets: readonly PairedBucket[]
  /** Absent if there is none. */
  readonly archives?: readonly ArchiveStatus[]
  /** Null while no bucket has an erasure coding policy or a stripe. */
  readonly erasure: ErasureTotals | null
  /** The claim of the newest backup. Null if there is none. */
  readonly backup: BackupClaim | null
  /** Null if the leader knows no backup. */
  readonly lastBackup: LastBackup | null
  /** Absent without an address or a public URL. */
  readonly endpoint?: EndpointStatus
  /** Absent below cluster version 6. */
  readonly undo?: UndoStatus
  /** Absent below cluster version 6, and without `holdfast server`. */
  readonly rescue?: RescueStatus
  /** Null when there is no leader, it runs an older version, or no disk has reported to it. */
  readonly space: SpaceUsage | null
  /** Open and recently closed incidents, newest first, without their decisions. */
  readonly incidents: readonly Incident[]
  /** Null when there is no leader, or it runs an older version. */
  readonly service: ServiceStatus | null
  /** The drains, first copies and the key rotation that are under way. Absent if there is none. */
  readonly work?: readonly WorkProgress[]
}

/** The result of adding a meta node. */
export interface MetaAdded {
  readonly members: readonly StatusMeta[]
  /** The node is still a learner. It is promoted to voter automatically when it has caught up. */
  readonly catchingUp: boolean
}

/** Membership of the metadata service. One change at a time; a majority of the nodes has to be up. */
export interface MetaAdmin {
  /** The members as the leader sees them. */
  ls(options?: CallLimits): Promise<StatusMeta[]>
  /**
   * Adds the node at `address` (`host:port`), whose data directory must be empty. Resolves when the node is a voter, or
   * with `catchingUp` if that takes long: repeat the call to keep waiting. CONDITION_FAILED if the node cannot join.
   */
  add(id: string, address: string, options?: CallLimits): Promise<MetaAdded>
  /** Removes a node. CONDITION_FAILED if the remaining nodes could not tolerate a failure, unless `force` is set. */
  remove(id: string, options?: CallLimits & { readonly force?: boolean | undefined }): Promise<StatusMeta[]>
  /** Transfers leadership to `to`, by default to the most up-to-date node. TIMEOUT if that node did not take over. */
  transfer(
    to?: string,
    options?: CallLimits,
  ): Promise<{
    readonly leader: string
    /** Time without a leader, as measured by the old leader. */
    readonly tookMs: number
  }>
}

/** The quota and usage of a bucket or the cluster. Usage is logical: it excludes replication. */
export interface QuotaEntry {
  /** Null for the whole cluster. */
  readonly bucket: string | null
  /** 0: no limit. */
  readonly bytesMax: number
  /** 0: no limit. */
  readonly objectsMax: number
  readonly bytes: number
  readonly objects: number
}

export interface QuotaAdmin {
  /** The cluster's quota first, then every bucket with a quota, by name. */
  list(options?: CallLimits): Promise<QuotaEntry[]>
  /** Sets both limits of a bucket, or of the cluster when `bucket` is null. 0 or omitted: no limit. */
  set(
    bucket: string | null,
    bounds: { readonly bytesMax?: number | undefined; readonly objectsMax?: number | undefined },
    options?: CallLimits,
  ): Promise<void>
}

/** The cluster version, which gates commands and formats. */
export interface VersionStatus {
  /** The active version. */
  readonly version: number
  /** Highest version that every node supports; 0 when a node has not reported. */
  readonly possible: number
  readonly nodes: readonly {
    readonly id: string
    readonly kind: string
    /** Highest version that the node supports; 0 when it has not reported to the leader. */
    readonly versionMax: number
  }[]
}

export interface VersionAdmin {
  status(options?: CallLimits): Promise<VersionStatus>
  /**
   * Raises the cluster version, by default to the highest that every node supports. This is irreversible: older
   * binaries no longer start. CONDITION_FAILED while a node does not support the version.
   */
  raise(version?: number, options?: CallLimits): Promise<VersionStatus>
}

/** Whether physical deletion of replicas is suspended (`held`), as it is after a metadata recovery. */
export interface DeletesStatus {
  readonly held: boolean
  /** Starts at 1 and increases with each metadata recovery. */
  readonly incarnation: number
  /** Replicas reported so far that are unknown to the metadata. Resuming would delete them. */
  readonly unknownReplicas: number
  /** The disks that hold them. `lowest` and `highest` are chunk ids. */
  readonly disks: readonly {
    readonly node: string
    readonly disk: number
    readonly replicas: number
    readonly lowest: string
    readonly highest: string
  }[]
  /**
   * While deletes are held: known disks that have not reported their replicas yet. `attached` means that the node is
   * connected, so the report will arrive.
   */
  readonly awaited: readonly { readonly node: string; readonly disk: number; readonly attached: boolean }[]
  /** What proves the metadata stale, if anything does. Resuming gives up the changes that it shows. */
  readonly evidence?: readonly HistoryEvidence[]
  /** With evidence: when the present metadata last committed a put or a delete, or 0. */
  readonly lastWriteMs?: number
}

/** The source and size of a backup. */
export interface BackupSummary {
  /** Null if the cluster keeps no deleted data for this backup. Absent in the summary of a file. */
  readonly claim?: BackupClaim | null
  readonly clusterId: string
  readonly incarnation: number
  /** Cluster version. */
  readonly version: number
  /** Raft index and term of the metadata in it. */
  readonly index: number
  readonly term: number
  readonly createdMs: number
  /** The meta node that made it. */
  readonly node: string
  readonly objects: number
  readonly bytes: number
  readonly chunks: number
  readonly members: readonly { readonly id: string; readonly addresses: readonly string[] }[]
  readonly fileBytes: number
}

export interface DeletesAdmin {
  status(options?: CallLimits): Promise<DeletesStatus>
  /** Resumes deletes. CONDITION_FAILED while disks are `awaited`, unless `giveUp` declares them permanently lost. */
  resume(options?: CallLimits & { readonly giveUp?: boolean }): Promise<DeletesStatus>
  /** Compares a backup or journal with the leader's history. Deletes are held if the metadata lacks its changes. */
  report(report: HistoryReport, options?: CallLimits): Promise<HistoryVerdict>
}

/** The scrub status of one disk of the cluster. */
export interface DiskScrub extends ScrubStatus {
  readonly node: string
  readonly disk: number
}

/** Scrub status of all reporting disks. Sums cover the running passes. */
export interface ScrubSummary {
  readonly scannedBytes: number
  readonly totalBytes: number
  readonly bytesPerSecond: number
  /** Largest scrub debt of any disk: the time by which its pass is expected to overrun the scrub period. */
  readonly debtSeconds: number
  /** Corrupt replicas ever found. `open` counts those not yet repaired. */
  readonly found: number
  readonly open: number
  readonly disks: readonly DiskScrub[]
  /** The running passes, with the time left of the slowest. Absent if none runs. */
  readonly progress?: WorkProgress
}

export interface ScrubFinding {
  readonly chunk: string
  readonly node: string
  readonly disk: number
  readonly foundMs: number
  readonly finding: string
  /** `deleted`: the chunk was deleted, or the replica's disk was removed and the chunk is still under-replicated. */
  readonly state: 'quarantined' | 'repaired' | 'deleted'
  /** Source node of the repair; null when unknown. */
  readonly source: string | null
}

export interface ScrubDetails extends ScrubSummary {
  /** The latest findings, newest first. `found` may be larger. */
  readonly findings: readonly ScrubFinding[]
}

/** The result of a scrub admin action: start, pause or resume. */
export interface ScrubDirected {
  /** Number of disks that accepted the action. */
  readonly disks: number
  /** Refusals, each with its reason. */
  readonly refused: readonly string[]
}

export interface ScrubAdmin {
  status(options?: CallLimits): Promise<ScrubDetails>
  /** Starts a full pass now at the highest allowed rate, on one node or all. NOT_FOUND if the node is not connected. */
  start(node?: string, options?: CallLimits): Promise<ScrubDirected>
  /** Pauses the scrub until `resume`, for 24 hours at most. */
  pause(node?: string, options?: CallLimits): Promise<ScrubDirected>
  resume(node?: string, options?: CallLimits): Promise<ScrubDirected>
}

/** Repair status: running copies, holds and rate limits. */
export interface RepairDetails extends RepairSummary {
  readonly copies: readonly {
    readonly chunk: string
    readonly class: RepairClass
    readonly from: string
    readonly to: string
    readonly runningMs: number
    readonly attempts: number
  }[]
  /** Each hold suspends repair of class `from` and all less urgent classes, and expires automatically. */
  readonly holds: readonly {
    readonly hold: RepairHold
    readonly from: RepairClass
    readonly endsInMs: number
    readonly reason: string
  }[]
  readonly preset: RepairPreset
  /** Cluster-wide rate limit in bytes per second; null: no limit. */
  readonly rateMax: number | null
  /** Current adaptive limit in bytes per second on the nodes that serve clients; null: no limit. */
  readonly budget: number | null
  readonly budgetReason: string
  readonly lastCopies: number
  /** A lower bound unless `lastCopyBytesExact`. */
  readonly lastCopyBytes: number
  readonly lastCopyBytesExact: boolean
  readonly lost: number
  /** Unrecoverable chunks: the `lost` chunks of which no disk has an intact replica. */
  readonly ruined: number
  readonly short: number
  /** Bytes of the `short` (under-replicated) chunks. Estimated from the mean chunk size, except for last replicas. */
  readonly shortBytes: number
  /** Down nodes whose repair is delayed in case they return. A chunk that waits for two nodes is counted with both. */
  readonly waits: readonly {
    readonly node: string
    readonly chunks: number
    readonly endsInMs: number
    readonly untilMs: number
  }[]
  /** Under-replicated chunks below their minimum replicas (a majority). */
  readonly belowFloor: number
  /** Ids of some of them. */
  readonly belowFloorExamples: readonly string[]
}

/** The result of `repair.pause`. */
export interface RepairPaused extends RepairDetails {
  /** False when the pause was refused and needs `force`. `belowFloor` then counts the chunks that it would affect. */
  readonly done: boolean
}

/** Repair controls. The settings are replicated and survive leader changes. */
export interface RepairAdmin {
  status(options?: CallLimits): Promise<RepairDetails>
  /**
   * Pauses repair for `forMs` (default and maximum: 24 hours). Chunks with one replica left are still repaired unless
   * `all` is set. `force` is required with `all`, and when the pause would keep chunks below their minimum replicas.
   */
  pause(
    options?: CallLimits & { readonly forMs?: number; readonly all?: boolean; readonly force?: boolean },
  ): Promise<RepairPaused>
  /** Ends a pause, and the automatic hold after a mass failure (the storm brake). */
  resume(options?: CallLimits): Promise<RepairDetails>
  /** `rateMax` is the cluster-wide limit in bytes per second, null for none. Omitted settings are unchanged. */
  set(
    settings: { readonly preset?: RepairPreset; readonly rateMax?: number | null },
    options?: CallLimits,
  ): Promise<RepairDetails>
}

/** The result of `admin.testWrites` for one disk. */
export interface DiskWriteTest {
  readonly node: string
  readonly disk: number
  /** The address that was used last. */
  readonly address: string
  /** Null when the test chunk was written and read back intact. */
  readonly error: string | null
}

export interface Admin extends ClockAdmin, TaskAdmin, EnrollmentAdmin {
  /** Rotation of the master key. */
  readonly masterKey: MasterKeyAdmin
  /** Where clients reach the cluster. */
  readonly endpoint: EndpointAdmin
  /** Who hears of a failure. */
  readonly alerts: AlertsAdmin
  /** Asks the leader. NO_QUORUM or UNAVAILABLE when there is none. */
  status(options?: CallLimits): Promise<ClusterStatus>
  /** The load and the stored bytes over time. */
  history(options?: CallLimits): Promise<ClusterHistory>
  /** The cluster's id. Unlike `status`, it needs no permission. */
  clusterId(options?: CallLimits): Promise<string>
  /** Probes each meta node directly, so it works without a leader. Default timeout: 1.5 s. */
  survey(options?: CallLimits): Promise<MetaSurvey>
  /**
   * Writes a small chunk to every writable disk of the nodes that are up and reads it back, over the connections that
   * `put` and `get` use. The chunks are never committed, so the cluster deletes them. Default timeout: 10 s.
   */
  testWrites(options?: CallLimits): Promise<readonly DiskWriteTest[]>
  readonly meta: MetaAdmin
  readonly defaults: DefaultsAdmin
  readonly undo: UndoAdmin
  readonly rescue: RescueAdmin
  readonly drills: DrillsAdmin
  readonly releases: ReleasesAdmin
  readonly quotas: QuotaAdmin
  readonly version: VersionAdmin
  readonly deletes: DeletesAdmin
  readonly scrub: ScrubAdmin
  readonly repair: RepairAdmin
  readonly nodes: NodesAdmin
  readonly machines: MachinesAdmin
  readonly disks: DisksAdmin
  readonly balance: BalanceAdmin
  readonly gateways: GatewaysAdmin
  readonly incidents: IncidentsAdmin
  /** Replication rules and webhooks. */
  readonly jobs: JobsAdmin
  /**
   * Streams a point-in-time metadata backup to `take` while the cluster stays online. If the meta node fails midway,
   * `bytes` throws and `take` is called again with a new stream. Keep only a stream that ended without an error.
   * The backup's claim lasts while bytes are read, or while `take` calls `progressed`.
   */
  backup(
    take: (bytes: AsyncIterable<Uint8Array>, progressed?: () => void) => Promise<void>,
    options?: BackupOptions,
  ): Promise<BackupSummary>
  /** For `holdfast server`: reports that a verified journal continues a machine's backup. Null if its claim has ended. */
  renewBackup(
    stored: { machine: string; index: number; intervalMs: number },
    options?: CallLimits,
  ): Promise<BackupSummary['claim']>
  /** For `holdfast server`: reports the Raft index, committed time and state digest up to which a machine's journal is synced. */
  reportJournal(
    synced: { machine: string; index: number; timeMs: number; digest: number },
    options?: CallLimits,
  ): Promise<void>
  /** Checks every chunk and object. With `deep` the nodes also read every replica. There is no default timeout. */
  fsck(options?: FsckOptions): Promise<Fsck>
}
