/** Connects the controllers of a term that depend on many others, such as repair, deletes and reconciliation. */

import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { type ProcessName, taskReportsVersion } from '../../../model/tasks/tasks.ts'
import { allDisks } from '../../state/queries.ts'
import { TaskHealth } from '../../tasks/task-health.ts'
import { TaskTable, type RunningMachine } from '../../tasks/task-table.ts'
import { Erasure } from '../erasure/erasure.ts'
import type { ErasureParts } from '../erasure/parts.ts'
import { Deletes } from '../gc/deletes.ts'
import { deletionCheck } from '../gc/pending-deletion.ts'
import type { Garbage } from '../gc/garbage.ts'
import type { Leases } from '../gc/leases.ts'
import type { MachineProcesses } from '../machines/processes.ts'
import { SpacePressure } from '../space/pressure.ts'
import { DiskChecks } from '../reconcile/disk-checks.ts'
import { Reconcile } from '../reconcile/reconcile.ts'
import { missedOf } from '../repair/backlog.ts'
import { DiskScan } from '../repair/disk-scan.ts'
import { Repair } from '../repair/repair.ts'
import { spaceDemandOf } from '../space/repair-demand.ts'
import type { LeaderContext } from './leader-context.ts'
import type { ReplicaChanges } from './replica-changes.ts'
import type { Balance } from '../placement/balance.ts'
import { Incidents } from '../incidents/incidents.ts'
import type { ScrubControl } from '../verify/scrub-control.ts'
import type { ClusterRestart } from '../nodes/cluster-restart.ts'
import { Growth } from '../placement/growth.ts'
import type { Summaries } from '../summaries/summaries.ts'
import { Survey } from '../summaries/survey.ts'
import type { JobControl } from '../../jobs/control.ts'
import type { Gateways } from '../gateways/gateways.ts'
import type { ClientTraffic } from '../incidents/client-traffic.ts'
import type { HealthControl } from '../nodes/health-control.ts'
import type { SpaceReport } from '../status/space-report.ts'
import type { Refills } from '../refill/refills.ts'
import type { Undo } from '../undo/undo.ts'

/** Once the repair queue is less full than this, disks whose chunks did not fit are scanned again. */
const rescanFill = 0.5
/** Below 1, because copies finish while a rescan fills the queue. */
const refilledFill = 0.9

interface Controllers extends Pick<ErasureParts, 'topology' | 'sessions' | 'verifier' | 'repair' | 'trim'> {
  readonly context: LeaderContext
  readonly summaries: Summaries
  readonly reconcile: Reconcile
  readonly refills: Refills
  readonly checks: DiskChecks
  readonly leases: Leases
  readonly balance: Balance
  readonly erasure: Erasure
  readonly incidents: Incidents
  readonly scrub: ScrubControl
  readonly gateways: Gateways
  readonly processes: MachineProcesses
  readonly jobs: JobControl
  readonly health: HealthControl
  readonly space: SpaceReport
  readonly undo: Undo
}

/** What repair needs of the term's private controllers. */
interface PrivateControllers {
  readonly changes: ReplicaChanges
  readonly deletes: Deletes
  readonly restart: ClusterRestart
  scan(): Survey
  copyEnded(): void
}

/** Several controllers are created after repair, so the callbacks look them up in `term`. */
export function repairOf(term: Controllers, own: PrivateControllers): Repair {
  return new Repair(term.context, {
    topology: term.topology,
    sessions: term.sessions,
    changes: own.changes,
    verifier: term.verifier,
    surplus: (chunk) => {
      if (term.erasure.copyTarget(chunk) === undefined) term.trim.add(chunk)
    },
    lost: (chunk) => term.reconcile.strays.lost(chunk),
    lostDeleted: (chunk, record) => term.undo.damage.lost(chunk, record),
    repaired: (chunk, disks, source) => term.scrub.repaired(chunk, disks, source),
    unsafeStripe: () => term.erasure.foundUnsafe(),
    summaries: term.summaries,
    isScanning: () => !own.scan().scan.isIdle,
    unparked: () => own.scan().reconsider(),
    rescanAll: () => own.scan().addAll(),
    // A chunk that did not fit the queue needs a rescan. A troubled disk is preferred, which many such chunks share.
    leftOut: (replicas) =>
      own.scan().scan.leftOut(
        replicas.map(({ disk }) => disk),
        (disk) => !term.topology.eligible(disk),
      ),
    doubt: (disk, chunk) => term.reconcile.strays.doubt(disk, chunk),
    beingDeleted: (disk, chunk) => own.deletes.pending(disk, chunk),
    awaited: (replicas) => term.checks.awaited(replicas),
    awaitedMs: (node) => own.restart.awaitedMs(node),
    moving: (chunk) => term.balance.leaving(chunk),
    takesMoved: (disk) => term.balance.takes(disk),
    ordered: (replicas, need, from, to) => term.incidents.ordered(replicas, need, from, to),
    copyEnded: () => own.copyEnded(),
    becameIdle: () => term.incidents.repairIdle(),
  })
}

/** `rescan` is called for a disk whose deletes did not all fit the queue. */
export function deletesOf(term: Controllers, rescan: (disk: DiskNumber) => void): Deletes {
  const { context, topology, sessions, verifier } = term
  return new Deletes(context, {
    sessions,
    safeToDelete: deletionCheck(context, {
      topology,
      sessions,
      verifier,
      takeProof: (...replica) => term.trim.takeProof(...replica),
      hasNoTarget: (chunk) => term.repair.hasNoTarget(chunk),
      recheck: (chunk) => term.repair.changed(chunk),
      blocksRefill: (chunk) => term.refills.isBlocked(chunk),
    }),
    orphans: (disk, chunks) => term.reconcile.strays.orphans(disk, chunks),
    fenced: (disk) => topology.disks.get(disk)?.record.live !== true,
    ended: (chunks) => term.repair.deleted(chunks),
    room: rescan,
  })
}

export function checksOf(
  { context, topology, sessions, repair }: Controllers,
  { restart, scan }: Pick<PrivateControllers, 'restart' | 'scan'>,
): DiskChecks {
  return new DiskChecks(context, {
    topology,
    sessions,
    restart,
    began: () => repair.checkBegan(),
    rescan: (disk) => scan().add(disk, true),
    watchScans: () => {
      const isDone = scan().watch()
      return () => isDone() && repair.isClear
    },
  })
}

export function reconcileOf(term: Controllers, changes: ReplicaChanges, deletes: Deletes): Reconcile {
  return new Reconcile(term.context, {
    checks: term.checks,
    topology: term.topology,
    changes,
    verifier: term.verifier,
    deletes,
    inOpenLease: (chunk) => term.leases.inOpenLease(chunk),
    copying: (disk, chunk) =>
      term.repair.copying(disk, chunk) || term.erasure.copyTarget(chunk) === disk || term.refills.isCommitting(chunk),
    changed: (chunk) => term.repair.changed(chunk),
  })
}

/** `deleting` is called for each replica that is pending deletion. */
export function surveyOf(term: Controllers, deleting: (disk: DiskNumber, chunk: ChunkId) => void): Survey {
  const { context, topology, repair, summaries } = term
  return new Survey(context, { topology, repair, summaries, deleting, scan: diskScanOf(term, deleting) })
}

function diskScanOf(
  { context, topology, repair }: Controllers,
  deleting: (disk: DiskNumber, chunk: ChunkId) => void,
): DiskScan {
  const { queue } = repair
  return new DiskScan(context, {
    reading: () => repair.trackRead(),
    visit: (disk, chunk, record, overtaken, isRoutine) => {
      // Safe on a stale entry: `deleting` is final and is rechecked before the delete. Nothing else may find it.
      for (const replica of record.replicas) {
        if (replica.state === 'deleting' && (replica.disk === disk || disk === allDisks)) deleting(replica.disk, chunk)
      }
      // The change handler deals with a stale entry. Using it here would undo the newer result.
      if (!overtaken) repair.scanned(chunk, record, isRoutine)
    },
    sliceDone: () => repair.schedule(),
    overflowed: () => queue.takeOverflow(),
    isFullFor: (need) => queue.fill >= refilledFill && !queue.hasLessUrgent(need),
    room: () => queue.fill < rescanFill,
    disks: () => [...topology.disks.keys()],
    isReporting: (disk) => topology.disks.get(disk)?.check?.holdsRepair === true,
  })
}

export function erasureOf(
  { context, topology, sessions, verifier, repair, trim, reconcile }: Controllers,
  changes: ReplicaChanges,
  deletes: Deletes,
  scanned: () => boolean,
): Erasure {
  return new Erasure(context, {
    topology,
    sessions,
    verifier,
    repair,
    trim,
    changes,
    scanned,
    beingDeleted: (disk, chunk) => deletes.pending(disk, chunk),
    doubt: (disk, chunk) => reconcile.strays.doubt(disk, chunk),
  })
}

export function incidentsOf(term: Controllers, traffic: ClientTraffic, scanned: () => boolean): Incidents {
  return new Incidents(term.context, {
    topology: term.topology,
    traffic,
    gateways: term.gateways,
    processes: term.processes,
    jobs: term.jobs.watch,
    absence: (node) => term.health.absence(node),
    scanned,
    diskTotals: () => term.summaries.diskTotals(),
    missed: () => missedOf(term.repair, term.topology),
    lost: () => term.repair.lost.size,
    hasStripes: () => term.repair.members.exist,
    refuses: () => term.space.putCodes().some(({ severity }) => severity === 'critical'),
    attached: (disk) => term.sessions.ofDisk(disk) !== undefined,
  })
}

export function taskHealthOf({ context, topology }: Controllers, processes: MachineProcesses): TaskHealth {
  const { env, config, points } = context
  const machineOf = ({ kind, id }: ProcessName): string | undefined =>
    kind === 'meta' || kind === 'storage' || kind === 'gateway' ? processes.machinesOf(kind).get(id) : undefined
  const running = (): RunningMachine[] =>
    points.machines().flatMap(({ name, isRevoked }) => {
      const node = [...topology.nodes.values()].find(
        (one) => one.machine === name && one.health === 'up' && one.record.mode === 'active',
      )
      const mustReport = env.tasks !== undefined && context.version >= taskReportsVersion
      return node === undefined || isRevoked ? [] : { name, upSinceMs: node.turnedMs, mustReport }
    })
  return new TaskHealth(env.clock, new TaskTable(env, config.id, machineOf, running))
}

export function growthOf(term: Controllers, scan: Survey): Growth {
  return new Growth(term.context, term.topology, () => {
    // The lowest replication factor decides what the cluster can lose, and only a scan finds the new one.
    term.repair.minReplication.clear()
    scan.addAll()
    term.erasure.policiesChanged()
  })
}

export function pressureOf(term: Controllers, garbage: Garbage, deletes: Deletes): SpacePressure {
  const { context, topology, repair } = term
  return new SpacePressure(context, {
    topology,
    garbage,
    isDeleting: (disk) => deletes.isBusy(disk),
    repairDemand: () => spaceDemandOf(repair.queue),
    hurryConversion: () => term.erasure.hurry(),
    conversionWaits: () => term.erasure.waitsForSpace,
    undo: term.undo,
  })
}
