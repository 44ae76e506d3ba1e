/**
 * Runs the operator's membership changes and leadership transfers. The core decides what is legal; this file, when.
 *
 * To add a node, the leader checks its identity, invites it to join with an empty log, and proposes it as a learner. A
 * witness votes at once. Any leader promotes a learner once a replication round takes less than an election timeout, so
 * adding survives a leader change. A removal is refused if no responsive majority would remain. Every waiter is
 * settled, at the latest when this node steps down or stops.
 */

import { afterAllowingDelay } from '../../base/async/peer-timeout.ts'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { isAddress } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { isHexId, type NodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import type { Env } from '../../ports/env.ts'
import type { MetaConfig } from '../../config/types.ts'
import type { Raft } from '../../core/raft/raft.ts'
import type { ClusterConfig, Member, MemberChange } from '../../core/raft/types.ts'
import { raftMethods } from '../../wire/methods.ts'
import type { holdfast } from '../../wire/messages.ts'
import { isDenial } from '../security/node-guard.ts'
import { toWire } from '../peers/formation.ts'
import type { LinkIdentity } from '../peers/link-identity.ts'
import { admissionProblem, refusedHello } from '../peers/admission.ts'
import { hungMs } from '../wal/log-probe.ts'
import { unknownOutcome } from './waiters.ts'
import type { StateMachine } from '../common/types.ts'
import { type LogFault, logFaults } from '../../model/members/log-faults.ts'

const callTimeoutMs = 2000
/** How long Hello is retried on a node that is being added. */
const startingMs = 5000
const helloRetryMs = 200
/** How long the caller waits for a new node to catch up. Catching up continues afterwards. */
const catchUpMs = 60_000
/** How long a change waits for another one to finish. */
const changeWaitMs = 10_000
/** A transfer to a member further behind than this would stall all writes. */
const transferLagMax = 4096
/** Addresses of one member. */
const addressesMax = 8
/** Changes of members need this cluster version (docs/RULES.md, rule 15). */
const membershipVersion = 2

export interface MemberHost {
  readonly env: Env
  readonly core: Raft
  readonly machine?: Pick<StateMachine, 'masterKeyChecks'>
  readonly self: LinkIdentity
  readonly config: MetaConfig
  /** Runs `step` on the core and schedules the resulting work. */
  use(step: (core: Raft) => void): void
  reachable(id: NodeId): boolean
  /** What the member says about its own log. */
  reportedFault(id: NodeId): LogFault | undefined
  /** The member's free space is below its reserve. */
  lowSpace(id: NodeId): boolean
  /** Active cluster version. */
  version(): number
  /** Records the highest cluster version that `id` supports. */
  heardVersion(id: NodeId, versionMax: number): void
  notLeader(): StoreError
}

/** A caller that waits for a condition. */
interface Watch {
  poll(): void
  lost(): void
}

/** A catch-up round. It ends when the learner has all entries that existed at its start. */
interface Round {
  readonly target: number
  readonly startedMs: number
}

type Hello = holdfast.v1.HelloReply
type AskHello = (address: string) => Promise<Hello | undefined>

export class Members {
  readonly #host: MemberHost
  readonly #watches = new Set<Watch>()
  readonly #rounds = new Map<NodeId, Round>()
  /** The voters that missed a proof, with the index of its entry. */
  readonly #unproven = new Map<NodeId, number>()
  #claiming = false

  constructor(host: MemberHost) {
    this.#host = host
  }

  get #config(): ClusterConfig {
    return this.#host.core.config.config
  }

  #member(id: NodeId): Member | undefined {
    return this.#config.members.find((member) => member.id === id)
  }

  /** Throws NOT_FOUND. */
  #mustHave(id: NodeId, doing: string): Member {
    const member = this.#member(id)
    if (member !== undefined) return member
    throw new StoreError('NOT_FOUND', `${doing}: ${id} is not a member: "holdfast meta ls" lists them`)
  }

  /** True if the active configuration is committed and not joint. */
  get #settled(): boolean {
    const { core } = this.#host
    return this.#config.outgoing.length === 0 && core.view.commit >= core.config.index
  }

  #mustLead(): void {
    const { role, transferring } = this.#host.core.view
    if (role !== 'leader' || transferring) throw this.#host.notLeader()
  }

  logFaultOf(id: NodeId): LogFault | undefined {
    const isBehind = this.#host.core.matchOf(id) < (this.#unproven.get(id) ?? 0)
    return this.#host.reportedFault(id) ?? (isBehind ? 'behind' : undefined)
  }

  #canAppend(id: NodeId): boolean {
    return (id === this.#host.self.node || this.#host.reachable(id)) && this.logFaultOf(id) === undefined
  }

  /** See `Replicator.proveLogs`. A no-op also tests older members. */
  async proveLogs(): Promise<void> {
    this.#mustLead()
    const { core } = this.#host
    // If the log is too full for another entry, its last one is uncommitted and serves as well.
    this.#host.use((raft) => raft.propose(emptyBytes, 'noop'))
    const { lastIndex } = core.view
    const awaited = (): Member[] =>
      this.#config.members.filter(
        ({ id, role }) => role !== 'learner' && this.#canAppend(id) && core.matchOf(id) < lastIndex,
      )
    await this.#until(
      () => (awaited().length === 0 ? true : undefined),
      hungMs,
      () => false,
    ).catch(() => {
      // The caller has changed nothing yet, so it can ask the next leader.
      throw this.#host.notLeader()
    })
    for (const { id } of awaited()) this.#unproven.set(id, lastIndex)
  }

  /** See `Replicator.addMember`. */
  async add(id: NodeId, address: string, waitMs: number = catchUpMs, replaces?: NodeId): Promise<boolean> {
    this.#mustLead()
    const doing = `add meta node ${id}`
    if (!isAddress(address)) throw new StoreError('INVALID_ARGUMENT', `${doing}: ${quote(address)} is not host:port`)
    if (this.#host.version() < membershipVersion) throw needsVersion(doing)
    const hello = await this.#hello(doing, id, address)
    this.#mustLead()
    const member = this.#candidate(doing, id, address, hello, replaces)
    this.#host.heardVersion(id, hello.versionMax || 1)
    if (this.#member(id) === undefined) {
      await this.#invite(doing, member, address)
      await this.#change(doing, { kind: 'add', member, replaces })
    }
    const counts = (): true | undefined => {
      const role = this.#member(id)?.role
      return this.#settled && (role === 'voter' || role === 'witness') ? true : undefined
    }
    return await this.#until<boolean>(counts, waitMs, () => false)
  }

  /** Throws CONDITION_FAILED unless the node answers and can work with this leader. */
  async #hello(doing: string, id: NodeId, address: string): Promise<Hello> {
    const { env, self, config } = this.#host
    const { node: from, incarnation, clusterId, clusterIncarnation } = self
    const request = { from, incarnation, clusterId, clusterIncarnation, addresses: [...config.advertise], admits: true }
    // The operator may have only just started the node.
    const deadlineMs = env.clock.monotonicMs() + startingMs
    const isLate = (): boolean => env.clock.monotonicMs() >= deadlineMs + allowanceMs(env.clock)
    for (;;) {
      const call = env.net.call(address, raftMethods.hello, request, { timeoutMs: callTimeoutMs })
      const hello = await call.catch((error: unknown) => {
        if (isDenial(error)) throw refusedHello(doing, id, address, error)
        if (!isLate()) return undefined
        const why = asStoreError(error, 'hello').message
        const message = `${doing}: no meta node answers at ${address}: start it first (${why})`
        throw new StoreError('CONDITION_FAILED', message, { cause: error })
      })
      if (hello !== undefined) {
        // `#candidate` explains a node that is not the expected one.
        const isOurs = hello.node === id && ['', clusterId].includes(hello.clusterId)
        const problem = isOurs ? admissionProblem(env, hello, this.#host.machine?.masterKeyChecks?.()) : undefined
        if (problem === undefined) return hello
        if (problem.isFinal || isLate()) throw new StoreError('CONDITION_FAILED', `${doing}: ${problem.why}`)
      }
      await new Promise<void>((resolve) => {
        env.clock.after(helloRetryMs, resolve)
      })
      this.#mustLead()
    }
  }

  /** Validates the node's Hello and returns the member to add. */
  #candidate(doing: string, id: NodeId, address: string, hello: Hello, replaces: NodeId | undefined): Member {
    const { self } = this.#host
    const refuse = (why: string): StoreError => new StoreError('CONDITION_FAILED', `${doing}: ${why}`)
    if (hello.node !== id || !isHexId(hello.incarnation)) {
      throw new StoreError('INVALID_ARGUMENT', `${doing}: node ${hello.node} answers at ${address}: use that id`)
    }
    const known = this.#member(id)
    if (known !== undefined && known.incarnation !== hello.incarnation) {
      throw refuse(`${id} is already a member with a different data directory: run "holdfast meta remove ${id}" first`)
    }
    const ours = hello.clusterId === self.clusterId && (hello.clusterIncarnation || 1) === self.clusterIncarnation
    if (hello.clusterId !== '' && !ours) {
      throw refuse(`${address} belongs to another cluster: start it with an empty directory`)
    }
    if (known === undefined && ours && !hello.joining) {
      throw refuse(`its directory belongs to a former member: start it with an empty one`)
    }
    if ((hello.versionMax || 1) < this.#host.version()) {
      throw refuse(
        `its binary supports version ${hello.versionMax || 1}, the cluster runs ${this.#host.version()}: upgrade it`,
      )
    }
    const members = this.#config.members.filter((member) => member.id !== replaces)
    const voters = members.filter((member) => member.role === 'voter')
    const witness = members.find((member) => member.role === 'witness')
    if (known === undefined && hello.witness && (voters.length !== 2 || members.length !== 2)) {
      throw refuse(`a witness needs exactly two other meta nodes beside it, there are ${members.length}`)
    }
    // A cluster with a witness has a single voter while a lost one is being replaced.
    if (known === undefined && witness !== undefined && members.length > 2) {
      throw refuse(
        `a cluster with witness ${witness.id} can have only two other meta nodes: first remove the node being replaced, or the witness`,
      )
    }
    const own = hello.members.find((member) => member.id === id)?.addresses.filter(isAddress) ?? []
    const addresses = own.length > 0 ? own : [address]
    return { id, incarnation: hello.incarnation, addresses, role: hello.witness ? 'witness' : 'learner' }
  }

  /** Invites the node, which durably records the cluster that it joins. */
  async #invite(doing: string, member: Member, address: string): Promise<void> {
    const { env, self, core } = this.#host
    const members = [...this.#config.members, member].toSorted((a, b) => (a.id < b.id ? -1 : 1)).map(toWire)
    const { node: from, clusterId, clusterIncarnation } = self
    const request = { from, clusterId, clusterIncarnation, members, join: true, joinIndex: core.view.lastIndex }
    const accepted = await env.net.call(address, raftMethods.form, request, { timeoutMs: callTimeoutMs }).then(
      (reply) => reply.accepted,
      () => false,
    )
    if (!accepted) {
      throw new StoreError(
        'CONDITION_FAILED',
        `${doing}: the node at ${address} did not join: check its log and try again`,
      )
    }
    this.#mustLead()
  }

  /** See `Replicator.removeMember`. */
  async remove(id: NodeId): Promise<void> {
    this.#mustLead()
    const doing = `remove meta node ${id}`
    if (this.#host.version() < membershipVersion) throw needsVersion(doing)
    await this.proveLogs()
    this.#mustHave(id, doing)
    const rest = this.#config.members.filter((one) => one.id !== id && (one.role === 'voter' || one.role === 'witness'))
    if (rest.length === 0) {
      throw new StoreError('CONDITION_FAILED', `${doing}: there is no other voting meta node: add one first`)
    }
    const answering = rest.filter((one) => this.#canAppend(one.id))
    if (answering.length < Math.floor(rest.length / 2) + 1) {
      throw new StoreError(
        'CONDITION_FAILED',
        `${doing}: only ${answering.length} of the ${rest.length} that remain would answer, and the cluster would stop: start the others first, or repair their drives`,
      )
    }
    await this.#change(doing, { kind: 'remove', id })
    const gone = (): true | undefined => (this.#settled && this.#member(id) === undefined ? true : undefined)
    await this.#until(gone, catchUpMs, () => {
      throw new StoreError('TIMEOUT', `${doing}: not committed within ${catchUpMs / 1000} s: check "holdfast meta ls"`)
    })
  }

  /** Replicates a member's new addresses. Does nothing during another change; the caller retries. */
  move(id: NodeId, addresses: readonly string[]): void {
    if (this.#mayMove(id, addresses)) this.#host.use((core) => core.change({ kind: 'move', id, addresses }))
  }

  /**
   * Handles a claim that member `id` has new addresses. Anybody can send one, so it is replicated only if that member
   * answers at the first address. `hello` must not reject. Concurrent claims are dropped; the member retries.
   */
  async claim(id: NodeId, addresses: readonly string[], hello: AskHello): Promise<void> {
    const address = addresses[0]
    if (this.#claiming || address === undefined || !this.#mayMove(id, addresses)) return
    this.#claiming = true
    const found = await hello(address)
    this.#claiming = false
    const own = found !== undefined && found.incarnation === this.#member(id)?.incarnation
    if (own && found.clusterId === this.#host.self.clusterId) this.move(id, addresses)
  }

  #mayMove(id: NodeId, addresses: readonly string[]): boolean {
    const member = this.#member(id)
    const news = member !== undefined && member.addresses.join(' ') !== addresses.join(' ')
    const usable = addresses.length > 0 && addresses.length <= addressesMax && addresses.every(isAddress)
    return this.#host.core.view.role === 'leader' && news && usable && this.#settled
  }

  /** Proposes a change once no other is in progress. */
  async #change(doing: string, change: MemberChange): Promise<void> {
    const attempt = (): true | undefined => {
      // Bypasses `use`: a refusal changes nothing and must not trigger another check.
      const result = this.#host.core.change(change)
      if (result.ok) {
        this.#host.use(() => undefined)
        return true
      }
      if (result.reason === 'not-leader') throw this.#host.notLeader()
      if (result.reason === 'invalid') throw new StoreError('CONDITION_FAILED', `${doing}: ${result.why}`)
      if (result.reason === 'version') throw needsVersion(doing)
      return undefined
    }
    await this.#until(attempt, changeWaitMs, () => {
      throw new StoreError('CONDITION_FAILED', `${doing}: another membership change is in progress: try again later`)
    })
  }

  /** See `Replicator.transfer`. */
  async transfer(to: NodeId | undefined): Promise<NodeId> {
    this.#mustLead()
    const { core, self, config } = this.#host
    const target = to ?? this.#best()
    if (target === self.node) return target
    const refuse = (why: string): StoreError => new StoreError('CONDITION_FAILED', `hand leadership over: ${why}`)
    if (target === undefined) throw refuse('no other voter is reachable and can append to its log')
    if (this.#mustHave(target, 'hand leadership over').role !== 'voter')
      throw refuse(`${target} is not a voting member: "holdfast meta ls" lists them`)
    if (!this.#host.reachable(target)) throw refuse(`${target} does not answer`)
    const fault = this.logFaultOf(target)
    if (fault !== undefined) throw refuse(`${target} cannot append to its log: ${logFaults[fault]}`)
    const behind = core.view.commit - core.matchOf(target)
    if (behind > transferLagMax) throw refuse(`${target} is ${behind} entries behind: wait until it has caught up`)
    const { term } = core.view
    let started = false
    this.#host.use((raft) => {
      started = raft.transfer(target)
    })
    if (!started) throw refuse(`${target} cannot take over now: try again`)
    const onTimeout = (): never => {
      throw new StoreError('TIMEOUT', `hand leadership over: ${target} did not take over in time: try again`, {
        outcome: 'definite',
      })
    }
    const taken = (): NodeId | undefined => {
      const { view } = core
      if (view.role === 'leader' && view.term === term) return view.transferring ? undefined : onTimeout()
      // This node can win the election that a slow successor has started.
      if (view.leader === self.node) return onTimeout()
      return view.leader === '' ? undefined : view.leader
    }
    const { tickMs, electionTicks, electionSpreadTicks } = config.raft
    return await this.#until(taken, 3 * tickMs * (electionTicks + electionSpreadTicks), onTimeout, 'outlive leadership')
  }

  /** The most up-to-date reachable voter. */
  #best(): NodeId | undefined {
    const { core, self } = this.#host
    const able = this.#config.members.filter((one) => one.role === 'voter' && one.id !== self.node)
    const answering = able.filter((one) => this.#canAppend(one.id))
    return answering.toSorted((a, b) => core.matchOf(b.id) - core.matchOf(a.id))[0]?.id
  }

  /** Transfers leadership before a clean shutdown, if a successor exists. Never rejects. */
  async handOver(): Promise<void> {
    if (this.#host.core.view.role !== 'leader' || this.#best() === undefined) return
    await this.transfer(undefined).catch((error: unknown) => {
      const { message: reason } = asStoreError(error, 'hand leadership over')
      this.#host.env.log.warn('leadership was not handed over', { reason })
    })
  }

  /** Resolves with the first defined result of `poll`. After `limitMs`, settles with `onTimeout` instead. */
  #until<T>(
    poll: () => T | undefined,
    limitMs: number,
    onTimeout: () => T,
    outlives?: 'outlive leadership',
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const settle = (give: () => T): void => {
        timer.cancel()
        this.#watches.delete(watch)
        try {
          resolve(give())
        } catch (error) {
          reject(error)
        }
      }
      const watch: Watch = {
        poll: () => {
          let value: T | undefined
          try {
            value = poll()
          } catch (error) {
            settle(() => {
              throw error
            })
            return
          }
          if (value !== undefined) settle(() => value)
        },
        lost: () => {
          if (outlives !== undefined) return
          settle(() => {
            throw unknownOutcome()
          })
        },
      }
      this.#watches.add(watch)
      const timer = afterAllowingDelay(this.#host.env.clock, limitMs, () => settle(onTimeout))
      watch.poll()
    })
  }

  /** Rechecks all waiters. Called after every pump. */
  notice(): void {
    for (const watch of Array.from(this.#watches)) watch.poll()
  }

  /** This node stepped down or is stopping. Fails the waiters, except those for a transfer. */
  lost(): void {
    this.#rounds.clear()
    this.#unproven.clear()
    for (const watch of Array.from(this.#watches)) watch.lost()
  }

  /** Leader: promotes learners that have caught up. A voter without space could make the cluster refuse writes. */
  tick(): void {
    const { core, config, env } = this.#host
    if (core.view.role !== 'leader' || this.#host.version() < membershipVersion) return
    for (const { id, role } of this.#config.members) {
      if (role !== 'learner' || !this.#settled || this.#host.lowSpace(id)) continue
      const nowMs = env.clock.monotonicMs()
      const round = this.#rounds.get(id)
      if (round !== undefined && core.matchOf(id) < round.target) continue
      const limitMs = config.raft.tickMs * config.raft.electionTicks + allowanceMs(this.#host.env.clock)
      if (round !== undefined && nowMs - round.startedMs <= limitMs && this.#canAppend(id)) {
        this.#rounds.delete(id)
        // `add` admits a third full member beside a witness only as its replacement.
        const replaces = this.#config.members.find((member) => member.role === 'witness')?.id
        this.#host.use((raft) => {
          if (raft.change({ kind: 'promote', id, replaces }).ok)
            env.log.info('a learner has caught up and becomes a voter', { id })
        })
        return
      }
      this.#rounds.set(id, { target: core.view.lastIndex, startedMs: nowMs })
    }
  }
}

function needsVersion(doing: string): StoreError {
  return new StoreError(
    'CONDITION_FAILED',
    `${doing}: the cluster runs version 1, which cannot change its members: upgrade all nodes and raise the version first`,
  )
}
