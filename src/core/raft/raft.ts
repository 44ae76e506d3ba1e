/**
 * The Raft core: a pure, synchronous state machine without clock or I/O. Messages, ticks, proposals and completions go
 * in. `ready()` returns the work for the host's three pipelines: send, append and apply (ready.ts).
 *
 * Invariants: at most one append task and one apply task are in flight. Peer input never makes `step` throw, unless the
 * leader lacks an entry committed here (follower.ts). Assertions are for this node's own invariants.
 */

import { assert } from '../../base/assert.ts'
import type { NodeId } from '../../model/ids.ts'
import { campaign, leaderLost, hardStateSaved, tickElection } from './election.ts'
import { acknowledge, retryReadIndex, flushFollower, mayApply, readThroughLeader, tickApply } from './follower.ts'
import { tickIdle, ticksUntilDue } from './idle.ts'
import * as leading from './leader.ts'
import type { RaftLog } from './log/log.ts'
import type { Message, SnapshotOffer } from './messages.ts'
import type { AppendTask, ApplyTask, Ready } from './ready.ts'
import { change } from './membership/reconfigure.ts'
import { fetched, snapshotSent } from './replication/replicate.ts'
import { RaftState } from './state.ts'
import { step } from './step.ts'
import { transferTo } from './membership/transfer.ts'
import type {
  ChangeResult,
  ConfigAt,
  Entry,
  MemberChange,
  NodeIdOrNone,
  ProposeResult,
  RaftOptions,
  Role,
  SnapshotMark,
} from './types.ts'

/** Read-only status of a node. */
export interface RaftView {
  readonly role: Role
  readonly term: number
  readonly leader: NodeIdOrNone
  readonly commit: number
  readonly applied: number
  readonly lastIndex: number
  /** Leader: index of its first entry of this term. */
  readonly firstOwnIndex: number
  readonly transferring: boolean
  /** Leader: commits with the witness alone, because the other full member is silent. */
  readonly solo: boolean
  /** Ticks since the last message from another leader. */
  readonly sinceLeader: number
  /** This node leads or campaigns because of a leadership transfer. */
  readonly forcedCampaign: boolean
}

/** Read-only cursors of the log, for the host and for oracles. */
export type LogView = Pick<
  RaftLog,
  | 'baseIndex'
  | 'lastIndex'
  | 'lastTerm'
  | 'durable'
  | 'commit'
  | 'applied'
  | 'term'
  | 'cached'
  | 'configAt'
  | 'configsFrom'
>

export class Raft {
  readonly #state: RaftState
  #task: AppendTask | undefined
  #seq = 0
  /** Set while a snapshot is swapped in. No append task starts. */
  #held = false

  constructor(options: RaftOptions) {
    this.#state = new RaftState(options)
  }

  get view(): RaftView {
    const {
      role,
      term,
      leader,
      log,
      firstOwnIndex,
      transferee,
      solo,
      sinceLeader,
      forcedCampaign: called,
    } = this.#state
    const { commit, applied, lastIndex } = log
    return {
      role,
      term,
      leader,
      commit,
      applied,
      lastIndex,
      firstOwnIndex,
      transferring: transferee !== '',
      solo,
      sinceLeader,
      forcedCampaign: called,
    }
  }

  get log(): LogView {
    return this.#state.log
  }

  get config(): ConfigAt {
    return this.#state.log.config
  }

  /** Leader: highest index known to be on disk at `id`; 0 otherwise. */
  matchOf(id: NodeId): number {
    if (id === this.#state.id) return this.#state.log.durable
    return this.#state.progress.get(id)?.match ?? 0
  }

  /** Leader: replication session of `id`, which its answers must carry; 0 otherwise. */
  sessionOf(id: NodeId): number {
    return this.#state.progress.get(id)?.session ?? 0
  }

  /** Leader: true when `id` has not answered for an election timeout. */
  silent(id: NodeId): boolean {
    const { progress, electionTicks } = this.#state
    return (progress.get(id)?.silence ?? 0) >= electionTicks
  }

  /**
   * Leader: lowest match index of responsive members, which compaction should avoid passing. Witnesses are ignored,
   * because their snapshots are empty.
   */
  slowestMatch(): number {
    return leading.slowestMatch(this.#state, (progress) => !progress.witness)
  }

  /**
   * This node's status in the committed configurations after index `since`. `unknown`: the log has not reached the
   * entry that adds it. `removed` is final: a node that rejoins has a new incarnation, or was removed before `since`,
   * while its log was still empty.
   */
  membership(incarnation: string, since = 0): 'member' | 'removed' | 'unknown' {
    const { id, log } = this.#state
    const listed = log
      .configsUpTo(log.commit)
      .filter(({ index }) => index > since)
      .map(({ config }) => config.members.some((member) => member.id === id && member.incarnation === incarnation))
    if (listed.at(-1) === true) return 'member'
    return listed.includes(true) ? 'removed' : 'unknown'
  }

  tick(): void {
    const state = this.#state
    state.adaptiveTimeout.tick()
    tickIdle(state)
    if (state.role === 'leader') leading.tickLeader(state)
    else {
      tickApply(state)
      retryReadIndex(state)
      tickElection(state)
    }
    state.check()
  }

  /** A tick that counts towards no timeout, for a host that observes delay. A leader keeps sending heartbeats. */
  untimedTick(): void {
    const state = this.#state
    tickIdle(state)
    if (state.role === 'leader') leading.tickHeartbeat(state)
    else {
      tickApply(state)
      state.sinceLeader++
    }
    state.check()
  }

  /** The host may wait this many ticks and then deliver them together, unless a message or a call comes first. */
  get ticksUntilDue(): number {
    return ticksUntilDue(this.#state)
  }

  /** The host's monotonic clock, in ticks. Only lease reads need it, and there are none without it. */
  clock(now: number): void {
    this.#state.lease.now = now
  }

  /** Starts an election at once. For single-node clusters. */
  campaign(): void {
    campaign(this.#state, 'pre')
    this.#state.check()
  }

  /** Steps down. The node campaigns again after an election timeout of ticks. */
  resign(): void {
    this.#state.becomeFollower(this.#state.term, '')
    this.#state.check()
  }

  step(message: Message): void {
    // While the log store is reset to a snapshot, new entries would be lost, and commit must not pass the snapshot. The
    // leader resends both.
    if (this.#held && message.kind === 'append') return
    if (this.#held && message.kind === 'heartbeat') step(this.#state, { ...message, commit: 0 })
    else step(this.#state, message)
    this.#state.check()
  }

  propose(payload: Uint8Array, type?: 'noop'): ProposeResult {
    return leading.propose(this.#state, payload, type)
  }

  /** Starts a linearizable read, on a leader or a follower. The token comes back in `reads` or `droppedReads`. */
  readIndex(token: number): 'waiting' | 'not-leader' | 'overloaded' {
    const state = this.#state
    return state.role === 'leader' ? leading.readHere(state, token) : readThroughLeader(state, token)
  }

  /** True if a read that started now would be confirmed and applied already. That needs a single voter. */
  get isCurrent(): boolean {
    const state = this.#state
    return state.role === 'leader' && state.log.applied >= state.log.commit && leading.confirmsAlone(state)
  }

  /** Starts a membership change. It ends when a non-joint configuration at or after the returned index commits. */
  change(wanted: MemberChange): ChangeResult {
    const result = change(this.#state, wanted)
    this.#state.check()
    return result
  }

  /** The connection to `id` was reset or refused: if it leads, an election need not wait for the timeout. */
  leaderLost(id: NodeId): void {
    this.unreachable(id)
    leaderLost(this.#state, id)
    this.#state.check()
  }

  /** Sets the active cluster version, which never decreases. */
  setVersion(version: number): void {
    this.#state.clusterVersion = Math.max(version, this.#state.clusterVersion)
  }

  /** Starts a leadership transfer. False if this node is not the leader or `to` is not a voter. */
  transfer(to: NodeId): boolean {
    const started = transferTo(this.#state, to)
    this.#state.check()
    return started
  }

  /** The connection to a peer broke, so messages in flight may be lost. */
  unreachable(id: NodeId): void {
    this.#state.progress.get(id)?.restart()
    this.#state.adaptiveTimeout.gone(id)
  }

  fetched(to: NodeId, entries: readonly Entry[]): void {
    if (this.#state.role === 'leader') fetched(this.#state, to, entries)
    this.#state.check()
  }

  snapshotSent(to: NodeId, installed: boolean, index: number): void {
    if (this.#state.role === 'leader') snapshotSent(this.#state, to, installed, index)
    this.#state.check()
  }

  /** Steps a snapshot offer. True if the host should receive and install the snapshot. */
  offerSnapshot(offer: SnapshotOffer): boolean {
    this.step(offer)
    return this.wantsSnapshot(offer)
  }

  wantsSnapshot(offer: SnapshotOffer): boolean {
    const { role, term, leader, log } = this.#state
    return role === 'follower' && term === offer.term && leader === offer.from && offer.index > log.commit
  }

  /** Pauses or resumes append tasks, so that the log store can be reset. True if none is in flight. */
  hold(held: boolean): boolean {
    this.#held = held
    return this.#task === undefined
  }

  /** True when what follows the snapshot in the log stays valid. */
  keepsSuffix(mark: SnapshotMark): boolean {
    return this.#state.log.keepsSuffix(mark)
  }

  /** Call when state machine and log store hold the snapshot, with appends paused and none in flight. */
  snapshotInstalled(mark: SnapshotMark, offer: SnapshotOffer): void {
    const state = this.#state
    assert(this.#held && this.#task === undefined, 'a snapshot is installed while appends are held')
    state.log.restore(mark)
    acknowledge(state, offer.from, offer.session, mark.index)
    state.check()
  }

  /** A reset of the log store would lose unsaved entries, so the host must wait until this is false. */
  get hasUnsaved(): boolean {
    return this.#state.log.hasUnsaved
  }

  /** The log store has dropped everything up to `index`. */
  compacted(index: number): void {
    this.#state.log.compact(index)
    this.#state.check()
  }

  /** Takes the pending work, if any. The returned tasks count as in flight. */
  ready(): Ready | undefined {
    const state = this.#state
    if (state.role === 'leader') leading.flushLeader(state)
    else flushFollower(state)
    const append = this.#takeAppend()
    const apply = this.#takeApply()
    const { send, fetches, snapshots, confirmedReads: reads, droppedReads } = state
    const listed = send.length + fetches.length + snapshots.length + reads.length + droppedReads.length
    if (append === undefined && apply === undefined && listed === 0) return undefined
    state.send = []
    state.fetches = []
    state.snapshots = []
    state.confirmedReads = []
    state.droppedReads = []
    for (const message of send) assert(message.term <= state.savedHard.term, 'nothing of an unsaved term leaves')
    return { send, append, apply, fetches, snapshots, reads, droppedReads }
  }

  #takeAppend(): AppendTask | undefined {
    const state = this.#state
    if (this.#task !== undefined || this.#held) return undefined
    if (!state.log.hasUnsaved && !state.hardChanged && state.after.length === 0) return undefined
    const seq = ++this.#seq
    const hardState = state.hardChanged ? state.hardState : undefined
    const { truncateFrom, entries } = state.log.takeUnsaved(seq)
    const mustSync = hardState !== undefined || truncateFrom !== undefined || entries.length > 0
    const task = { seq, truncateFrom, entries, hardState, commit: state.log.commit, mustSync, sendAfter: state.after }
    state.after = []
    this.#task = task
    return task
  }

  #takeApply(): ApplyTask | undefined {
    const state = this.#state
    const { log, limits } = state
    if (!mayApply(state)) return undefined
    const range = log.takeApply(limits.applyBytes, limits.applyEntries)
    if (range === undefined) return undefined
    const { first, last } = range
    if (last === log.commit) state.applyDue = false
    return { first, last, entries: log.cached(first, last) }
  }

  /** The append task `seq` is durable; its `sendAfter` may leave now. */
  appendDone(seq: number): void {
    const state = this.#state
    const task = this.#task
    assert(task !== undefined && task.seq === seq, 'append tasks complete one at a time and in order')
    this.#task = undefined
    if (task.hardState !== undefined) state.savedHard = task.hardState
    state.log.saved(seq)
    for (const message of task.sendAfter) {
      if (message.kind !== 'appendReply' || !message.accepted || message.term !== state.term) continue
      assert(message.index <= state.log.durable, 'only what is durable is acknowledged')
    }
    if (state.role === 'leader') leading.advanceCommit(state)
    hardStateSaved(state)
    state.check()
  }

  applyDone(index: number): void {
    this.#state.log.appliedTo(index)
    this.#state.check()
  }
}
