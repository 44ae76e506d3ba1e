/**
 * The mutable state of one Raft node, and the primitives shared by all roles: term changes, role changes and queueing
 * messages. The role logic is in election.ts, leader.ts and follower.ts.
 *
 * Invariants (asserted): the term never decreases. A node votes once per term. A leader voted for itself and its term
 * is durable. No message of a term is sent before that term is durable (`emit`).
 */

import { assert } from '../../base/assert.ts'
import { Prng } from '../../base/prng.ts'
import { termMax } from '../../model/fence.ts'
import type { NodeId } from '../../model/ids.ts'
import { RaftLog } from './log/log.ts'
import type { Message } from './messages.ts'
import { checkThoroughly } from './invariants.ts'
import { Lease } from './lease.ts'
import { isFull, isWitness, Roster } from './membership/membership.ts'
import { AdaptiveTimeout } from './election-timeout.ts'
import { Progress } from './replication/progress.ts'
import type { VoterGroups } from './membership/quorum.ts'
import { FollowerReads, Reads } from './reads.ts'
import type { FetchTask } from './ready.ts'
import {
  type ConfigAt,
  type Entry,
  entryBytes,
  type HardState,
  type NodeIdOrNone,
  type RaftLimits,
  type RaftOptions,
  type Role,
  type Member,
  type MemberRole,
} from './types.ts'

/** Limit on messages that wait for the disk: several minutes' worth of heartbeat traffic. */
const waitingMax = 10_000

export class RaftState {
  readonly id: NodeId
  readonly #incarnation: string | undefined
  readonly limits: RaftLimits
  readonly electionTicks: number
  readonly electionSpreadTicks: number
  readonly heartbeatTicks: number
  readonly idleHeartbeatTicks: number
  readonly leaseReads: boolean
  readonly #paranoid: boolean
  readonly log: RaftLog
  readonly #prng: Prng
  clusterVersion: number

  #term: number
  #vote: NodeIdOrNone
  /** The term and vote known to be durable. */
  savedHard: HardState
  role: Role = 'follower'
  leader: NodeIdOrNone = ''
  #roster: Roster
  /** The configuration that `#roster` was made from. */
  #rosterOf: ConfigAt

  /** Ticks since the last leader message (follower), campaign start (candidate) or quorum check (leader). */
  electionElapsed = 0
  /** Ticks spent without a leader, waiting for term and vote to become durable. */
  savingElapsed = 0
  heartbeatElapsed = 0
  /** Ticks between the last two heartbeats that were sent or received. */
  heartbeatGap = 0
  /** The leader's last heartbeat asked for no reply, or an untimed tick followed it. The next one must ask. */
  sentOneWay = false
  /** The last index at the previous tick, and the ticks for which it has not changed. */
  idleIndex = 0
  idleElapsed = 0
  electionTimeout: number
  /** The timeout was shortened because the leader seems to be gone. */
  timeoutShortened = false
  /** The last known leader, of any term, and the ticks since its last message. */
  lastLeader: NodeIdOrNone = ''
  sinceLeader = 0
  /** This node's latest campaign was started by a leadership transfer. */
  forcedCampaign = false

  /** Non-leader: apply committed entries now, however few (follower.ts). */
  applyDue = false
  /** Follower: ticks in a row in which the log grew. */
  busyTicks = 0
  /** Highest index that a read which this follower serves waits for. */
  readsNeed = 0

  /** Learner: its log is ahead of a candidate's, and no leader has appeared since. */
  aheadOfCandidate = false

  /** Vote replies received in the current term. */
  readonly votes = new Map<NodeId, boolean>()
  readonly preVotes = new Map<NodeId, boolean>()
  /** Leader: progress of the other members, including recently removed ones, sorted by id. */
  readonly progress = new Map<NodeId, Progress>()
  /** Leader: index of its first entry; reads and configuration changes wait until it is committed. */
  firstOwnIndex = 0
  uncommittedBytes = 0
  /** Leader: target of the leadership transfer, and the ticks since it began. */
  transferee: NodeIdOrNone = ''
  transferElapsed = 0
  /** Leader: its durable index, and the ticks for which that has stalled while another member was ahead. */
  diskMark = 0
  diskWait = 0
  /** Leader: commits with the witness alone (core/raft/membership/witness.ts). */
  solo = false
  /** Leader: index of its newest `solo` entry in this term, or 0. */
  soloIndex = 0
  /** Leader with a witness: the index that a full member must reach, and the ticks waited for that. */
  pairMark = 0
  pairWait = 0

  readonly reads = new Reads()
  readonly followerReads: FollowerReads
  readonly lease: Lease
  readonly adaptiveTimeout: AdaptiveTimeout

  send: Message[] = []
  after: Message[] = []
  fetches: FetchTask[] = []
  snapshots: { to: NodeId; term: number }[] = []
  confirmedReads: { token: number; index: number }[] = []
  droppedReads: number[] = []

  constructor(options: RaftOptions) {
    this.id = options.id
    this.#incarnation = options.incarnation
    this.limits = options.limits
    this.electionTicks = options.electionTicks
    this.electionSpreadTicks = options.electionSpreadTicks
    this.heartbeatTicks = options.heartbeatTicks
    this.idleHeartbeatTicks = options.idleHeartbeatTicks ?? options.heartbeatTicks
    this.leaseReads = options.leaseReads
    this.clusterVersion = options.clusterVersion
    this.#paranoid = options.paranoid ?? false
    this.#prng = new Prng(options.seed)
    this.followerReads = new FollowerReads(options.seed)
    this.lease = new Lease(options.electionTicks)
    this.adaptiveTimeout = new AdaptiveTimeout(options.electionTicks)
    this.log = new RaftLog({ ...options, cacheBytes: options.limits.cacheBytes })
    this.#term = options.hardState.term
    this.#vote = options.hardState.vote
    this.savedHard = options.hardState
    this.#rosterOf = this.log.config
    this.#roster = new Roster(this.#rosterOf.config)
    this.electionTimeout = this.#drawTimeout()
    this.check()
  }

  get term(): number {
    return this.#term
  }
  get vote(): NodeIdOrNone {
    return this.#vote
  }

  /** The members of the active configuration. */
  get roster(): Roster {
    const { config } = this.log
    if (config !== this.#rosterOf) {
      this.#rosterOf = config
      this.#roster = new Roster(config.config)
    }
    return this.#roster
  }

  /** Active voters, one list for each majority that must agree. */
  get voters(): VoterGroups {
    return this.roster.groups
  }

  isMember(id: NodeId): boolean {
    return this.roster.roleOf(id) !== undefined
  }

  /** True if the active configuration lets this node lead. */
  get isVoter(): boolean {
    return isFull(this.ownRole)
  }

  /** This node's role. Undefined if it is not listed, or is listed with another incarnation. */
  get ownRole(): MemberRole | undefined {
    return this.log.config.config.members.find((member) => this.isSelf(member))?.role
  }

  isSelf(member: Member): boolean {
    return member.id === this.id && (this.#incarnation === undefined || member.incarnation === this.#incarnation)
  }

  get hardChanged(): boolean {
    return this.savedHard.term !== this.#term || this.savedHard.vote !== this.#vote
  }

  get hardState(): HardState {
    return { term: this.#term, vote: this.#vote }
  }

  #drawTimeout(): number {
    return this.electionTicks + this.#prng.below(this.electionSpreadTicks + 1)
  }

  /** Records a message from the leader and restores the full election timeout. */
  hearLeader(leader: NodeId): void {
    this.#follow(leader)
    this.lastLeader = leader
    this.sinceLeader = 0
    this.electionElapsed = 0
    this.aheadOfCandidate = false
    if (!this.timeoutShortened) return
    this.timeoutShortened = false
    this.electionTimeout = this.#drawTimeout()
  }

  /** Forgets the leader and cancels the reads that depend on it. */
  forgetLeader(): void {
    this.leader = ''
    this.droppedReads.push(...this.followerReads.drop())
  }

  appendOwn(type: Entry['type'], payload: Uint8Array): Entry {
    assert(this.role === 'leader', 'only a leader appends on its own')
    const entry: Entry = { index: this.log.lastIndex + 1, term: this.#term, type, payload }
    this.log.append(entry)
    this.uncommittedBytes += entryBytes(entry)
    return entry
  }

  /**
   * Queues a message. Gated messages (votes, vote requests, append replies) wait until all unsaved state is durable.
   * Others wait only for their term to be durable. Beyond `waitingMax`, as with a hung disk, messages are dropped.
   */
  emit(message: Message, gated: boolean): void {
    if (!gated && this.savedHard.term === this.#term) this.send.push(message)
    else if (this.after.length < waitingMax) this.after.push(message)
  }

  /** The one place where a vote is given: at most one per term. */
  giveVote(candidate: NodeId): void {
    assert(this.#vote === '' || this.#vote === candidate, 'one vote per term')
    this.#vote = candidate
  }

  #reset(): void {
    this.preVotes.clear()
    this.progress.clear()
    this.electionElapsed = 0
    this.heartbeatElapsed = 0
    this.electionTimeout = this.#drawTimeout()
    this.timeoutShortened = false
    this.transferee = ''
    this.transferElapsed = 0
    this.diskMark = 0
    this.diskWait = 0
    this.uncommittedBytes = 0
    this.firstOwnIndex = 0
    this.solo = false
    this.soloIndex = 0
    this.pairMark = 0
    this.pairWait = 0
    this.fetches = []
    this.snapshots = []
    this.lease.reset()
    this.droppedReads.push(...this.reads.drop(), ...this.followerReads.drop())
  }

  #setTerm(term: number): void {
    assert(term >= this.#term && term <= termMax, 'the term never goes back, and stays within its bound')
    if (term === this.#term) return
    this.#term = term
    this.#vote = ''
    this.votes.clear()
  }

  becomeFollower(term: number, leader: NodeIdOrNone): void {
    this.#setTerm(term)
    this.#reset()
    this.role = 'follower'
    this.#follow(leader)
  }

  /** Once a leader is known, late votes must not count: the leader may have changed the membership since. */
  #follow(leader: NodeIdOrNone): void {
    this.leader = leader
    if (leader !== '') this.votes.clear()
  }

  becomePreCandidate(): void {
    assert(this.role !== 'leader', 'a leader does not campaign')
    this.#reset()
    this.role = 'pre-candidate'
    this.leader = ''
  }

  becomeCandidate(): void {
    assert(this.role !== 'leader', 'a leader does not campaign')
    this.#setTerm(this.#term + 1)
    this.#reset()
    this.role = 'candidate'
    this.leader = ''
    this.giveVote(this.id)
  }

  becomeLeader(): void {
    assert(this.role !== 'leader' && this.leader === '', 'nobody is elected beside a leader')
    assert(!this.hardChanged && this.#vote === this.id, 'a leader has its own vote durable')
    const answered = new Set(this.votes.keys())
    this.votes.clear()
    this.#reset()
    this.role = 'leader'
    this.leader = this.id
    this.aheadOfCandidate = false
    this.uncommittedBytes = this.log.bytesOf(this.log.commit + 1, this.log.lastIndex)
    this.adoptMembers()
    const lost = this.progress.get(this.lastLeader)
    if (lost !== undefined && !answered.has(this.lastLeader)) lost.silence = this.sinceLeader
    this.lastLeader = this.id
    this.firstOwnIndex = this.log.lastIndex + 1
  }

  /**
   * Leader: updates `progress` to the current members. A new member's session is the index of the configuration. A
   * removed member is kept for a while, so that it learns of its removal.
   */
  adoptMembers(): void {
    const { index } = this.log.config
    const { windowMessages, windowBytes } = this.limits
    for (const [id, progress] of this.progress) {
      if (progress.departing === 0 && !this.isMember(id)) progress.departing = index
    }
    const known = new Map(this.progress)
    for (const id of this.roster.ids) {
      const old = known.get(id)
      if (id === this.id || (old !== undefined && old.departing === 0)) continue
      known.set(id, new Progress(this.log.lastIndex + 1, index, windowMessages, windowBytes))
    }
    this.progress.clear()
    for (const [id, progress] of [...known].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      if (progress.departing === 0) progress.witness = isWitness(this.roster.roleOf(id))
      this.progress.set(id, progress)
    }
  }

  /** The local invariants; called after every step. */
  check(): void {
    this.log.check()
    assert(this.log.lastTerm <= this.#term, 'the log has no term above the current one')
    assert(this.role !== 'leader' || (this.leader === this.id && this.#vote === this.id), 'a leader leads itself')
    assert(this.role === 'leader' || this.progress.size === 0, 'only a leader follows the progress of others')
    assert(this.role === 'leader' || this.transferee === '', 'only a leader hands over')
    assert(this.role === 'leader' || !this.solo, 'only a leader is alone')
    for (const progress of this.progress.values()) progress.check(this.log.lastIndex)
    if (!this.#paranoid) return
    checkThoroughly(this.log, this.roster, this.role === 'leader' && this.log.commit >= this.firstOwnIndex)
  }
}
