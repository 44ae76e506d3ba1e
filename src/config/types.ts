/** The parsed and checked configuration of each kind of node. options.ts has the defaults, limits and descriptions. */

import type { NodeId, ZoneId } from '../model/ids.ts'

export interface PeerAddress {
  readonly id: NodeId
  readonly address: string
}

export interface RaftTimes {
  readonly tickMs: number
  readonly heartbeatTicks: number
  /** An election starts after electionTicks to electionTicks + electionSpreadTicks of silence. */
  readonly electionTicks: number
  readonly electionSpreadTicks: number
  /** Serve reads under the leader lease. Safe only if the clocks of the meta nodes run at similar rates. */
  readonly leaseReads: boolean
}

export interface RepairConfig {
  /** Repair delay for a chunk that has a majority of its replicas. The `last-copy` class has no delay. */
  readonly waitDegradedMs: number
  /** Repair delay for a chunk with fewer than a majority. */
  readonly waitAtRiskMs: number
  /** Repair delay after a clean shutdown of a node; 0: no extra delay. */
  readonly stopGraceMs: number
  /** Concurrent copies in the cluster, and per node as source and as target. */
  readonly copiesMax: number
  readonly copiesPerNode: number
  /** How long the storm brake holds non-urgent repair; 0 disables it. */
  readonly stormMs: number
}

export interface PlacementConfig {
  /** A chunk is rejected unless it can be placed on this many nodes and zones. Capped at its replication factor. */
  readonly minCopies: number
  readonly minZones: number
  /** Approximate number of nodes that a node shares chunks with; 0: no limit. */
  readonly scatterWidth: number
}

export interface HealthConfig {
  readonly heartbeatMs: number
  /** Time without a heartbeat before a node is suspected, and before it is down. */
  readonly suspectMs: number
  readonly downMs: number
  /** Consecutive refused connections that mark a node down before `downMs`. */
  readonly refusalsDown?: number
}

export interface MetaConfig {
  readonly id: NodeId
  readonly listen: string
  readonly advertise: readonly string[]
  readonly dataDir: string
  /** Overrides the detected machine. */
  readonly machine?: string | undefined
  /** The host name and the id of the running kernel, which the process detects at its start. */
  readonly host?: { readonly name: string; readonly id: string }
  /** Id of the filesystem of the data directory, also detected at the start. */
  readonly filesystem?: string
  /** Default: the zone of the storage nodes on its machine. */
  readonly zone?: ZoneId | undefined
  readonly peers: readonly PeerAddress[]
  /** This node votes and keeps no data (docs/RULES.md, rule 8). */
  readonly witness: boolean
  /** Operations that add metadata are rejected when free space is below this. */
  readonly reserveBytes: number
  /** Free space below this is low, unless it is a tenth of the capacity. Absent or 0: no warnings and no forecast. */
  readonly spaceWarningBytes?: number
  readonly raft: RaftTimes
  readonly repair: RepairConfig
  readonly placement: PlacementConfig
  readonly health: HealthConfig
  /** Unreferenced chunks are kept this long, so that running reads finish. */
  readonly gcGraceMs: number
  /** True if `gcGraceMs` is the default, which is shortened when space is short. */
  readonly gcGraceYields?: boolean
  /** The length of a day in lifecycle rules. Default: 24 hours. */
  readonly lifecycleDayMs?: number
  /** Up to this many chunks, the leader scans them instead of using their counts. Only tests set it. */
  readonly scannedChunksMax?: number
  /** The kept versions that undo may have beyond the peak of the live ones. Only tests set it. */
  readonly undoSpareRecords?: number
  /** For this long after its removal, a kept version outranks repair. So does a mass delete after its finding. A day; only tests set it. */
  readonly recentUndoMs?: number
}

export interface CompactionConfig {
  /** An extent is compacted when its live fraction (0 to 1) is below this. */
  readonly liveRatio: number
  readonly bytesPerSecond: number
  /** Idle time after which the disk is compacted more aggressively. */
  readonly idleMs: number
}

export interface ScrubConfig {
  /** False: a pass runs only on request. */
  readonly on: boolean
  /** Target duration of a full pass. */
  readonly periodMs: number
  /** If set, a disk with more bytes gets a proportionally longer period. */
  readonly periodBytes?: number
  /** In bytes per second. The minimum applies only to an idle disk. */
  readonly rateMin: number
  readonly rateMax: number
}

export interface StorageConfig {
  readonly id: NodeId
  readonly listen: string
  readonly advertise: readonly string[]
  readonly disks: readonly string[]
  /** Treat an empty directory as a new disk even while a disk of this node is missing. */
  readonly acceptsEmpty: boolean
  readonly zone: ZoneId
  /** Overrides the detected machine. */
  readonly machine?: string | undefined
  readonly meta: readonly string[]
  readonly extentBytes: number
  readonly hasLowPreallocation?: boolean | undefined
  /** New chunks are refused when less than this is free on the filesystem. */
  readonly reserveBytes: number
  readonly compaction: CompactionConfig
  readonly scrub: ScrubConfig
  /** A node without meta contact for this long refuses writes. */
  readonly metaSilenceMs: number
  readonly heartbeatMs: number
  /** Holds proc, sys and run. */
  readonly systemRoot: string
  /** Shell command that runs every `healthIntervalMs`. */
  readonly healthCommand: string | undefined
  readonly healthIntervalMs: number
  readonly diskProbeMs: number
  /** I/O latency that marks a disk suspect. */
  readonly diskSuspectMs: number
  /** I/O timeout that marks a disk failed. */
  readonly diskFailMs: number
}
