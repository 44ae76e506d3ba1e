/**
 * The replicator: drives the pure Raft core with real disk, network and state machine. Messages, ticks and proposals
 * enter the core synchronously, so no await separates reading the term from stamping an entry. `#pump` then sends the
 * core's messages and starts its append and apply tasks (pipelines.ts).
 *
 * Invariants: one task at a time uses the state machine (apply, snapshot, install). A failed write or broken invariant
 * is fatal: the node stops voting, serving and writing. Every waiter is settled.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import { newestVersion } from '../../model/version.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import type { MetaConfig } from '../../config/types.ts'
import type { Raft } from '../../core/raft/raft.ts'
import { type ConfigAt, defaultRaftLimits, type Entry, type RaftLimits } from '../../core/raft/types.ts'
import type { Reply } from '../../core/meta/schema/commands.ts'
import type { Ready } from '../../core/raft/ready.ts'
import type { Caller } from '../rpc/callers.ts'
import { Formation } from '../peers/formation.ts'
import type { NodeStores } from '../wal/backend.ts'
import { notLeader, overloaded, readExpired, tooLarge } from './errors.ts'
import { isSettled, LeaderWatch, outageSince } from './leader-watch.ts'
import { launch, type Running } from './assemble.ts'
import { bindRaft, type ReportSecurity } from './service.ts'
import { SpaceWatch } from './free-space.ts'
import { LogProbe } from '../wal/log-probe.ts'
import { statusOf } from './status.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import { Housekeeping, sleepTicks, sleepTicksMax } from '../peers/housekeeping.ts'
import { TimeoutPace } from '../peers/timeout-pace.ts'
import { Ticker } from './ticker.ts'
import { unknownOutcome, Waiters } from './waiters.ts'
import type {
  AppliedHandler,
  AppliedReply,
  PeerMark,
  Replicator,
  ReplicatorStatus,
  StateMachine,
} from '../common/types.ts'

/** Creates a replicator, idle until `start`. A witness has no `machine`. `limits` and `versionMax` are for tests. */
export function createReplicator(
  env: Env,
  stores: NodeStores,
  machine: StateMachine | undefined,
  config: MetaConfig,
  limits: Partial<RaftLimits> = {},
  versionMax: number = newestVersion,
): RaftReplicator {
  return new RaftHost(env, stores, machine, config, { ...defaultRaftLimits, ...limits }, versionMax)
}

/** Limit on proposals that wait to be applied. Further ones get OVERLOADED. */
const waitersMax = 32768

class RaftHost implements RaftReplicator {
  readonly #env: Env
  readonly #stores: NodeStores
  readonly #machine: StateMachine | undefined
  readonly #config: MetaConfig
  readonly #limits: RaftLimits
  readonly #versionMax: number
  readonly #formation: Formation
  readonly #waiters = new Waiters()
  readonly #abort = new AbortController()
  readonly #ticker: Ticker
  readonly #space: SpaceWatch
  readonly #probe: LogProbe
  readonly #leaderWatch: LeaderWatch
  readonly #appliedHandlers: AppliedHandler[] = []
  readonly #fatalHandlers: ((reason: Error) => void)[] = []
  readonly #housekeeping: Housekeeping
  #onMembers: (() => void) | undefined
  logReaders: RaftReplicator['logReaders'] = () => []
  #configIndex = -1
  /** The member of the later history to which this node sends its callers. */
  #yieldedTo: NodeId | undefined
  #running: Running | undefined
  #phase: 'new' | 'running' | 'stopping' | 'stopped' = 'new'
  #pumpQueued = false
  #fatalReason: Error | undefined
  #version = 1
  readonly #pace: TimeoutPace
  /** Wall time at which the previous process last ran; 0 after a clean shutdown. */
  #diedMs = 0
  #isRestart = false
  #firstLeaderMs: number | undefined
  readonly #onTurn = (): void => {
    this.#pumpQueued = false
    this.#pump()
  }

  constructor(
    env: Env,
    stores: NodeStores,
    machine: StateMachine | undefined,
    config: MetaConfig,
    limits: RaftLimits,
    versionMax: number,
  ) {
    this.#env = env
    this.#stores = stores
    this.#machine = machine
    this.#config = config
    this.#limits = limits
    this.#versionMax = versionMax
    this.#formation = new Formation(env, stores.files, config, versionMax)
    this.#leaderWatch = new LeaderWatch(env, config.id, config.raft.tickMs, () =>
      outageSince(this.#running, this.#diedMs),
    )
    this.#space = new SpaceWatch(stores.files, env.log, config.reserveBytes, () => machine?.endOldImages?.())
    this.#housekeeping = new Housekeeping(this.#space, () => this.status())
    this.#pace = new TimeoutPace(env.clock, config.raft)
    this.#probe = new LogProbe(env, stores.files)
    this.#ticker = new Ticker(
      env.clock,
      config.raft.tickMs,
      (count) => this.#tick(count),
      () => sleepTicks(this.#running, config.raft.tickMs),
    )
  }

  clusterId(): ClusterId | undefined {
    const id = this.#formation.identity?.clusterId
    return id === '' ? undefined : id
  }

  wallMsOf(id: NodeId): number | undefined {
    return this.#running?.transport.wallMsOf(id)
  }

  peersOfOtherHistories(): readonly PeerMark[] {
    return this.#running?.histories?.differing() ?? []
  }

  yieldIfOutgrown({ id, configIndex }: PeerMark): void {
    if (this.#running?.histories?.isOutgrownBy(configIndex) !== true) return
    this.#env.log.warn('this meta node is an old copy and stops leading', { peer: id })
    this.#yieldedTo = id
    this.#core((raft) => raft.resign())
  }

  resign(term: number): void {
    this.#core((raft) => {
      if (raft.view.term === term) raft.resign()
    })
  }

  clusterIncarnation(): number {
    return this.#formation.identity?.clusterIncarnation ?? 1
  }

  onLeadership(handler: Parameters<Replicator['onLeadership']>[0]): void {
    this.#leaderWatch.onChange(handler)
  }

  onApplied(handler: AppliedHandler): void {
    this.#appliedHandlers.push(handler)
  }

  onFatal(handler: (reason: Error) => void): void {
    this.#fatalHandlers.push(handler)
  }

  onHousekeeping(handler: () => void): void {
    this.#housekeeping.handlers.push(handler)
  }

  onMembers(handler: () => void): void {
    this.#onMembers = handler
  }

  log(): Running['store'] {
    const running = this.#serving()
    if (running === undefined) throw this.#notServing()
    return running.store
  }

  configAt(index: number): ConfigAt | undefined {
    const log = this.#serving()?.core.log
    return log?.term(index) === undefined ? undefined : log.configAt(index)
  }

  addressOf(id: NodeId): string {
    return this.#running?.transport.addressOf(id) ?? ''
  }

  bind(server: NetServer, report?: ReportSecurity): void {
    const host = {
      env: this.#env,
      formation: this.#formation,
      signal: this.#abort.signal,
      running: () => this.#running,
      notRunning: () => this.#notRunning(),
      files: this.#stores.files,
      fatal: (reason: Error) => this.#fatal(reason),
    }
    bindRaft(server, host, report)
  }

  #notRunning(): StoreError {
    const state = this.#phase === 'new' ? 'starting' : 'stopping'
    return new StoreError('UNAVAILABLE', `meta node ${this.#config.id} is ${state}: try again`, { outcome: 'definite' })
  }

  async start(diedMs = 0): Promise<void> {
    this.#diedMs = diedMs
    const loaded = await this.#formation.load()
    this.#isRestart = loaded.ready
    if (loaded.clusterId === '') await this.#formation.form()
    await this.#space.check()
    if (this.#phase !== 'new') throw new StoreError('SHUTTING_DOWN', 'start raft: the node is stopping')
    const running = await launch({
      env: this.#env,
      stores: this.#stores,
      machine: this.#machine,
      config: this.#config,
      limits: this.#limits,
      formation: this.#formation,
      version: () => this.#version,
      signal: this.#abort.signal,
      news: () => ({
        versionMax: this.#versionMax,
        lowSpace: this.#space.low,
        logFault: this.#probe.fault,
        diedMs: this.#leaderWatch.settled ? 0 : this.#diedMs,
      }),
      space: this.#space,
      readers: (firstBase) => this.logReaders(firstBase),
      notLeader: () => this.#notLeader(),
      use: (step) => this.#core(step),
      pump: () => this.#pump(),
      receive: (messages) => {
        this.#ticker.catchUp()
        this.#core((raft) => {
          for (const message of messages) raft.step(message)
        })
      },
      applied: (entries, results) => this.#applied(entries, results),
      // Tasks that began before a stop still run to completion.
      failed: () => this.#fatalReason !== undefined,
      stopped: () => this.#fatalReason !== undefined || this.#phase === 'stopped',
      fatal: (error) => this.#fatal(error),
    })
    if (this.#phase !== 'new') {
      await running.store.close()
      throw new StoreError('SHUTTING_DOWN', 'start raft: the node is stopping')
    }
    this.#running = running
    this.#phase = 'running'
    const { core } = running
    const { term, lastIndex: last, applied } = core.view
    this.#env.log.info('raft started', { term, last, applied })
    core.setVersion(this.#version)
    this.#serving()?.pipelines.setVersion(this.#version)
    if (core.config.config.members.length === 1) core.campaign()
    this.#ticker.start()
    running.transport.keep(running.others())
    this.#pump()
  }

  #tick(elapsed: number): void {
    const running = this.#running
    if (running === undefined || (this.#phase !== 'running' && this.#phase !== 'stopping')) return
    // A longer sleep must not time out a call that came at its end.
    const count = Math.min(elapsed, sleepTicksMax)
    const timed = this.#pace.timed(count)
    this.#core((raft) => {
      raft.clock(this.#nowTicks())
      if (this.#yieldedTo !== undefined) return
      for (let tick = timed; tick < count; tick++) raft.untimedTick()
      for (let tick = 0; tick < timed; tick++) raft.tick()
    })
    for (let tick = 0; tick < timed; tick++) this.#waiters.tick(readExpired)
    running.pipelines.tick()
    this.#probe.tick(elapsed * this.#config.raft.tickMs, running.pipelines.appending, this.#space.full)
    running.members.tick()
    running.contact.tick()
    this.#housekeeping.tick(running, elapsed, this.#nowTicks())
  }

  /** Longest time that proposals wait during a leadership transfer. */
  get #transferWaitTicks(): number {
    const { electionTicks, electionSpreadTicks } = this.#config.raft
    return 2 * (electionTicks + electionSpreadTicks)
  }

  /** The monotonic clock in ticks, for the leader lease. */
  #nowTicks(): number {
    return this.#env.clock.monotonicMs() / this.#config.raft.tickMs
  }

  /** Runs `use` on the core and schedules a pump. An exception is fatal. */
  #core(use: (raft: Raft) => void): void {
    const running = this.#running
    if (running === undefined || this.#fatalReason !== undefined || this.#phase === 'stopped') return
    try {
      use(running.core)
    } catch (error) {
      this.#fatal(error)
      return
    }
    this.#schedule(this.#waiters.size <= 1)
  }

  /**
   * Pumps once at the end of this event-loop iteration, so that concurrent requests share one append and one message
   * per peer. A lone caller, or a message for at most one, is pumped at once: waiting would cost an iteration.
   */
  #schedule(isAlone = this.#waiters.size === 1): void {
    if (this.#pumpQueued) return
    this.#pumpQueued = true
    const { clock } = this.#env
    if (clock.turn !== undefined && !isAlone) return clock.turn(this.#onTurn)
    Promise.resolve()
      .then(this.#onTurn)
      .catch((error: unknown) => this.#fatal(error))
  }

  #pump(): void {
    const running = this.#running
    if (running === undefined || this.#fatalReason !== undefined || this.#phase === 'stopped') return
    try {
      for (let ready = running.core.ready(); ready !== undefined; ready = running.core.ready()) {
        this.#carryOut(running, ready)
      }
      if (this.#firstLeaderMs === undefined && running.core.view.leader !== '')
        this.#firstLeaderMs = this.#env.clock.monotonicMs()
      running.members.notice()
      running.snapshots.notice()
      // On losing leadership, fail the waiters before the handlers are called.
      this.#leaderWatch.notice(running.core.view, () => {
        this.#waiters.failProposals(unknownOutcome)
        running.members.lost()
        running.snapshots.lost()
      })
      this.#waiters.serveReads(running.core.view.applied)
      if (this.#waiters.holds && isSettled(running.core.view)) this.#waiters.release()
      if (running.core.config.index !== this.#configIndex) {
        this.#configIndex = running.core.config.index
        this.#onMembers?.()
      }
      running.transport.flush()
      this.#probe.slept(this.#ticker.replan() * this.#config.raft.tickMs)
    } catch (error) {
      this.#fatal(error)
    }
  }

  #carryOut(running: Running, ready: Ready): void {
    running.transport.queue(ready.send)
    for (const token of ready.droppedReads) this.#waiters.dropRead(token, this.#notLeader())
    for (const { token, index } of ready.reads) this.#waiters.confirmRead(token, index, running.core.view.applied)
    running.pipelines.carryOut(ready)
    for (const { to, term } of ready.snapshots) running.pipelines.run(() => running.snapshots.send(to, term))
  }

  #applied(entries: readonly Entry[], results: readonly AppliedReply[]): void {
    this.#waiters.applied(entries, results)
    const last = entries.at(-1)?.index
    if (last === undefined) return
    for (const handler of this.#appliedHandlers) handler(last, results, entries)
  }

  #serving(): Running | undefined {
    return this.#phase === 'running' && this.#fatalReason === undefined ? this.#running : undefined
  }

  propose(payload: Uint8Array, caller?: Pick<Caller, 'wait'>): Promise<Reply> {
    const running = this.#serving()
    if (running === undefined) return Promise.reject(this.#notServing())
    if (this.#waiters.size >= waitersMax) return Promise.reject(overloaded())
    const result = running.core.propose(payload)
    if (result.ok) {
      const answer = this.#waiters.proposal(result.term, result.index)
      this.#schedule()
      return answer
    }
    // The new leader will be known shortly. Waiting lets the caller be redirected instead of having to search.
    if (result.reason === 'transferring') {
      const held = this.#waiters.hold(this.#transferWaitTicks)
      return (caller?.wait(held) ?? held).then(() => this.propose(payload, caller))
    }
    if (result.reason === 'overloaded') return Promise.reject(overloaded())
    if (result.reason === 'too-large') return Promise.reject(tooLarge(payload.length, this.#limits.entryBytes))
    return Promise.reject(this.#notLeader())
  }

  readonly isCurrent = (): boolean => !this.#config.witness && this.#serving()?.core.isCurrent === true

  barrier(): Promise<void> {
    const running = this.#serving()
    if (running === undefined) return Promise.reject(this.#notServing())
    // A witness has nothing to read.
    if (this.#config.witness) return Promise.reject(this.#notLeader())
    const { electionTicks, electionSpreadTicks } = this.#config.raft
    return this.#waiters.read(2 * (electionTicks + electionSpreadTicks), (token) => {
      running.core.clock(this.#nowTicks())
      const result = running.core.readIndex(token)
      if (result === 'overloaded') throw overloaded()
      if (result === 'not-leader') throw this.#notLeader()
      this.#schedule()
    })
  }

  async addMember(id: NodeId, address: string, waitMs?: number, replaces?: NodeId): Promise<boolean> {
    return await this.#mustServe().members.add(id, address, waitMs, replaces)
  }

  async removeMember(id: NodeId): Promise<void> {
    await this.#mustServe().members.remove(id)
  }

  async proveLogs(): Promise<void> {
    await this.#mustServe().members.proveLogs()
  }

  async transfer(to: NodeId | undefined): Promise<NodeId> {
    return await this.#mustServe().members.transfer(to)
  }

  #mustServe(): Running {
    const running = this.#serving()
    if (running === undefined) throw this.#notServing()
    return running
  }

  setVersion(version: number): void {
    this.#version = Math.max(this.#version, version)
    this.#core((raft) => raft.setVersion(this.#version))
    this.#serving()?.pipelines.setVersion(this.#version)
  }

  restartedMs(): number | undefined {
    return this.#isRestart ? this.#firstLeaderMs : undefined
  }

  lowSpace(): boolean {
    return this.#space.low
  }

  refusesGrowth(): boolean {
    return this.#space.low || this.#housekeeping.quorumLacksSpace
  }

  #notServing(): StoreError {
    if (this.#phase === 'stopping' || this.#phase === 'stopped' || this.#fatalReason !== undefined) {
      return new StoreError('SHUTTING_DOWN', `meta node ${this.#config.id} is stopping: ask another one`)
    }
    return this.#notLeader()
  }

  #notLeader(): StoreError {
    const handing = this.#running?.core.view.role === 'leader'
    return notLeader(this.#config, handing ? [] : this.status().leaderAddresses)
  }

  status(): ReplicatorStatus {
    const { id } = this.#config
    const running = this.#running
    if (running === undefined) {
      const nothing = { term: 0, commit: 0, applied: 0, leader: undefined, leaderAddresses: [], peers: [] }
      return { ...nothing, id, role: 'follower', solo: false, diverged: [] }
    }
    const { core, transport, digests } = running
    return statusOf({
      redirect: this.#yieldedTo === undefined ? [] : [transport.addressOf(this.#yieldedTo)],
      core,
      config: this.#config,
      own: { versionMax: this.#versionMax, lowSpace: this.#space.low, diedMs: this.#diedMs },
      reachable: (peer) => transport.reachable(peer),
      logFaultOf: (peer) => running.members.logFaultOf(peer),
      snapshotBytesOf: (peer) => running.snapshots.sentBytes(peer),
      infoOf: (peer) => transport.infoOf(peer),
      diverged: digests.diverged(running.fullMembers()),
    })
  }

  /** Stops the node after a fatal error. Returns the reason, so that callers can throw it. */
  #fatal(error: unknown): Error {
    const reason = error instanceof Error ? error : new Error(String(error))
    if (this.#fatalReason !== undefined || this.#phase === 'stopped') return reason
    this.#fatalReason = reason
    // A removed member stops by the operator's intent, so that is only a warning.
    const removed = isStoreError(reason) && reason.code === 'WRONG_CLUSTER'
    if (removed) this.#env.log.warn('out of the cluster', { reason: reason.message })
    else this.#env.log.error('raft cannot go on', { reason: reason.message })
    this.#ticker.stop()
    this.#abort.abort()
    this.#running?.transport.stop()
    this.#waiters.failAll(unknownOutcome, () => this.#notServing())
    this.#running?.members.lost()
    this.#leaderWatch.withdraw()
    for (const handler of this.#fatalHandlers) handler(reason)
    return reason
  }

  async stop(): Promise<void> {
    if (this.#phase === 'stopping' || this.#phase === 'stopped') return
    const running = this.#running
    this.#phase = 'stopping'
    this.#formation.stop()
    if (running === undefined) {
      this.#phase = 'stopped'
      return
    }
    if (this.#fatalReason === undefined) await running.members.handOver()
    this.#phase = 'stopped'
    this.#ticker.stop()
    this.#abort.abort()
    running.transport.stop()
    running.members.lost()
    this.#leaderWatch.withdraw()
    this.#waiters.failAll(unknownOutcome, () => this.#notServing())
    await running.pipelines.drain()
    await this.#probe.drain()
    await running.store.close()
  }
}
