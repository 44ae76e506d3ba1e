/** The interfaces between the replicator (Raft, its log and transport) and the state machine with its controllers. */

import type { Effect, Reply } from '../../core/meta/schema/commands.ts'
import type { Entry } from '../../core/raft/types.ts'
import type { ReportedLocation } from '../../model/disks/machine.ts'
import type { DatedMark, Mark } from '../../model/history/mark.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Files } from '../../ports/files.ts'
import type { KvFactory } from '../../ports/kv.ts'
import type { Caller } from '../rpc/callers.ts'
import type { LogFault } from '../../model/members/log-faults.ts'

/** A meta node's durable storage: small files and key-value stores. */
export interface MetaStores {
  readonly files: Files
  readonly kv: KvFactory
}

export interface AppliedEntry {
  readonly index: number
  readonly term: number
  /** Encoded command; empty for a leader's first no-op and for entries that are not commands. */
  readonly payload: Uint8Array
}

/** The history of the applied state. It is empty below cluster version 5. */
export interface StateHistory {
  /** The id of the newest leadership, from memory. */
  leadership(): string | undefined
  mark(): DatedMark | undefined
  contains(mark: Mark): boolean
}

/** The replicated state machine as the replicator drives it. */
export interface StateMachine {
  /** Absent on a witness. */
  readonly history?: StateHistory
  /** Index of the last entry that was applied. Right after opening it is `durableIndex`. */
  appliedIndex(): number
  /**
   * Last index whose effects survive a crash. It catches up with `appliedIndex` by itself, even when idle. The log is
   * never compacted beyond it, and a restart replays from it.
   */
  durableIndex(): number
  /**
   * Applies entries in order, each exactly once. Resolves when they are readable, not when they are durable. A crash
   * leaves the state of some index. One call at a time. Any rejection is fatal for the node.
   */
  apply(entries: readonly AppliedEntry[]): Promise<readonly AppliedReply[]>
  /** Moves the state up to `durableIndex` out of the store's own log, which a log cleaner may delete. */
  flush?(): Promise<void>
  /** The size of the state on disk, which tells what a snapshot costs. */
  storedBytes?(): number
  /** Frees the files that only old images of the state keep. Their readers fail. */
  endOldImages?(): void
  /** The check values of the master keys that a new member needs. */
  masterKeyChecks?(): readonly string[]
  /** Digest of the state at `appliedIndex`, equal on all replicas. */
  digest(): number
  /** A consistent image of the applied state. Never overlaps `apply`, but `apply` may run while the pieces are read. */
  snapshot(): Promise<StateImage>
  /**
   * Atomically replaces the state with an image. `ready` is called once the new state is complete and durable. The old
   * state stays active until `ready` resolves, or if it rejects.
   */
  install(index: number, term: number, pieces: AsyncIterable<Uint8Array>, ready?: () => Promise<void>): Promise<void>
  /** Called once if the applied state can no longer be made durable. The node must then stop. */
  onFailure(handler: (error: unknown) => void): void
}

/** An image of the state, to be read once; pieces of at most 1 MiB. */
export interface StateImage {
  readonly index: number
  readonly term: number
  readonly pieces: AsyncIterable<Uint8Array>
}

export interface AppliedReply {
  readonly reply: Reply
  readonly effects: readonly Effect[]
}

export interface PeerStatus extends ReportedLocation {
  readonly id: NodeId
  readonly addresses: readonly string[]
  readonly role: 'leader' | 'follower' | 'learner' | 'witness'
  readonly reachable: boolean
  /** Why it cannot append to its log. Of an unreachable peer, the last that was known. */
  readonly logFault?: LogFault | undefined
  /** Highest index known to be replicated there. */
  readonly match: number
  /** How much of its current snapshot was sent. */
  readonly snapshotBytes?: number | undefined
  /** Highest cluster version that the peer supports; 0 if unknown. */
  readonly versionMax: number
  /** The peer's free space is below its reserve. */
  readonly lowSpace: boolean
}

export interface ReplicatorStatus {
  readonly id: NodeId
  readonly role: 'leader' | 'follower' | 'candidate'
  readonly term: number
  readonly commit: number
  /** `commit`, capped at the durable index. Beyond it, the stored log may hold entries that are being replaced. */
  readonly storedCommit?: number
  readonly applied: number
  /** The end of its log. */
  readonly lastEntry?: { readonly index: number; readonly term: number }
  readonly leader: NodeId | undefined
  readonly leaderAddresses: readonly string[]
  readonly peers: readonly PeerStatus[]
  /** Leader: it commits with the witness alone (META_ONE_COPY). */
  readonly solo: boolean
  /** Peers whose state differs from this node's at the same index (META_DIVERGED). */
  readonly diverged: readonly NodeId[]
}

/** A period without a leader. Times are monotonic. */
export interface LeaderLoss {
  /** The leader that went silent or lost its quorum; undefined if most meta nodes died at once. */
  readonly leader: NodeId | undefined
  readonly lastHeardMs: number
  readonly detectedMs: number
}

/** The last mark that a meta node has shown. */
export interface PeerMark {
  readonly id: NodeId
  readonly machine: string | undefined
  readonly mark: DatedMark
  /** The index of its newest configuration. 0 if it is unknown. */
  readonly configIndex: number
  /** It is the only voter in its configuration, which is older than that of this node. */
  readonly isOutgrown: boolean
}

/** `index` is that of the last of the `entries`. */
export type AppliedHandler = (index: number, results: readonly AppliedReply[], entries: readonly Entry[]) => void

export interface Replicator {
  /** `diedMs`: wall time at which the previous process last ran; 0 after a clean shutdown. */
  start(diedMs?: number): Promise<void>
  /** Transfers leadership away when leading, then stops. */
  stop(): Promise<void>
  /**
   * Replicates a command, and resolves with its reply once applied locally. Rejects with NOT_LEADER or OVERLOADED
   * (nothing was appended), or UNAVAILABLE (it may still commit). During a leadership transfer the proposal waits, and
   * is dropped if `caller` cancels.
   */
  propose(payload: Uint8Array, caller?: Pick<Caller, 'wait'>): Promise<Reply>
  /**
   * Resolves when everything committed before the call is applied here (ReadIndex). A follower asks its leader for the
   * index, once the cluster version is 2. Rejects like `propose`.
   */
  barrier(): Promise<void>
  /** True if a barrier would have nothing to wait for: this node is the only voter, and has applied all commits. */
  isCurrent?(): boolean
  /**
   * Adds the node at `address` as a learner and promotes it once it has caught up. A witness votes at once. Resolves
   * with true when the node votes, or false if it is still catching up after `waitMs`. Rejects with CONDITION_FAILED or
   * INVALID_ARGUMENT if the change is not possible, or like `propose`. The member `replaces` leaves when the node gets its
   * vote: the witness for a third full member, or a third full member for a witness.
   */
  addMember(id: NodeId, address: string, waitMs?: number, replaces?: NodeId): Promise<boolean>
  removeMember(id: NodeId): Promise<void>
  /** Appends an entry and waits a few seconds for the voters to store it. Those that do not then have a `logFault`. */
  proveLogs?(): Promise<void>
  /** Transfers leadership to `to`, or to the most up-to-date voter. Resolves with the new leader, or TIMEOUT. */
  transfer(to: NodeId | undefined): Promise<NodeId>
  /** Incarnation of the cluster this node belongs to; 1 unless the metadata was recovered. */
  clusterIncarnation(): number
  /** Passes on the active cluster version whenever the state machine changes it. */
  setVersion(version: number): void
  /** True while this node's free space is below the reserve. */
  lowSpace(): boolean
  /** True while the metadata must not grow, because this node or too many others are low on space. */
  refusesGrowth(): boolean
  status(): ReplicatorStatus
  /** Monotonic time at which this process first knew a leader. Undefined in the first process of a member. */
  restartedMs?(): number | undefined
  /** The meta nodes that have committed entries which this one cannot get. They exchange no Raft messages with it. */
  peersOfOtherHistories?(): readonly PeerMark[]
  /**
   * Stops leading until the next start, if this node is a copy from before the cluster got its other members. Callers are
   * then sent to `peer`. Without that, the same addresses would lead to two leaders.
   */
  yieldIfOutgrown?(peer: PeerMark): void
  /** Steps down if this node still leads in `term`. It may be elected again. */
  resign?(term: number): void
  /**
   * Called with the term once this node leads and has applied its first entry, and with undefined when it steps down.
   * `loss` is set after an unplanned period without a leader.
   */
  onLeadership(handler: (term: number | undefined, loss?: LeaderLoss) => void): void
  /** Called after every applied group, in order, on every node. */
  onApplied(handler: AppliedHandler): void
  /** Called once on a fatal error, such as a failed write. The node has stopped voting and serving. */
  onFatal(handler: (reason: Error) => void): void
}
