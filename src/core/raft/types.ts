/** Types of the Raft core. Indexes and terms are safe integers. Index 0 precedes the first entry and has term 0. */

import type { NodeId } from '../../model/ids.ts'

/** A node id, or '' for none. Hard state and messages have no optional fields. */
export type NodeIdOrNone = NodeId

/**
 * `solo`: the leader goes on with the witness alone, because the other full member is silent (docs/RULES.md, rule 8).
 * `receipt`: what a witness holds in place of a command: its type, length and checksum, never its payload.
 * The position in this list is what is stored; names are only appended. The last two need cluster version 2.
 */
export const entryTypes = ['noop', 'command', 'config', 'solo', 'receipt'] as const
export type EntryType = (typeof entryTypes)[number]

export interface Entry {
  readonly index: number
  readonly term: number
  readonly type: EntryType
  /** Encoded command or encoded `ClusterConfig`; empty for a no-op. Owned by the entry, never a view on a frame. */
  readonly payload: Uint8Array
}

/** What an entry costs in memory beyond its payload, so that a million empty entries are not free. */
export const entryOverheadBytes = 96

export function entryBytes(entry: Entry): number {
  return entry.payload.length + entryOverheadBytes
}

/** Must be durable before any message of `term` is sent. `vote` is '' if none was cast in `term`. */
export interface HardState {
  readonly term: number
  readonly vote: NodeIdOrNone
}

/**
 * `voter`: counts in majorities and may lead. `learner`: receives the log but does not count. `witness`: votes and
 * counts, but holds no payloads and never leads. `leaving` (a former voter) and `leaving-witness`: being removed, and
 * vote only through `outgoing`. The position in this list is stored.
 */
export const memberRoles = ['voter', 'learner', 'witness', 'leaving', 'leaving-witness'] as const
export type MemberRole = (typeof memberRoles)[number]

export interface Member {
  readonly id: NodeId
  /** 32 hex digits, drawn when the member's directory was made. */
  readonly incarnation: string
  readonly addresses: readonly string[]
  readonly role: MemberRole
}

/**
 * Cluster membership. Voters and witnesses form the incoming majority. During a joint change, `outgoing` lists the old
 * voters and both majorities must agree; otherwise it is empty. Both lists are sorted by id.
 */
export interface ClusterConfig {
  readonly members: readonly Member[]
  readonly outgoing: readonly NodeId[]
}

/** A requested membership change. Voters change through a joint configuration, learners directly. */
export type MemberChange =
  /** Adds a learner (`role: 'learner'`), or a witness beside exactly two voters. A third voter `replaces` leaves with it. */
  | { readonly kind: 'add'; readonly member: Member; readonly replaces?: NodeId | undefined }
  /** Makes a learner a voter. The witness `replaces` leaves in the same change. */
  | { readonly kind: 'promote'; readonly id: NodeId; readonly replaces?: NodeId | undefined }
  | { readonly kind: 'remove'; readonly id: NodeId }
  /** Changes a member's addresses. */
  | { readonly kind: 'move'; readonly id: NodeId; readonly addresses: readonly string[] }

/** A configuration and the index of the entry that brought it. */
export interface ConfigAt {
  readonly index: number
  readonly config: ClusterConfig
}

/** Snapshot metadata. The snapshot covers all entries up to `index`. */
export interface SnapshotMark {
  readonly index: number
  readonly term: number
  readonly config: ConfigAt
}

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

export interface RaftLimits {
  /** Limit on committed entries cached for lagging members. Applied entries that all have are dropped at once. */
  readonly cacheBytes: number
  /** Largest payload of one entry. It must fit in one frame together with the frame header. */
  readonly entryBytes: number
  /** Leader: bytes and count of entries that may be proposed and not yet committed. */
  readonly uncommittedBytes: number
  readonly uncommittedEntries: number
  /** Bytes of entries in one append message, and window per peer in messages and bytes. */
  readonly messageBytes: number
  readonly windowMessages: number
  readonly windowBytes: number
  /** Bytes and count of one apply group. */
  readonly applyBytes: number
  readonly applyEntries: number
  /** Reads waiting for a read index, and read batches under way. */
  readonly readsWaiting: number
  readonly readBatches: number
  /** The log is compacted when it holds more than this many entries or bytes, keeping `trailingEntries`. */
  readonly compactEntries: number
  readonly compactBytes: number
  readonly trailingEntries: number
  /** Bytes of entries that stay for an absent member, or as many as the state has if that is more. */
  readonly retainBytes: number
}

const MiB = 1024 * 1024

export const defaultRaftLimits: RaftLimits = {
  cacheBytes: 32 * MiB,
  entryBytes: 4 * MiB - 64 * 1024,
  uncommittedBytes: 16 * MiB,
  uncommittedEntries: 16384,
  messageBytes: 256 * 1024,
  windowMessages: 8,
  windowBytes: MiB,
  applyBytes: MiB,
  applyEntries: 512,
  readsWaiting: 16384,
  readBatches: 4,
  compactEntries: 20000,
  compactBytes: 64 * MiB,
  trailingEntries: 5000,
  retainBytes: 256 * MiB,
}

/** Startup options of the core, including the durable state verified by the log store. */
export interface RaftOptions {
  readonly id: NodeId
  /**
   * Incarnation of this node's directory. A member with the same id but another incarnation is a different node. Tests
   * may omit it to skip the comparison.
   */
  readonly incarnation?: string | undefined
  /** An election starts after `electionTicks` to `electionTicks + electionSpreadTicks` of silence. */
  readonly electionTicks: number
  readonly electionSpreadTicks: number
  readonly heartbeatTicks: number
  /** The heartbeat interval while the log does not change (idle.ts). Default: `heartbeatTicks`. */
  readonly idleHeartbeatTicks?: number
  /**
   * The leader serves reads from its lease instead of asking a quorum. Needs low clock drift, `Raft.clock`, and the
   * same setting on all members, which then withhold votes while a leader may be alive.
   */
  readonly leaseReads: boolean
  /** Active cluster version (docs/RULES.md, rule 15). Nothing newer is sent or proposed. See `Raft.setVersion`. */
  readonly clusterVersion: number
  readonly limits: RaftLimits
  /**
   * Unsigned 32-bit seed for election jitter and read contexts. It must differ at each start, so that a reply to a
   * previous process's read is not mistaken for a current one.
   */
  readonly seed: number
  /** Also checks the invariants that cost time (invariants.ts) after every step: for tests and simulations. */
  readonly paranoid?: boolean
  readonly hardState: HardState
  /** Index, term and configuration just before the first entry of the log. */
  readonly base: SnapshotMark
  /** Term of each entry after the base, in order, as runs: the first index of each term. */
  readonly termRuns: readonly { readonly first: number; readonly term: number }[]
  readonly lastIndex: number
  /** Configuration entries after the base, in order. */
  readonly configs: readonly ConfigAt[]
  /** The newest entries, ending at `lastIndex`; may be fewer than there are. */
  readonly tail: readonly Entry[]
  /** Index known to be committed (hint of the log, applied index), at most `lastIndex`. */
  readonly commit: number
  readonly applied: number
}

export type ProposeResult =
  | { readonly ok: true; readonly term: number; readonly index: number }
  | { readonly ok: false; readonly reason: 'not-leader' | 'overloaded' | 'transferring' | 'too-large' }

/**
 * Result of a membership change. `pending`: another change is in progress. `not-ready`: no entry of this term is
 * committed yet. `invalid`: `why` explains the problem to the operator.
 */
export type ChangeResult =
  | { readonly ok: true; readonly term: number; readonly index: number }
  | { readonly ok: false; readonly reason: 'not-leader' | 'transferring' | 'pending' | 'not-ready' | 'version' }
  | { readonly ok: false; readonly reason: 'invalid'; readonly why: string }
