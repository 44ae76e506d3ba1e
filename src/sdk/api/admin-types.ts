/**
 * What operators hold in their hands: `store.admin`, the state of the cluster, and the settings that they may change.
 */

import type { BalanceAdmin, Fsck, FsckOptions, NodesAdmin } from './maintenance-types.ts'
import type { Incident, IncidentsAdmin } from './incident-types.ts'
import type { CallLimits } from './call-limits.ts'
import type { ScrubStatus } from '../../model/scrub.ts'
import type { DiskState, Health, Mode, RepairClass, RepairHold, RepairPreset } from '../../model/states.ts'

export interface StatusDisk {
  readonly id: string
  readonly number: number
  readonly state: DiskState
  /** Why it is in this state, one line; empty when it is ok. */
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
  /** Nine in ten fdatasyncs of the last 20 seconds took at most so long; 0 when that is not known. */
  readonly syncMs: number
  /** The same for reads. */
  readonly readMs: number
  readonly chunks: number
  /** False until its node has told the leader of now how full it is: `chunks`, `usedBytes` and `freeForNewBytes` are not known then. */
  readonly heard: boolean
  readonly reconciled: boolean
}

export interface StatusNode {
  readonly id: string
  readonly address: string
  readonly zone: string
  readonly health: Health
  readonly mode: Mode
  readonly silentMs: number
  readonly disks: readonly StatusDisk[]
  /** Directories that it could not open as disks. */
  readonly faults: readonly { readonly path: string; readonly reason: string }[]
  /** What speaks against it though it may be up: its health command, or that it comes and goes. Empty when nothing does. */
  readonly reason: string
  /** What the leader found wrong with the addresses that it advertises. Empty when it found nothing. */
  readonly addressProblem: string
}

export interface StatusMeta {
  readonly id: string
  readonly address: string
  readonly role: 'leader' | 'follower' | 'learner' | 'witness'
  readonly reachable: boolean
  readonly term: number
  readonly applied: number
  /** Highest version of commands and formats that it supports; 0 when it was not heard of. */
  readonly versionMax: number
  /** Its filesystem has less free than its reserve. */
  readonly lowSpace: boolean
}

/** What each meta node said for itself. */
export interface MetaSurvey {
  /** Every address the client was given, in order. A node that does not lead shows its address as id and no term. */
  readonly meta: readonly StatusMeta[]
  /** The state of the cluster, when one of them leads. */
  readonly status?: ClusterStatus
  /** The address of the leader that a follower named, when no leader answered. */
  readonly namedLeader?: string
}

/** The state of the cluster, verdict first. */
export interface RepairSummary {
  /** Items by class, the most urgent first. */
  readonly queue: Readonly<Record<string, number>>
  readonly running: number
  /** Items that cannot be repaired now, by reason: docs/operating/repair.md lists them. */
  readonly parked: Readonly<Record<string, number>>
  readonly bytesPerSecond: number
  /**
   * To full redundancy, with the time that repair waits for nodes to return; where nothing is short of copies, until all are where they
   * belong. Null when nothing is to do, or some chunks cannot be copied as things are.
   */
  readonly etaSeconds: number | null
  readonly repaired: number
  readonly repairedBytes: number
}

/** Calls of one kind. */
export interface ClientCalls {
  readonly perSecond: number
  readonly bytesPerSecond: number
  /** Until the acknowledgement of a chunk, or the first byte of a read; 0 without calls. */
  readonly meanWaitMs: number
}

/** What clients do at all storage nodes together, and how they are served. */
export interface ServiceStatus {
  /** The figures are over so much time before now. */
  readonly windowMs: number
  /** Chunks that are stored, each copy counted. */
  readonly puts: ClientCalls
  readonly gets: ClientCalls
  /** Share of the calls that failed for a reason of the nodes' own. */
  readonly errorRate: number
  /** Share of a core that the process of a storage node uses, mean over the nodes. */
  readonly cpu: number
}

export interface ClusterStatus {
  readonly verdict: string
  /** One line for people. */
  readonly summary: string
  readonly codes: readonly { readonly code: string; readonly severity: string; readonly summary: string }[]
  /** Findings that do not affect the verdict. */
  readonly notices: ClusterStatus['codes']
  /** Nodes that may fail now, any of them, without loss of data. */
  readonly canLose: number
  readonly clusterId: string
  readonly clusterVersion: number
  readonly objects: number
  readonly bytes: number
  readonly meta: readonly StatusMeta[]
  readonly nodes: readonly StatusNode[]
  readonly chunks: {
    readonly total: number
    readonly full: number
    /** All that are not full: those with one copy left and the lost ones, too. */
    readonly degraded: number
    readonly lastCopy: number
    /** Of the chunks with one copy left; at least so many unless `lastCopyBytesExact`. */
    readonly lastCopyBytes: number
    readonly lastCopyBytesExact: boolean
    readonly lost: number
    /** Chunks whose available replicas are all in one of several zones. They may also be counted above. */
    readonly singleZone: number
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
  /** Null when the leader runs an older program, or none leads. */
  readonly scrub: ScrubSummary | null
  /** Open ones and the latest closed ones, newest first, without their decisions. */
  readonly incidents: readonly Incident[]
  /** Null when the leader runs an older program, or none leads. */
  readonly service: ServiceStatus | null
}

/** What a change of the membership answers. */
export interface MetaAdded {
  readonly members: readonly StatusMeta[]
  /** The node is still a learner: it goes on by itself and is made a voter when it has caught up. */
  readonly catchingUp: boolean
}

/** Membership of the metadata service. One change at a time; a majority of the nodes has to be up. */
export interface MetaAdmin {
  /** The members as the leader sees them. */
  ls(options?: CallLimits): Promise<StatusMeta[]>
  /**
   * Adds the node that runs at `address`, `host:port`, with an empty directory. Resolves when it counts, or with
   * `catchingUp` when it takes long; the same call again waits on. CONDITION_FAILED when the cluster cannot take it.
   */
  add(id: string, address: string, options?: CallLimits): Promise<MetaAdded>
  /** Removes a node. CONDITION_FAILED when those that remain could not lose one more, unless `force` is given. */
  remove(id: string, options?: CallLimits & { readonly force?: boolean | undefined }): Promise<StatusMeta[]>
  /** Hands leadership to `to`, or to the node that has most. */
  transfer(
    to?: string,
    options?: CallLimits,
  ): Promise<{
    readonly leader: string
    /** Time without a leader, as the old one saw it. */
    readonly tookMs: number
  }>
}

/** A bound on what a bucket or the cluster holds, and what counts against it. One copy of each object counts. */
export interface QuotaEntry {
  /** Null for the whole cluster. */
  readonly bucket: string | null
  /** 0: no bound. */
  readonly bytesMax: number
  /** 0: no bound. */
  readonly objectsMax: number
  readonly bytes: number
  readonly objects: number
}

export interface QuotaAdmin {
  /** The cluster first, then every bucket that has one, by name. */
  list(options?: CallLimits): Promise<QuotaEntry[]>
  /** Sets both bounds of a bucket, or of the cluster when `bucket` is null; 0 or left out: no bound. */
  set(
    bucket: string | null,
    bounds: { readonly bytesMax?: number | undefined; readonly objectsMax?: number | undefined },
    options?: CallLimits,
  ): Promise<void>
}

/** Versions of commands and formats. */
export interface VersionStatus {
  /** In force. */
  readonly version: number
  /** Highest that every node supports; 0 when a node was not heard of. */
  readonly possible: number
  readonly nodes: readonly {
    readonly id: string
    readonly kind: string
    /** 0 when the leader has not heard of it. */
    readonly versionMax: number
  }[]
}

export interface VersionAdmin {
  status(options?: CallLimits): Promise<VersionStatus>
  /**
   * Raises the version in force, by default as far as every node supports. There is no way back: older programs do not
   * start any more. CONDITION_FAILED while a node does not support it.
   */
  raise(version?: number, options?: CallLimits): Promise<VersionStatus>
}

/** Whether replicas may be deleted physically; held after the metadata was recovered. */
export interface DeletesStatus {
  readonly held: boolean
  /** Rises each time the metadata is recovered; 1 before. */
  readonly incarnation: number
  /** Replicas on disks that the metadata does not know and that would be deleted, as far as reports came in. */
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
   * While deletes are held: disks that the metadata knows and that have not said yet what they hold. `attached`: their node is
   * there, so that it only takes a while.
   */
  readonly awaited: readonly { readonly node: string; readonly disk: number; readonly attached: boolean }[]
}

/** What a backup is of, and how large it is. */
export interface BackupSummary {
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
  /** CONDITION_FAILED while disks are awaited, unless `giveUp` says that they will never return. */
  resume(options?: CallLimits & { readonly giveUp?: boolean }): Promise<DeletesStatus>
}

/** The scrub status of one disk of the cluster. */
export interface DiskScrub extends ScrubStatus {
  readonly node: string
  readonly disk: number
}

/** The scrub of all disks that report. Sums are over the passes under way. */
export interface ScrubSummary {
  readonly scannedBytes: number
  readonly totalBytes: number
  readonly bytesPerSecond: number
  /** The largest of a disk. */
  readonly debtSeconds: number
  /** Corrupt replicas ever found, and those not repaired yet. */
  readonly found: number
  readonly open: number
  readonly disks: readonly DiskScrub[]
}

export interface ScrubFinding {
  readonly chunk: string
  readonly node: string
  readonly disk: number
  readonly foundMs: number
  readonly finding: string
  /** `deleted`: the chunk went, and the replica with it; or the replica went with its disk, and its chunk still lacks copies. */
  readonly state: 'quarantined' | 'repaired' | 'deleted'
  /** Node that the verified copy came from; null when that is not known (any more). */
  readonly source: string | null
}

export interface ScrubDetails extends ScrubSummary {
  /** The newest, newest first; `found` may be more. */
  readonly findings: readonly ScrubFinding[]
}

/** Answer to a direction of the scrub. */
export interface ScrubDirected {
  /** Disks that took it. */
  readonly disks: number
  /** Disks that did not, with the reason. */
  readonly refused: readonly string[]
}

export interface ScrubAdmin {
  status(options?: CallLimits): Promise<ScrubDetails>
  /** Begins a full pass now, as fast as is allowed, on one node or on all. NOT_FOUND when the node is not attached. */
  start(node?: string, options?: CallLimits): Promise<ScrubDirected>
  /** No scrub until `resume`, for 24 hours at most. */
  pause(node?: string, options?: CallLimits): Promise<ScrubDirected>
  resume(node?: string, options?: CallLimits): Promise<ScrubDirected>
}

/** What repair does, what holds it back and how fast it may go. */
export interface RepairDetails extends RepairSummary {
  readonly copies: readonly {
    readonly chunk: string
    readonly class: RepairClass
    readonly from: string
    readonly to: string
    readonly runningMs: number
    readonly attempts: number
  }[]
  /** Each holds its class `from` and what is less urgent, and ends by itself. */
  readonly holds: readonly {
    readonly hold: RepairHold
    readonly from: RepairClass
    readonly endsInMs: number
    readonly reason: string
  }[]
  readonly preset: RepairPreset
  /** Bytes per second in the whole cluster; null: no cap. */
  readonly rateMax: number | null
  /** What is allowed now on the nodes that clients use; null: as fast as the nodes can. */
  readonly budget: number | null
  readonly budgetReason: string
  readonly lastCopies: number
  /** At least so many unless `lastCopyBytesExact`. */
  readonly lastCopyBytes: number
  readonly lastCopyBytesExact: boolean
  readonly lost: number
  /** Of the lost ones, those that no disk has a good copy of any more: they do not come back. */
  readonly ruined: number
  readonly short: number
  /** By the mean size of chunks where they have more than one copy. */
  readonly shortBytes: number
  /** Nodes that get time to come back before their copies are made elsewhere. A chunk that waits for two is counted with both. */
  readonly waits: readonly {
    readonly node: string
    readonly chunks: number
    readonly endsInMs: number
    readonly untilMs: number
  }[]
  /** Of the short ones, those with fewer copies than a majority. */
  readonly belowFloor: number
  /** Ids of some of them. */
  readonly belowFloorExamples: readonly string[]
}

/** What a pause answers. */
export interface RepairPaused extends RepairDetails {
  /** False when nothing was changed: it needs `force`, and `belowFloor` counts the chunks that the pause would hold. */
  readonly done: boolean
}

/** Repair. What is set here is kept by the cluster and outlives the leader. */
export interface RepairAdmin {
  status(options?: CallLimits): Promise<RepairDetails>
  /**
   * Holds repair for `forMs`, 24 hours at most and by default; it goes on by itself afterwards. Last copies are repaired all
   * the same unless `all` is set. That, and any pause while it would keep chunks below their floor, is done with `force` only: the
   * answer says which ones.
   */
  pause(
    options?: CallLimits & { readonly forMs?: number; readonly all?: boolean; readonly force?: boolean },
  ): Promise<RepairPaused>
  /** Ends a pause and the storm brake. */
  resume(options?: CallLimits): Promise<RepairDetails>
  /** `rateMax`: bytes per second in the whole cluster, null for no cap. What is not named stays as it is. */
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

export interface Admin {
  /** Asks the leader. NO_QUORUM or UNAVAILABLE when there is none. */
  status(options?: CallLimits): Promise<ClusterStatus>
  /** Asks every meta node by itself, within 1.5 s when no limit is given: answers without a leader, too. */
  survey(options?: CallLimits): Promise<MetaSurvey>
  /**
   * Writes a small chunk to every writable disk of the nodes that are up, and reads it back, over the connections that `put` and `get`
   * use. The chunks are never committed, and the cluster deletes them. Takes 10 s at most when no limit is given.
   */
  testWrites(options?: CallLimits): Promise<readonly DiskWriteTest[]>
  readonly meta: MetaAdmin
  readonly quotas: QuotaAdmin
  readonly version: VersionAdmin
  readonly deletes: DeletesAdmin
  readonly scrub: ScrubAdmin
  readonly repair: RepairAdmin
  readonly nodes: NodesAdmin
  readonly balance: BalanceAdmin
  readonly incidents: IncidentsAdmin
  /**
   * Gives `take` the bytes of a backup of the metadata, as of one moment, while the cluster serves. Should the meta node fail
   * in the middle, `bytes` throws and `take` is called again with another one: keep only what came without an error.
   */
  backup(take: (bytes: AsyncIterable<Uint8Array>) => Promise<void>, options?: CallLimits): Promise<BackupSummary>
  /** Checks every chunk and every object; with `deep` the nodes read every copy. Takes as long as that takes. */
  fsck(options?: FsckOptions): Promise<Fsck>
}
