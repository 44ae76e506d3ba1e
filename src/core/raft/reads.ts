/**
 * Batched linearizable reads (ReadIndex). A leader's batch records the commit index, and is confirmed when a quorum
 * acknowledges a later heartbeat. A follower gets an index from the leader and reads its own state.
 *
 * Invariants: contexts are unique and rising (a caller's token is not, because of retries). A reply to a context also
 * confirms all older ones. A batch's index is at least the commit index at which its reads arrived.
 */

import type { NodeId } from '../../model/ids.ts'
import { hasQuorum, type VoterGroups } from './membership/quorum.ts'

/** A follower's ReadIndex request. */
export interface RemoteRead {
  readonly from: NodeId
  readonly context: number
}

interface Batch {
  readonly context: number
  readonly index: number
  readonly tokens: readonly number[]
  readonly remote: readonly RemoteRead[]
  readonly confirmed: Set<NodeId>
}

/** Reads that a quorum has confirmed at `index`. */
export interface ConfirmedReads {
  readonly index: number
  readonly tokens: readonly number[]
  readonly remote: readonly RemoteRead[]
}

/** The shortest prefix of `members` that is a quorum. */
function firstQuorum(voters: VoterGroups, members: Iterable<NodeId>): Set<NodeId> {
  const first = new Set<NodeId>()
  for (const member of members) {
    first.add(member)
    if (hasQuorum(voters, (id) => first.has(id))) break
  }
  return first
}

/** The leader's reads: its own and those of followers. */
export class Reads {
  #waiting: number[] = []
  #remote: RemoteRead[] = []
  #batches: Batch[] = []
  #contexts = 0
  /** The quorum that confirmed the latest batch first. */
  #quickest: ReadonlySet<NodeId> | undefined

  get waiting(): number {
    return this.#waiting.length + this.#remote.length
  }

  get inFlight(): number {
    return this.#batches.length
  }

  /** The context for heartbeats: the newest, which confirms all batches in flight, or 0 if there are none. */
  get context(): number {
    return this.#batches.length === 0 ? 0 : this.#contexts
  }

  get newest(): number {
    return this.#contexts
  }

  /** Allocates a context for a heartbeat round, so that replies identify their round. */
  newRound(): number {
    return ++this.#contexts
  }

  add(token: number): void {
    this.#waiting.push(token)
  }

  /** Queues a follower's request, unless it is a duplicate. */
  addRemote(read: RemoteRead): void {
    const same = (other: RemoteRead): boolean => other.from === read.from && other.context === read.context
    if (this.#remote.some(same) || this.#batches.some((batch) => batch.remote.some(same))) return
    this.#remote.push(read)
  }

  /** Starts a batch of all waiting reads at `commit`, confirmed by `self`. The caller sends a heartbeat round. */
  begin(commit: number, self: NodeId): void {
    const context = this.newRound()
    const confirmed = new Set([self])
    this.#batches.push({ context, index: commit, tokens: this.#waiting, remote: this.#remote, confirmed })
    this.#waiting = []
    this.#remote = []
  }

  confirm(from: NodeId, context: number): void {
    for (const batch of this.#batches) {
      if (batch.context <= context) batch.confirmed.add(from)
    }
  }

  /** Takes the batches that a quorum has confirmed. A newer confirmed batch confirms all older ones. */
  takeConfirmed(voters: VoterGroups): readonly ConfirmedReads[] {
    if (this.#batches.length === 0) return []
    const newest = this.#batches.findLastIndex((batch) => hasQuorum(voters, (id) => batch.confirmed.has(id)))
    const confirmed = this.#batches[newest]?.confirmed
    if (confirmed !== undefined) this.#quickest = firstQuorum(voters, confirmed)
    return this.#batches.splice(0, newest + 1)
  }

  /** The members to ask for the newest batch; undefined means all. A follower that reads needs the commit index. */
  toAsk(voters: VoterGroups): ReadonlySet<NodeId> | undefined {
    const quickest = this.#quickest
    if (quickest === undefined || !hasQuorum(voters, (id) => quickest.has(id))) return undefined
    const remote = this.#batches.at(-1)?.remote ?? []
    return remote.length === 0 ? quickest : new Set([...quickest, ...remote.map(({ from }) => from)])
  }

  /** Makes the next batch ask all members. */
  forgetQuickest(): void {
    this.#quickest = undefined
  }

  /** Cancels all reads and returns the local tokens. The context counter is not reset. */
  drop(): number[] {
    const tokens = [...this.#batches.flatMap((batch) => batch.tokens), ...this.#waiting]
    this.#quickest = undefined
    this.#batches = []
    this.#waiting = []
    this.#remote = []
    return tokens
  }
}

/** Contexts reserved for one process run. The seed tells runs apart. */
const contextsPerRun = 2 ** 20

/** A follower's reads that wait for a read index from the leader. */
export class FollowerReads {
  #waiting: number[] = []
  /** Tokens of each unanswered request, in request order. */
  readonly #asked = new Map<number, readonly number[]>()
  #context: number

  constructor(seed: number) {
    this.#context = seed * contextsPerRun
  }

  get waiting(): number {
    return this.#waiting.length
  }

  /** Contexts of the unanswered requests. */
  get asked(): readonly number[] {
    return [...this.#asked.keys()]
  }

  get inFlight(): number {
    return this.#asked.size
  }

  add(token: number): void {
    this.#waiting.push(token)
  }

  /** Batches all waiting reads into one request and returns its context. */
  ask(): number {
    this.#context++
    this.#asked.set(this.#context, this.#waiting)
    this.#waiting = []
    return this.#context
  }

  /** Takes the tokens of an answered request; empty for an unknown context. */
  answered(context: number): readonly number[] {
    const tokens = this.#asked.get(context) ?? []
    this.#asked.delete(context)
    return tokens
  }

  /** Cancels all reads and returns their tokens. */
  drop(): readonly number[] {
    if (this.#asked.size === 0 && this.#waiting.length === 0) return []
    const tokens = [...[...this.#asked.values()].flat(), ...this.#waiting]
    this.#asked.clear()
    this.#waiting = []
    return tokens
  }
}
