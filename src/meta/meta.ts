/**
 * Assembles a meta node, and starts and stops its parts: state machine, replicator, the leader's controllers and the
 * Meta service. The first leader of a new cluster proposes `found` before its controllers start. After a fatal
 * replicator error, the node reports it once and stops serving.
 */

import type { MetaConfig } from '../config/types.ts'
import { type Command, encodeCommand, type Reply } from '../core/meta/schema/commands.ts'
import type { RaftLimits } from '../core/raft/types.ts'
import { asStoreError } from '../model/errors.ts'
import { newestVersion } from '../model/version.ts'
import type { Env } from '../ports/env.ts'
import type { Sample } from '../ports/metrics.ts'
import type { NetServer } from '../ports/net.ts'
import { UsageMeter } from '../telemetry/usage-meter.ts'
import { Guard } from './access/guard.ts'
import { capabilityHooks } from './capability/hooks.ts'
import { Control } from './control/control.ts'
import { EnrollmentService } from './enrollment/service.ts'
import type { MachineSessions } from './enrollment/sessions.ts'
import { Handover } from './handover/handover.ts'
import { serveJournal } from './journal/serve.ts'
import { serveBackups } from './recovery/backup.ts'
import { createCalls, redirectWithoutState } from './rpc/handlers.ts'
import { readIdentity } from './common/identity.ts'
import { listedPeers } from './common/listed-peers.ts'
import { AlertExchange } from './alerts/exchange.ts'
import { checkNotBehindWitness } from './rpc/admin/newer-changes.ts'
import { Caller } from './rpc/callers.ts'
import { FailureNote } from './state/failure-note.ts'
import { MasterKeyGuard } from './state/key-check.ts'
import { type ClusterFacts, createMachine, type MetaMachine } from './state/machine.ts'
import { OwnReports } from './tasks/own-report.ts'
import type { NodeStores } from './wal/backend.ts'
import { createReplicator } from './raft/host.ts'
import type { RaftReplicator } from './common/raft-replicator.ts'
import { raftSamples } from './raft/status.ts'
import { MemberNotices } from './rpc/member-notices.ts'
import { type MetaService, serveMeta } from './rpc/serve.ts'
import { ClusterSecurity } from './security/cluster-security.ts'
import type { LeaderLoss, ReplicatorStatus } from './common/types.ts'
import { ClusterTime } from './time/cluster-time.ts'
import { readClocks } from './time/readings.ts'
import { clockSamples } from './time/report.ts'
import { NativeCalls } from './usage/native-calls.ts'
import { sendReport } from './usage/reports.ts'
import { UsageSamples } from './usage/samples.ts'
import { ArchiveChanges } from './jobs/archives/changes.ts'
import { KeyRotation } from './keys/rotation.ts'
import { logFaults } from '../model/members/log-faults.ts'
import { stillRead } from './undo/downloads.ts'

/** How long a stop waits for calls in flight. */
const drainMs = 2_000
const foundRetryMs = 200
/** How long a new cluster waits to learn every member's version before it falls back to version 1. */
const versionWaitMs = 3_000

/** One meta node. `bind`, then `start`, then `stop`. */
export interface MetaNode {
  /** Registers all services of the node. */
  bind(server: NetServer): void
  /** Opens the state and joins or forms the cluster. For `diedMs` see `Replicator.start`. */
  start(diedMs?: number): Promise<void>
  /** Refuses new calls, hands leadership over, closes the state. */
  stop(): Promise<void>
  /** True while the node can serve calls or redirect them to the leader. */
  ready(): boolean
  /** A short reason why the node is not ready; undefined if it is. */
  notReady(): string | undefined
  /** Gauges for Raft and, on the leader, for the cluster. Reads only memory. */
  samples(): readonly Sample[]
  /** Reads the usage of buckets and users for the next `samples`. Never rejects. */
  readUsage(): Promise<void>
  status(): ReplicatorStatus
  /** Index and digest of what is applied here: equal on all nodes at equal index. */
  applied(): { readonly index: number; readonly digest: number }
  /** The stored value of a key of the state as applied. */
  peek(key: Uint8Array): Uint8Array | undefined
  /** The supervisors that check in. A simulated one reports here. */
  readonly machineSessions: MachineSessions
  /** Replicates a command for which the simulator cannot make the call, such as a join, which needs certificates. */
  propose(command: Command): Promise<Reply>
  /** Called once on a fatal error. */
  onFatal(handler: (reason: Error) => void): void
  /** What a process that ends on `error` must write to the file `failureFile`, if anything. */
  failureNoteOf(error: unknown): Uint8Array | undefined
}

/** Creates a meta node, without I/O before `start`. `limits` overrides Raft's defaults, for tests. */
export function createMetaNode(
  env: Env,
  stores: NodeStores,
  config: MetaConfig,
  limits: Partial<RaftLimits> = {},
): MetaNode {
  return new Node(env, stores, config, limits)
}

class Node implements MetaNode {
  /** Its wall clock is the cluster's time. */
  readonly #env: Env
  readonly #files: NodeStores['files']
  readonly #failures: FailureNote
  readonly #id: string
  readonly #machine: MetaMachine
  readonly #replicator: RaftReplicator
  readonly #time: ClusterTime
  readonly #control: Control
  readonly #archiveChanges: ArchiveChanges
  readonly #handover: Handover
  readonly #enrollment: EnrollmentService
  readonly #security: ClusterSecurity
  readonly #masterKey: MasterKeyGuard
  readonly #rotation: KeyRotation
  /** Undefined in a simulated node, which has no guard to identify its callers. */
  readonly #meter: UsageMeter | undefined
  readonly #usage: UsageSamples
  #guard: Guard | undefined
  readonly #witness: boolean
  readonly #minZones: number
  #service: MetaService | undefined
  #stopStreams: readonly (() => void)[] = []
  #starting = Promise.resolve()
  #started = false
  readonly #reports: OwnReports
  #stopping = false
  #fatal = false
  readonly #fatalHandlers: ((reason: Error) => void)[] = []
  /** Term in which this node leads. */
  #leaderTerm: number | undefined

  constructor(env: Env, stores: NodeStores, config: MetaConfig, limits: Partial<RaftLimits>) {
    this.#files = stores.files
    this.#failures = new FailureNote(stores.files)
    this.#id = config.id
    this.#machine = createMachine(stores, env.clock, env.tasks)
    this.#witness = config.witness
    this.#minZones = config.placement.minZones
    this.#replicator = createReplicator(env, stores, config.witness ? undefined : this.#machine, config, limits)
    const parts = { replicator: this.#replicator, machine: this.#machine }
    this.#time = new ClusterTime(env, {
      ...parts,
      readings: () => readClocks(env.clock, this.#replicator, this.#control.current),
      changed: () => this.#control.current?.timeChanged(),
    })
    // Commands are stamped, and stamps are compared, with the same cluster clock.
    this.#env = { ...env, clock: this.#time.clock }
    const archiveChanges = (this.#archiveChanges = new ArchiveChanges(this.#machine))
    this.#control = new Control(
      this.#env,
      {
        ...parts,
        time: this.#time,
        archiveChanges,
        machineRequests: () => this.#enrollment.requests,
        isMachinePresent: (machine) => this.machineSessions.isPresent(machine),
      },
      config,
    )
    const usageDeps = { ...parts, env: this.#env, control: this.#control, time: this.#time }
    this.#meter = env.security && new UsageMeter(env, (report) => sendReport(usageDeps, report))
    this.#reports = new OwnReports({ ...usageDeps, files: stores.files, config })
    this.#usage = new UsageSamples(usageDeps)
    this.#handover = new Handover(env, { replicator: this.#replicator, control: this.#control })
    this.#enrollment = new EnrollmentService({ ...parts, env: this.#env, control: this.#control, time: this.#time })
    this.#machine.onAccess(() => this.#enrollment.sessions.changed())
    this.#machine.onAccess(() => archiveChanges.read())
    this.#machine.onCluster((cluster) => this.#clusterChanged(cluster))
    this.#replicator.onApplied((index, results) => {
      archiveChanges.onApplied(results)
      this.#control.onApplied(index, results)
      this.#enrollment.onApplied(results)
    })
    this.#replicator.onHousekeeping(() => this.#control.current?.histories.watchMembers())
    this.#replicator.onLeadership((term, loss) => this.#onLeadership(term, loss))
    const fatal = (reason: Error): void => {
      this.#fatal = true
      this.#failures.record(reason, this.status().storedCommit ?? 0)
      for (const handler of this.#fatalHandlers) handler(reason)
    }
    this.#replicator.onFatal(fatal)
    this.#masterKey = new MasterKeyGuard(this.#env, { machine: this.#machine, replicator: this.#replicator, fatal })
    this.#rotation = new KeyRotation(this.#env, { ...parts, control: this.#control })
    this.#security = new ClusterSecurity(env, config, {
      files: stores.files,
      machine: this.#machine,
      replicator: this.#replicator,
      control: this.#control,
      answered: (id, roundTripMs) => this.#enrollment.witnesses.answered(id, roundTripMs),
      anonymous: () => this.#guard?.anonymous.list() ?? [],
      clientCertificates: (nowMs) => this.#guard?.certificates.list(nowMs) ?? [],
      fatal,
    })
  }

  bind(server: NetServer): void {
    const deps = { env: this.#env, machine: this.#machine, replicator: this.#replicator, control: this.#control }
    const { clock, security } = this.#env
    const explainNoLeader = (): Promise<void> => checkNotBehindWitness(deps, this.#env.net)
    const guard = security && new Guard({ ...deps, clock, security, isStillRead: stillRead(deps), explainNoLeader })
    this.#guard = guard
    const alerts = new AlertExchange(deps)
    const capabilities = capabilityHooks(this.#env, this.#machine)
    const calls = capabilities.calls(
      createCalls({
        ...deps,
        time: this.#time,
        minZones: this.#minZones,
        alerts,
        security: this.#security,
        handover: this.#handover,
        rotation: this.#rotation,
        endpointReports: this.#enrollment.endpointReports,
        machineRequests: this.#enrollment.requests,
        releases: this.#enrollment.releases,
        witnesses: this.#enrollment.witnesses,
        meter: this.#meter,
      }),
    )
    const hasMachines = (): boolean =>
      this.#machine.cluster() !== undefined && this.#machine.points.machines().length > 0
    const members = new MemberNotices(() => listedPeers(this.status(), hasMachines()).map(({ addresses }) => addresses))
    this.#replicator.onMembers(() => {
      members.changed()
      this.#enrollment.sessions.changed()
    })
    this.#service = serveMeta(server, redirectWithoutState(deps, calls), this.#env, {
      guard,
      members,
      usage: this.#meter && new NativeCalls(this.#machine, this.#meter),
      clusterId: () => this.#replicator.clusterId(),
      isLeader: () => this.#replicator.status().role === 'leader',
      waited: (waitedMs) => this.#control.current?.incidents.waited(waitedMs),
      served: (host) => this.#handover.served.add(host),
    })
    this.#stopStreams = [serveBackups(server, deps, guard), serveJournal(server, deps, guard)]
    this.#enrollment.bind(server)
    alerts.bind(server, () => calls.status({}, undefined, new Caller()))
    const nodes = this.#security.protect(server)
    this.#replicator.bind(nodes, (request, context) => this.#security.answer(request, context))
    this.#handover.bind(nodes)
    this.#rotation.distribution.bind(nodes)
    this.#control.bind(capabilities.nodeControl(nodes))
  }

  start(diedMs?: number): Promise<void> {
    this.#starting = this.#start(diedMs)
    this.#starting.catch((error: unknown) => this.#failures.record(error, 0))
    return this.#starting
  }

  async #start(diedMs: number | undefined): Promise<void> {
    // Check before creating anything: the directory may be a storage node's disk.
    const identity = await readIdentity(this.#files, `start meta node ${this.#id}`)
    // A witness has no state (docs/RULES.md, rule 8). It only redirects calls to the leader.
    if (!this.#witness) await this.#openState(identity?.joinIndex ?? 0)
    if (!this.#witness) this.#archiveChanges.read()
    await this.#security.start()
    await this.#replicator.start(diedMs)
    this.#started = true
    if (!this.#stopping) this.#reports.start()
  }

  async #openState(joinIndex: number): Promise<void> {
    await this.#failures.open(this.#env.clock)
    await this.#machine.open()
    this.#masterKey.start(this.#machine.appliedIndex() < joinIndex)
    this.#rotation.start()
    const version = this.#machine.cluster()?.version
    if (version !== undefined) this.#replicator.setVersion(version)
  }

  async stop(): Promise<void> {
    this.#stopping = true
    this.#handover.stop()
    this.#reports.stop()
    this.#enrollment.stop()
    this.#security.stop()
    this.#masterKey.stop()
    this.#rotation.stop()
    for (const stop of this.#stopStreams) stop()
    this.#control.current?.feedWaiters.close()
    this.#control.current?.jobs.close()
    await this.#drain()
    if (this.#meter !== undefined) await this.#meter.close()
    this.#time.stepDown()
    await this.#control.stop()
    await this.#replicator.stop()
    if (!this.#started) {
      // An unfinished start would keep its stores locked, and a single process may go on to start another node.
      await this.#starting.catch(() => undefined)
      for (const part of [this.#security, this.#masterKey, this.#rotation]) part.stop()
    }
    await this.#failures.close()
    await this.#machine.close()
  }

  /** Waits for calls in flight, with a timeout: without a quorum they may never end. */
  #drain(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#env.clock.after(drainMs, resolve)
      const finish = (): void => {
        timer.cancel()
        resolve()
      }
      const drained = this.#service?.drain() ?? Promise.resolve()
      drained.then(finish, finish)
    })
  }

  ready(): boolean {
    return this.notReady() === undefined
  }

  notReady(): string | undefined {
    if (this.#fatal) return 'the node has failed and is stopping: see its log'
    if (this.#stopping) return 'stopping'
    if (!this.#started) return 'starting: its state is not open or the cluster is not formed yet'
    const { leader, peers } = this.status()
    const fault = peers.find(({ id }) => id === this.#id)?.logFault
    if (fault !== undefined) return `it cannot append to its log: ${logFaults[fault]}`
    return leader === undefined ? 'no leader is known: a majority of the meta nodes must run' : undefined
  }

  samples(): readonly Sample[] {
    if (!this.#started) return []
    const { index, digest } = this.applied()
    return [
      ...raftSamples(this.status()),
      ...clockSamples(this.#time),
      { name: 'holdfast_meta_space_low', value: this.#replicator.lowSpace() ? 1 : 0 },
      { name: 'holdfast_meta_state_index', value: index },
      { name: 'holdfast_meta_state_digest', value: digest },
      ...(this.#control.current?.samples(this.#machine.applied()) ?? []),
      ...(this.#control.current === undefined ? [] : this.#control.stalls.samples()),
      ...this.#usage.current(),
    ]
  }

  readUsage(): Promise<void> {
    return this.#usage.refresh()
  }

  status(): ReplicatorStatus {
    return this.#replicator.status()
  }

  applied(): { readonly index: number; readonly digest: number } {
    return { index: this.#machine.appliedIndex(), digest: this.#machine.digest() }
  }

  get machineSessions(): MachineSessions {
    return this.#enrollment.sessions
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    return this.#witness ? undefined : this.#machine.peek(key)
  }

  propose(command: Command): Promise<Reply> {
    return this.#replicator.propose(encodeCommand(command))
  }

  onFatal(handler: (reason: Error) => void): void {
    this.#fatalHandlers.push(handler)
  }

  failureNoteOf(error: unknown): Uint8Array | undefined {
    return this.#failures.contentAfter(error, this.status().storedCommit ?? 0)
  }

  #onLeadership(term: number | undefined, loss: LeaderLoss | undefined): void {
    this.#leaderTerm = term
    this.#time.stepDown()
    if (term === undefined) {
      this.#control.stepDown()
      this.#enrollment.requests.stepDown()
      this.#enrollment.sessions.changed()
      return
    }
    this.#becomeLeader(term).then(
      () => {
        if (this.#leaderTerm !== term || this.#stopping) return
        this.#time.lead(term, () => {
          this.#control.becomeLeader(term, loss)
          this.#handover.searches.wake()
        })
      },
      (error: unknown) => {
        const reason = asStoreError(error, 'become leader').message
        this.#env.log.warn('leader could not take office', { term, reason })
      },
    )
  }

  async #becomeLeader(term: number): Promise<void> {
    await this.#initCluster(term)
    await this.#recordRecovery(term)
  }

  /** Creates a new cluster's record. Returns once it exists or this node has stepped down. */
  async #initCluster(term: number): Promise<void> {
    const startedMs = this.#env.clock.monotonicMs()
    while (this.#leaderTerm === term && this.#machine.cluster() === undefined) {
      const clusterId = this.#replicator.clusterId()
      const version = this.#initialVersion(this.#env.clock.monotonicMs() - startedMs >= versionWaitMs)
      if (clusterId !== undefined && version !== undefined) {
        await this.#tryPropose({ kind: 'found', nowMs: this.#time.guessMs(), clusterId, version })
        if (this.#machine.cluster() !== undefined) return
      }
      await this.#delay(foundRetryMs)
    }
  }

  /** The newest version that all members support. Undefined while one is unknown, or 1 after the timeout. */
  #initialVersion(timedOut: boolean): number | undefined {
    const versions = this.status().peers.map((peer) => peer.versionMax)
    if (versions.includes(0)) return timedOut ? 1 : undefined
    return Math.min(newestVersion, ...versions)
  }

  /** After `meta recover`, records the new incarnation in the state before anything else. That also holds deletes. */
  async #recordRecovery(term: number): Promise<void> {
    for (;;) {
      const cluster = this.#machine.cluster()
      const incarnation = this.#replicator.clusterIncarnation()
      if (this.#leaderTerm !== term || cluster === undefined || cluster.incarnation >= incarnation) return
      // The clocks are not checked yet, so the entry keeps the committed time.
      await this.#tryPropose({ kind: 'recovered', nowMs: 0, incarnation })
      if ((this.#machine.cluster()?.incarnation ?? 0) >= incarnation) {
        this.#env.log.warn('the metadata was recovered', { incarnation })
        return
      }
      await this.#delay(foundRetryMs)
    }
  }

  /** Ignores failures. The caller checks the state for the result. */
  async #tryPropose(command: Command): Promise<void> {
    try {
      await this.#replicator.propose(encodeCommand(command))
    } catch (error) {
      this.#env.log.debug('proposal failed', { kind: command.kind, reason: asStoreError(error, 'propose').message })
    }
  }

  #clusterChanged(cluster: ClusterFacts): void {
    this.#replicator.setVersion(cluster.version)
    const term = this.#leaderTerm
    if (term === undefined || cluster.incarnation >= this.#replicator.clusterIncarnation()) return
    this.#recordRecovery(term).catch((error: unknown) => {
      this.#env.log.error('recovery was not told', { reason: asStoreError(error, 'record the recovery').message })
    })
  }

  #delay(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#env.clock.after(delayMs, resolve)
    })
  }
}
