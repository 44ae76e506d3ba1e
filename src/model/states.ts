/**
 * The closed lists of states (docs/ARCHITECTURE.md, "Words"). Each list is append-only: positions are stored.
 */

/** What evidence says of a node. */
export const healthStates = ['up', 'suspected', 'down'] as const
export type Health = (typeof healthStates)[number]

/** What people say of a node. */
export const modeStates = ['active', 'maintenance', 'draining', 'decommissioned'] as const
export type Mode = (typeof modeStates)[number]

/** What a disk's own node says of it. */
export const diskStates = ['ok', 'suspect', 'read-only', 'failed'] as const
export type DiskState = (typeof diskStates)[number]

/** What the scrub of a disk does. `off`: nothing unless asked for; `resting`: the pass is done, the next one not due. */
export const scrubStates = ['off', 'running', 'resting', 'paused'] as const
export type ScrubState = (typeof scrubStates)[number]

/**
 * What one replica is, as users see it. `current` counts as a copy. `copying` was named by a commit and has not answered
 * yet. `stale` is on a disk that came back and is not reconciled. `corrupt` failed its checksum and is quarantined.
 * `lost` is on a down or failed disk, or was not found by its node. `deleting` was ordered away and never comes back.
 */
export const replicaStates = ['current', 'copying', 'stale', 'corrupt', 'lost', 'deleting'] as const
export type ReplicaState = (typeof replicaStates)[number]

export const writeConcerns = ['all', 'quorum', 'one'] as const
export type WriteConcern = (typeof writeConcerns)[number]

/** Repair classes in the order they are served (docs/ARCHITECTURE.md, "Failure and repair"). */
export const repairClasses = ['last-copy', 'at-risk', 'degraded', 'misplaced', 'surplus'] as const
export type RepairClass = (typeof repairClasses)[number]
/** Of chunks with fewer copies than wanted. */
export const shortClasses: readonly RepairClass[] = ['last-copy', 'at-risk', 'degraded']

/**
 * Why a chunk that needs a copy gets none now (docs/operating/repair.md). `source-busy`, `target-busy`: the nodes that could
 * give or take it run as many copies as they may. `budget`: they have had their share of bytes. `source-away`: every node
 * with a good copy is out of reach. `no-target`: no further node may hold one. `no-space`: those that may are full.
 * `no-better-zone`: a copy elsewhere would be no farther apart. `being-deleted`: an older copy still goes from the target.
 * `list-full`: as many copies are listed as there may be, so one of them has to go first.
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

/** How much repair may cost clients (docs/operating/repair.md). */
export const repairPresets = ['gentle', 'balanced', 'fast'] as const
export type RepairPreset = (typeof repairPresets)[number]

/**
 * What holds whole classes of repair back. `safe-mode`: a new leader waits for nodes to report. `storm`: too much is gone at
 * once. `paused`: an operator said so.
 */
export const repairHolds = ['safe-mode', 'storm', 'paused'] as const
export type RepairHold = (typeof repairHolds)[number]

/**
 * What fails (docs/operating/incidents.md). `cluster`: most meta nodes ended at once, as in a power cut; `zone`: all nodes of a zone
 * went at once; `disk`: one that failed while its node goes on; `corruption`: replicas with wrong bytes on one disk.
 */
export const incidentKinds = ['node', 'disk', 'zone', 'meta-leader', 'corruption', 'cluster'] as const
export type IncidentKind = (typeof incidentKinds)[number]

/** What is compared before and after an incident. */
export const serviceFigures = ['response-time', 'throughput', 'error-rate', 'cpu'] as const
export type ServiceFigure = (typeof serviceFigures)[number]

export const checkVerdicts = ['passed', 'failed', 'not-measured'] as const
export type CheckVerdict = (typeof checkVerdicts)[number]
