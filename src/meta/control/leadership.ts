/**
 * One leader term: creates the controllers, rebuilds their state from the metadata, and routes events between them.
 *
 * Startup order: load topology and leases (placement and registration can then proceed), find under-replicated chunks,
 * then survey every disk.
 * Safe mode: deletes and trims need a node that attached in this term. Only last replicas are repaired until every
 * expected node has attached, for at most 10 s.
 */

import { Coalescer } from '../../base/async/coalescer.ts'
import type { DiskRecord, NodeRecord } from '../../core/meta/schema/records.ts'
import type { MachineReport } from '../../model/disks/machine.ts'
import { type ChunkId, type DiskNumber, type NodeId } from '../../model/ids.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { AppliedReply, LeaderLoss } from '../common/types.ts'
import type { TaskHealth } from '../tasks/task-health.ts'
import { AddressWatch } from './nodes/address-watch.ts'
import { Balance } from './placement/balance.ts'
import { ClusterChanges } from './runtime/cluster-changes.ts'
import { type EffectTargets, routeEffect } from './runtime/effects.ts'
import { ReplicaChanges } from './runtime/replica-changes.ts'
import { addClaims, type Claims } from './claims/claims.ts'
import { SpaceWarnings } from './space/space-warnings.ts'
import { OverdueWork } from './status/overdue-work.ts'
import { SpaceReport } from './status/space-report.ts'
import { ClientSessions } from './gc/client-sessions.ts'
import { ClientTraffic } from './incidents/client-traffic.ts'
import { ClusterRestart } from './nodes/cluster-restart.ts'
import type { Totals } from './status/metrics.ts'
import { countsOf } from './status/cluster-status.ts'
import type { Deletes } from './gc/deletes.ts'
import { SlowDisks } from './nodes/disk-health.ts'
import { Discards } from './repair/discarded.ts'
import type { Survey } from './summaries/survey.ts'
import { ReplicaVerifier } from './verify/replica-verifier.ts'
import type { Erasure } from './erasure/erasure.ts'
import { Garbage } from './gc/garbage.ts'
import { Gateways } from './gateways/gateways.ts'
import { DiskLabels } from './disks/labels.ts'
import { DiskRetirement } from './disks/retirement.ts'
import { DiskStates } from './nodes/disk-states.ts'
import type { HeartbeatFacts } from './nodes/heartbeat.ts'
import { HealthControl } from './nodes/health-control.ts'
import { HistoryControl } from './history/history-control.ts'
import type { Incidents } from './incidents/incidents.ts'
import { Leases } from './gc/leases.ts'
import { FeedTrimmer } from '../feed/trimmer.ts'
import { FeedWaiters } from '../feed/waiters.ts'
import { JobControl } from '../jobs/control.ts'
import { LongWork } from './work/long-work.ts'
import { Lifecycle } from './lifecycle/lifecycle.ts'
import { MachineProcesses } from './machines/processes.ts'
import { ToleranceReport } from './machines/tolerance.ts'
import { MemberControl } from './members/member-control.ts'
import { Modes } from './nodes/modes.ts'
import type { DiskChecks } from './reconcile/disk-checks.ts'
import type { Reconcile } from './reconcile/reconcile.ts'
import { Recompare } from './reconcile/recompare.ts'
import type { Repair } from './repair/repair.ts'
import { DomainWatch } from './repair/spread/domain-watch.ts'
import { PostRepairVerification } from './verify/post-repair.ts'
import { ScrubControl } from './verify/scrub-control.ts'
import { checkMissing } from './nodes/missing-disks.ts'
import { NodeAdmin } from './placement/node-actions.ts'
import { OlderWriters } from './placement/older-writers.ts'
import { placeChunks } from './placement/place-chunks.ts'
import { HistoryLog } from './status/history.ts'
import { RepairReport } from './status/repair-status.ts'
import { corruptReplicas, isOutdated } from './nodes/generations.ts'
import { type Session, Sessions } from './nodes/sessions.ts'
import { Alarm, type LeaderContext } from './runtime/leader-context.ts'
import {
  checksOf,
  deletesOf,
  surveyOf,
  erasureOf,
  growthOf,
  incidentsOf,
  pressureOf,
  reconcileOf,
  repairOf,
  taskHealthOf,
} from './runtime/wiring.ts'
import type { SpacePressure } from './space/pressure.ts'
import { AloneControl } from './alone/alone-control.ts'
import { Topology } from './nodes/topology.ts'
import { Trim } from './gc/trim.ts'
import type { DiskView, NodeView } from './nodes/views.ts'
import type { Growth } from './placement/growth.ts'
import { Summaries } from './summaries/summaries.ts'
import { Refills } from './refill/refills.ts'
import { type LeaderStatus, termSamples, termStatus } from './status/term-reports.ts'
import { Undo } from './undo/undo.ts'
import { MassDeleteWatch } from '../alerts/mass-delete/watch.ts'

/** Minimum interval between reclassifications of the repair queue. Free space changes with every heartbeat. */
const reclassifyMs = 1000

/** Call handlers use the public controllers directly. */
export class Leadership {
  readonly context: LeaderContext
  readonly health: HealthControl
  readonly verifier: ReplicaVerifier
  readonly repair: Repair
  readonly summaries: Summaries
  readonly trim: Trim
  readonly reconcile: Reconcile
  readonly refills: Refills
  readonly checks: DiskChecks
  readonly leases: Leases
  readonly garbage: Garbage
  readonly claims: Claims
  readonly undo: Undo
  readonly space: SpaceReport
  readonly pressure: SpacePressure
  readonly incidents: Incidents
  readonly history: HistoryLog
  readonly histories: HistoryControl
  readonly gateways: Gateways
  readonly processes: MachineProcesses
  readonly topology: Topology
  readonly sessions: Sessions
  readonly scrub: ScrubControl
  readonly balance: Balance
  readonly repairReport: RepairReport
  readonly nodeAdmin: NodeAdmin
  readonly feedWaiters: FeedWaiters
  readonly jobs: JobControl
  readonly erasure: Erasure
  readonly members: MemberControl
  readonly alone: AloneControl
  readonly tasks: TaskHealth
  /** Concurrent callers share a run: the status may read many chunks, and callers that time out ask again. */
  readonly status = new Coalescer(() => this.#readStatus())
  /** Resolves when the topology is loaded. Rejects with NOT_LEADER if the term ends first. */
  readonly loaded: Promise<void>
  readonly #olderWriters: OlderWriters
  readonly #overdue: OverdueWork
  readonly #growth: Growth
  readonly #addresses: AddressWatch
  readonly #changes: ReplicaChanges
  readonly #deletes: Deletes
  readonly #recompare = new Recompare((session, disk, isFull) => this.reconcile.again(session, disk, isFull))
  readonly #restart: ClusterRestart
  readonly lifecycle: Lifecycle
  readonly work: LongWork
  readonly massDeletes: MassDeleteWatch
  readonly #feedTrimmer: FeedTrimmer
  readonly #scan: Survey
  readonly #clientSessions: ClientSessions
  readonly #modes: Modes
  readonly #tolerance: ToleranceReport
  readonly #traffic: ClientTraffic
  readonly #postRepair: PostRepairVerification
  readonly #loss: LeaderLoss | undefined
  readonly #reclassifyAlarm: Alarm
  readonly #diskStates: DiskStates
  readonly #diskLabels: DiskLabels
  readonly #retirement: DiskRetirement
  readonly #targets: EffectTargets
  /** Undefined until the first scan begins. */
  #domains: DomainWatch | undefined

  /** `loss`: set if the previous leader stopped responding. */
  constructor(context: LeaderContext, loss?: LeaderLoss) {
    this.context = context
    this.#loss = loss
    this.summaries = new Summaries(context)
    this.topology = new Topology(context, {
      disk: (before, after) => this.#diskChanged(before, after),
      node: (after, before) => this.#nodeChanged(after, before),
      // Its chunks no longer wait for the disk to return.
      gone: (disk) => this.#scan.add(disk, true),
      diskQualityChanged: (turnedUnhealthy) => {
        this.#reclassifyAlarm.setEarlier(this.context.nowMs() + reclassifyMs)
        this.alone.changed()
        if (turnedUnhealthy) this.#scan.scan.reconsiderLeftOut()
      },
      domains: () => {
        this.alone.changed()
        if (this.#domains?.needsScan(this.topology, this.repair.members.exist) === true) this.#scan.addAll()
      },
    })
    this.#reclassifyAlarm = new Alarm(context, () => this.repair.reconsider())
    this.#restart = new ClusterRestart(context)
    this.leases = new Leases(context, this)
    this.processes = new MachineProcesses(context, this)
    this.gateways = new Gateways(context, {
      down: (record) => this.incidents.gatewayDown(record),
      located: () => this.processes.save(),
    })
    this.tasks = taskHealthOf(this, this.processes)
    this.loaded = this.#load()
    this.histories = new HistoryControl(context, this)
    this.sessions = new Sessions(context, this, this.loaded)
    this.scrub = new ScrubControl(context, this.sessions, this.topology)
    this.health = new HealthControl(context, this.topology, this.sessions, loss)
    this.#addresses = new AddressWatch(context, this.topology, this.sessions, (node) =>
      this.health.isHeartbeating(node),
    )
    this.#changes = new ReplicaChanges(context)
    this.verifier = new ReplicaVerifier(context, this.sessions, this.#changes)
    const { topology } = this
    this.#deletes = deletesOf(this, (disk) => this.#scan.addDeleting(disk))
    this.balance = new Balance(context, this.topology, () => this.repair)
    const moving = (chunk: ChunkId): DiskNumber | undefined => this.balance.leaving(chunk)
    this.trim = new Trim(context, this.topology, this.sessions, this.verifier, moving)
    const own = { changes: this.#changes, deletes: this.#deletes, restart: this.#restart, scan: () => this.#scan }
    this.repair = repairOf(this, { ...own, copyEnded: () => this.#postRepair.copyEnded() })
    this.checks = checksOf(this, own)
    this.reconcile = reconcileOf(this, this.#changes, this.#deletes)
    this.refills = new Refills(this, this.#changes, this.#deletes)
    this.#diskStates = new DiskStates(context, this.topology)
    this.#diskLabels = new DiskLabels(context, topology)
    this.#retirement = new DiskRetirement(this)
    this.garbage = new Garbage(context)
    this.claims = addClaims(context, this.garbage, this.leases)
    this.space = new SpaceReport(context, topology, this.garbage.usage, this.claims, new SpaceWarnings(context, this))
    this.undo = new Undo(context, this, this.#deletes)
    this.pressure = pressureOf(this, this.garbage, this.#deletes)
    this.work = new LongWork(context, topology)
    this.massDeletes = new MassDeleteWatch(context)
    this.lifecycle = new Lifecycle(context)
    this.#feedTrimmer = new FeedTrimmer(context)
    this.feedWaiters = new FeedWaiters(context.env.clock)
    this.jobs = new JobControl(context, this.lifecycle.owed, (failure) => this.incidents.jobFailed(failure))
    this.#modes = new Modes(context, this.topology, (chunk) => this.repair.hasNoTarget(chunk))
    this.#scan = surveyOf(this, (disk, chunk) => this.#deleting(disk, chunk))
    this.#clientSessions = new ClientSessions(context)
    this.#traffic = new ClientTraffic(context)
    this.history = new HistoryLog(context, this.#traffic, () => countsOf(this.repair, topology).short)
    const attached = (disk: DiskNumber): boolean => this.sessions.ofDisk(disk) !== undefined
    this.incidents = incidentsOf(this, this.#traffic, () => this.#scanned)
    const repairing = (): boolean => this.repair.copiesShort
    this.#postRepair = new PostRepairVerification(context, { topology, verifier: this.verifier, attached, repairing })
    this.repairReport = new RepairReport(context, topology, this.repair, this.trim)
    this.#olderWriters = new OlderWriters(context.nowMs())
    this.#overdue = new OverdueWork(context, this)
    this.#growth = growthOf(this, this.#scan)
    this.#tolerance = new ToleranceReport(context, topology, this.repair, () => this.#scanned)
    this.nodeAdmin = new NodeAdmin(context, topology, this.garbage.usage, this.summaries)
    this.erasure = erasureOf(this, this.#changes, this.#deletes, () => this.#scanned)
    this.members = new MemberControl(context, this)
    this.alone = new AloneControl(this, { survey: this.#scan, isScanned: () => this.#scanned }, loss)
    this.#targets = this.#effectTargets(context)
    this.#start().catch((error: unknown) => context.report('become leader', error))
  }

  #effectTargets(context: LeaderContext): EffectTargets {
    return {
      survey: this.#scan,
      discards: new Discards(context, this.repair),
      clusterChanges: new ClusterChanges(this, this.#deletes, [this.lifecycle, this.#feedTrimmer, this.undo.expiry]),
      postRepair: this.#postRepair,
      clientSessions: this.#clientSessions,
      growth: this.#growth,
      feedTrimmer: this.#feedTrimmer,
      deleting: (disk, chunk) => this.#deleting(disk, chunk),
    }
  }

  /** True when all under-replicated chunks are known. */
  get #scanned(): boolean {
    return this.#scan.complete && this.repair.isClear && this.checks.disks.length === 0 && !this.undo.marks.hasRestored
  }

  /** Ends the term: streams end with NOT_LEADER, timers and activities stop. */
  end(): void {
    this.context.end()
    this.sessions.end()
    this.feedWaiters.close()
    this.jobs.close()
  }

  onApplied(results: readonly AppliedReply[]): void {
    this.histories.applied(results)
    for (const { reply, effects } of results) {
      for (const effect of effects) routeEffect(this, this.#targets, effect)
      this.erasure.applied(reply)
      this.massDeletes.applied(reply, effects)
    }
    this.claims.journals.applied()
  }

  /** Cluster time has stepped, or a hold has ended. The alarms that were set by wall time are wrong. */
  timeChanged(): void {
    this.context.run('follow the cluster time', async () => {
      await this.loaded
      this.garbage.start()
      this.undo.expiry.start()
      this.lifecycle.start()
      this.#modes.start()
      await this.leases.expirePostdated()
    })
  }

  /** Throws NO_PLACEMENT, NO_SPACE or INVALID_ARGUMENT. */
  place(request: holdfast.v1.PlaceRequest.$Properties): holdfast.v1.PlaceReply.$Properties {
    this.health.clientAvoids(request)
    const reply = placeChunks(this.context, this.topology, request)
    if (request.knowsMachines === true) return reply
    return this.#olderWriters.adapt(reply, request.copies ?? 1, this.topology, this.context.nowMs())
  }

  /** Gauges from memory and from the given metadata totals. */
  samples(totals: Totals): readonly Sample[] {
    const { incidents, gateways, processes, space, jobs, tasks, erasure } = this
    return termSamples(this, totals, [this.#tolerance, incidents, gateways, processes, space, jobs, tasks, erasure])
  }

  /** Implements SessionEvents. */
  keeps(disk: string): boolean {
    return this.topology.keeps(disk)
  }

  coming(disks: readonly string[]): () => void {
    return this.topology.expect(disks)
  }

  blank(node: NodeId, disks: readonly string[]): Promise<void> {
    return checkMissing(this.context, this.topology, node, disks)
  }

  registersFailed(disk: string, facts: { readonly reason: string; readonly sinceSuccessMs: number }): void {
    this.topology.noteFailure(disk, facts.reason, facts.sinceSuccessMs)
  }

  located(node: NodeId, machine: MachineReport): void {
    this.topology.nodeMachines.reported(node, machine)
  }

  attached(session: Session): void {
    if (isOutdated(session, this.topology)) {
      this.sessions.fence(session.node, 'it was fenced before its first heartbeat')
      return
    }
    const disks = session.disks.map((disk) => disk.number)
    this.context.log.info('node attached', { node: session.node, disks: disks.join(',') })
    this.health.feed({ kind: 'attached', node: session.node })
    this.#restart.heard(session.node)
    this.members.changed()
    // Closing the node's older stream, if any, aborts the comparisons that run on it.
    this.#recompare.lost(session)
    this.checks.update(disks)
    this.reconcile.attached(session)
    for (const disk of disks) {
      this.#deletes.wake(disk)
      this.#scan.add(disk, false)
    }
    this.leases.wake()
    this.repair.holds.update()
    this.repair.unpark()
    this.#postRepair.wake()
  }

  tasksReported(id: NodeId, tasks: readonly holdfast.v1.TaskReport[]): void {
    this.tasks.table.reported({ kind: 'storage', id }, tasks)
  }

  heard(session: Session): void {
    this.health.feed({ kind: 'heard', node: session.node })
  }

  heartbeat(session: Session, facts: HeartbeatFacts): Promise<void> | undefined {
    this.repair.budget.heard(session.node, facts.clients)
    this.#traffic.heard(session.node, facts.clients)
    this.topology.nodeMachines.heard(session.node, facts.machine)
    this.topology.heartbeat(session.node, facts.inflightBytes, facts.disks, facts)
    this.checks.heartbeat(session.node, facts.opening)
    this.#addresses.heartbeat(session, facts.machine)
    this.#growth.heard()
    this.alone.changed()
    this.#retirement.heard(session.node)
    this.work.heard()
    for (const disk of facts.disks) {
      this.#diskStates.reported(disk)
      this.#diskLabels.heard(disk.number)
      this.pressure.heard(disk.number)
      this.scrub.reported(disk.number, disk.scrub)
    }
    this.#recompare.heard(session, facts.disks)
    if (facts.corrupt.length === 0) return undefined
    return this.#changes.add(corruptReplicas(session, facts))
  }

  /** A client failed to read a replica. Verifies the replica, and probes its node if that was unreachable. */
  reported(chunk: ChunkId, disk: DiskNumber, code: string): void {
    const node = this.topology.nodeOf(disk)?.id
    if (code === 'UNAVAILABLE' && node !== undefined) this.health.feed({ kind: 'accused', node })
    this.verifier.report(chunk, disk)
  }

  lost(session: Session, orderly: boolean): void {
    this.scrub.lost(session)
    this.#addresses.changed()
    this.#recompare.lost(session)
    this.repair.budget.lost(session.node)
    this.health.feed({ kind: 'lost', node: session.node, orderly })
    this.checks.updateNode(session.node)
    if (!orderly) return
    // Its disks are not fenced yet, so no record change would trigger this scan.
    for (const { number } of session.disks) this.#scan.add(number, true)
    this.#modes.stopped(session.node)
  }

  /** Implements LeaseParts. */
  unknown(disk: number, chunks: readonly number[]): Promise<number> {
    return this.reconcile.strays.unknown(disk, chunks)
  }

  get idsEnd(): ChunkId {
    return this.leases.idsEnd
  }

  async #load(): Promise<void> {
    await this.topology.load()
    this.#restart.expect(this.topology.nodes.values())
    this.checks.update()
    await this.leases.load()
    await this.gateways.load()
    await this.processes.load()
    this.context.check()
  }

  async #start(): Promise<void> {
    const step = (work: () => Promise<unknown>): Promise<void> => this.context.insist('become leader', work)
    await this.loaded
    await step(async () => {
      await this.repair.holds.load()
      for (const { disk } of await this.context.queries.findings()) this.topology.disksWithCorruption.add(disk)
    })
    this.health.start()
    this.summaries.wake()
    this.members.start()
    this.alone.start()
    this.space.warnings.start()
    new SlowDisks(this.context, this.topology).start()
    this.garbage.start()
    this.lifecycle.start()
    this.undo.start()
    this.#feedTrimmer.start()
    this.jobs.changed()
    this.#modes.start()
    this.#domains = new DomainWatch(this.topology)
    this.#scan.addAll()
    this.checks.start()
    await step(() => this.#clientSessions.load())
    await step(() => this.massDeletes.load())
    await step(() => this.incidents.load(this.#loss))
    this.#postRepair.wake()
    if (!this.#scan.usesCounts) await step(() => this.repair.scanShort())
    this.balance.settingsChanged()
    this.erasure.start()
    this.#overdue.start()
    this.#tolerance.start(this.processes, this.history)
    this.#growth.check()
    await step(() => this.leases.expirePostdated())
  }

  #readStatus(): Promise<LeaderStatus> {
    const own = { tolerance: this.#tolerance, overdue: this.#overdue, traffic: this.#traffic }
    return termStatus(this, { ...own, sawAll: () => this.#scan.sawAll })
  }

  #deleting(disk: DiskNumber, chunk: ChunkId): void {
    if (!this.#modes.deleting(disk, chunk)) this.#deletes.add(disk, chunk)
  }

  #nodeChanged(after: NodeView, before: NodeRecord | undefined): void {
    this.health.recordChanged(after)
    this.#addresses.changed()
    if (before !== undefined && before.incarnation !== after.record.incarnation) this.#restart.started()
    this.checks.update()
    this.repair.holds.update()
    this.#modes.changed(after, before)
    this.incidents.nodeChanged(after, before)
    if (before === undefined || before.mode === after.record.mode) return
    // The mode affects the redundancy of the node's chunks and their repair delay.
    for (const disk of after.record.disks) this.#scan.add(disk, false)
    this.repair.unpark()
  }

  #diskChanged(before: DiskRecord | undefined, after: DiskView): void {
    if (before === undefined) this.#recompare.isNew(after.number)
    this.checks.update([after.number])
    const counted = before?.live === true && before.reconciled
    const counts = after.record.live && after.record.reconciled
    if (counted && !counts)
      this.context.log.warn('disk does not count', { disk: after.number, node: after.record.node })
    if (counted && !counts) this.undo.marks.hurry()
    if (counted !== counts) this.#scan.add(after.number, true)
    if (before?.drain !== after.record.drain) this.#scan.add(after.number, false)
    if (!counts) this.#deletes.wake(after.number)
    if (after.record.removed) this.#modes.removed(after.number)
    else this.#modes.kept(after.number)
    if (counts && !counted) this.#modes.counts()
    const session = this.sessions.ofDisk(after.number)
    if (after.record.live && session !== undefined && isOutdated(session, this.topology)) {
      this.sessions.fence(session.node, 'its disks were registered again')
    }
    this.incidents.diskChanged(after, before)
    this.leases.wake()
    this.repair.unpark()
  }
}
