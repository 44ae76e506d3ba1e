/** The state enumerations (docs/ARCHITECTURE.md, "Glossary"). Each list is append-only, because positions are stored. */

/** Node health, as the failure detector sees it. */
export const healthStates = ['up', 'suspected', 'down'] as const
export type Health = (typeof healthStates)[number]

/** Node mode, as an operator sets it. */
export const modeStates = ['active', 'maintenance', 'draining', 'decommissioned'] as const
export type Mode = (typeof modeStates)[number]

/** Disk state, as its storage node reports it. */
export const diskStates = ['ok', 'suspect', 'read-only', 'failed'] as const
export type DiskState = (typeof diskStates)[number]

/** `off`: a pass runs only on request. `resting`: the pass is complete and the next one is not due. */
export const scrubStates = ['off', 'running', 'resting', 'paused'] as const
export type ScrubState = (typeof scrubStates)[number]

/**
 * Replica states as users see them. `current`: valid and available. `copying`: listed by a commit, but not yet
 * acknowledged. `stale`: on a returned disk that is not yet reconciled. `corrupt`: failed its checksum and is
 * quarantined. `lost`: on a down or failed disk, or missing from its node. `deleting`: pending deletion, which is
 * final.
 */
export const replicaStates = ['current', 'copying', 'stale', 'corrupt', 'lost', 'deleting'] as const
export type ReplicaState = (typeof replicaStates)[number]

export const writeConcerns = ['all', 'quorum', 'one'] as const
export type WriteConcern = (typeof writeConcerns)[number]

/** Repair classes in the order they are served (docs/design/repair.md, "Priority"). `kept`: only undo keeps the chunk. */
export const repairClasses = ['last-copy', 'at-risk', 'degraded', 'misplaced', 'surplus', 'kept'] as const
export type RepairClass = (typeof repairClasses)[number]
export const underReplicatedClasses: readonly RepairClass[] = ['last-copy', 'at-risk', 'degraded']

/**
 * Why a chunk in the repair queue is blocked (docs/operating/repair.md). `source-busy`, `target-busy`: the nodes are at
 * their concurrency limit. `budget`: they are at their rate limit. `source-away`: no intact replica is reachable.
 * `no-target`: no other node is eligible. `no-space`: the eligible nodes are full. `no-better-zone`: a move would not
 * improve the spread. `being-deleted`: the target is still deleting an older replica. `list-full`: the replica list is
 * full, so one replica must be removed first.
 */
export const parkReasons = [
  'source-busy',
  'target-busy',
  'budget',
  'source-away',
  'no-target',
  'no-space',
  'no-better-zone',
  'being-deleted',
  'list-full',
] as const
export type ParkReason = (typeof parkReasons)[number]

/** How much repair may slow down clients (docs/operating/repair.md). */
export const repairPresets = ['gentle', 'balanced', 'fast'] as const
export type RepairPreset = (typeof repairPresets)[number]

/**
 * Holds suspend whole repair classes. `safe-mode`: a new leader waits for node reports. `storm`: too many nodes failed
 * at once. `paused`: an operator paused repair.
 */
export const repairHolds = ['safe-mode', 'storm', 'paused'] as const
export type RepairHold = (typeof repairHolds)[number]

/**
 * The failed component (docs/operating/monitoring.md#incidents). `cluster`: most meta nodes stopped at once, as in a power cut.
 * `zone`: all nodes of a zone. `disk`: one disk of a running node. `corruption`: corrupt replicas on one disk.
 * `gateway`: an S3 gateway. `replication`, `webhook`: a job that delivers nothing.
 * `machine`: all processes of a machine, from cluster version 4.
 */
export const incidentKinds = [
  'node',
  'disk',
  'zone',
  'meta-leader',
  'corruption',
  'cluster',
  'gateway',
  'replication',
  'webhook',
  'machine',
] as const
export type IncidentKind = (typeof incidentKinds)[number]

export function isOfJob(kind: IncidentKind): boolean {
  return kind === 'replication' || kind === 'webhook'
}

/** The service metrics that are compared before and after an incident. */
export const serviceFigures = ['response-time', 'throughput', 'error-rate', 'cpu'] as const
export type ServiceFigure = (typeof serviceFigures)[number]

export const checkVerdicts = ['passed', 'failed', 'not-measured'] as const
export type CheckVerdict = (typeof checkVerdicts)[number]
