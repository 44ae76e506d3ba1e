/**
 * The metadata state machine: `applyEntry` applies one committed command to a view of the state.
 *
 * It is pure and synchronous, so all replicas agree. Commands are atomic. A refusal is a normal reply and advances only
 * the applied index and the time. Any other exception is a broken invariant and ends the process.
 */

import { unreachable } from '../../base/assert.ts'
import { SchemaError } from '../../base/schema.ts'
import { type ErrorCode, isStoreError, type StoreError } from '../../model/errors.ts'
import { executeAccessCommand } from './access/execute.ts'
import { executeBatch } from './batch/execute.ts'
import { trimFeed } from './feed/trim.ts'
import { beginLeadership, endLeadershipBefore, giveUpOtherHistories, noteOtherHistory } from './history/execute.ts'
import { executeJobCommand, isJobCommand, type JobCommand } from './jobs/execute.ts'
import { executeMachineCommand, isMachineCommand, type MachineCommand } from './machines/execute.ts'
import { setAlone } from './alone/periods.ts'
import { executeMemberCommand, isMemberCommand, type MemberCommand } from './members/execute.ts'
import { createBucket, deleteBucket } from './objects/buckets.ts'
import { abandonRefill, unpinChunk } from './replicas/chunks.ts'
import { initCluster, raiseVersion, recovered, reserveChunkIds, resumeDeletes } from './cluster.ts'
import {
  type AccessCommand,
  type Command,
  decodeCommand,
  type Effect,
  isAccessCommand,
  type Reply,
  versionOf,
} from './schema/commands.ts'
import { backupClaimsRecord, lastBackupsRecord } from './schema/backup-claims.ts'
import { gatewaysRecord } from './schema/gateway-records.ts'
import { processMachinesRecord } from './schema/records.ts'
import { keys } from './schema/keys.ts'
import { commit, commitChunks } from './objects/commit.ts'
import { expireLease, forgetLease, grantLease, grantOwnedLease, lapseLease, renewLease } from './objects/leases.ts'
import { beginRecount, recountUpload } from './objects/losses.ts'
import { abandon, abortUpload, dropPage, stagePage } from './objects/manifests.ts'
import {
  diskState,
  changeDisk,
  endMaintenance,
  forgetDisk,
  maintain,
  nodeDown,
  reconciled,
  registerNode,
  setMachines,
  remove,
  setMode,
} from './replicas/nodes.ts'
import {
  copiesRead,
  groupIncidents,
  noteIncident,
  noteService,
  openIncident,
  trackIncidents,
} from './replicas/incidents.ts'
import { setQuota } from './objects/quotas.ts'
import { expire } from './objects/expire.ts'
import { removeObjects } from './objects/remove.ts'
import { updateObject } from './objects/update.ts'
import { importChange } from './replica/import-change.ts'
import { changePairing } from './replica/pairing.ts'
import { executeRoleCommand, isRoleCommand, type RoleCommand } from './roles/execute.ts'
import { type AlertCommand, executeAlertCommand, isAlertCommand } from './alerts/execute.ts'
import { demand, refuse } from './refuse.ts'
import { pauseRepair, resumeRepair, setBalance, setRepair } from './replicas/repair.ts'
import { decodeReply, encodeReply, isSessionCommand, type SessionCommand } from './schema/replies.ts'
import { changeReplicas, deleted, forgetReplicas, reclaim, trim } from './replicas/replicas.ts'
import { closeSession, expireSessions, findCall, keepSession, openSession, settleCall } from './sessions.ts'
import { type ConversionCommand, executeConversionCommand, isConversionCommand } from './conversion/execute.ts'
import { type ErasureCommand, executeErasureCommand, isErasureCommand } from './stripes/execute.ts'
import { completeUpload } from './uploads/complete.ts'
import { abortIdleUploads } from './uploads/idle.ts'
import { abortMultipart, createUpload, sweepUploads } from './uploads/uploads.ts'
import { executeUsageCommand, isUsageCommand, type UsageCommand } from './usage/execute.ts'
import { spaceHistoryRecord } from './usage/space-history.ts'
import { type StateView, Transaction } from './view.ts'
import { setTime } from './time/set-time.ts'
import { executeWorkCommand, isWorkCommand, noteMovedVersions, type WorkCommand } from './work/execute.ts'
import { type DrillCommand, executeDrillCommand, isDrillCommand } from './drills/execute.ts'
import { type DefaultsCommand, executeDefaultsCommand, isDefaultsCommand } from './defaults/execute.ts'
import { askForRotatedExport, executeRingCommand, isRingCommand, type RingCommand } from './keys/execute.ts'
import { buildSummaries, clearSummaries } from './summaries/build.ts'
import { erase } from './undo/erase.ts'
import { executeUndoCommand, isUndoCommand, type UndoCommand } from './undo/execute.ts'
import { saveMassDeletes } from './mass-delete/execute.ts'
import { rescueKey, rescueRecord } from './rescue/schema.ts'

interface EntryPosition {
  readonly index: number
  readonly term: number
}

/** A command's reply, and its effects for the controllers. */
export interface Applied {
  readonly reply: Reply
  readonly effects: readonly Effect[]
}

const done: Reply = { ok: true, kind: 'done' }

export function applyEntry(view: StateView, entry: EntryPosition, command: Command): Applied {
  const { nowMs } = command
  endLeadershipBefore(view, entry.term)
  try {
    if (command.kind === 'inSession') return applyInSession(view, entry, command)
    const tx = new Transaction(view, entry.index, entry.term, nowMs)
    const reply = execute(tx, command)
    noteMovedVersions(tx)
    tx.commit()
    return { reply, effects: tx.effects }
  } catch (error) {
    if (!isStoreError(error)) throw error
    view.pass(entry.index, entry.term, nowMs)
    return { reply: refusal(error), effects: [] }
  }
}

const transientRefusals: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['OVERLOADED', 'NO_SPACE'])

function refusal({ code, message, details: { reason, versionId } }: StoreError): Reply {
  return { ok: false, code, message, ...(reason && { reason }), ...(versionId !== undefined && { versionId }) }
}

/** Applies a session call exactly once. The session and the reply are stored even if the call is refused. */
function applyInSession(view: StateView, entry: EntryPosition, body: Extract<Command, { kind: 'inSession' }>): Applied {
  const begin = (): Transaction => new Transaction(view, entry.index, entry.term, body.nowMs)
  let tx = begin()
  checkVersion(tx, body)
  const command = Object.assign(sessionCommand(body.body), { sourceIps: body.sourceIps })
  const { session, known } = findCall(tx, body)
  if (known !== undefined) {
    const reply = decodeReply(known, command)
    settleCall(tx, body, session)
    tx.commit()
    return { reply, effects: [] }
  }
  let reply: Reply
  try {
    reply = execute(tx, command)
    noteMovedVersions(tx)
  } catch (error) {
    if (!isStoreError(error)) throw error
    reply = refusal(error)
    tx = begin()
  }
  // A transient refusal is not stored: nothing was applied, and a retry may succeed.
  const transient = !reply.ok && transientRefusals.has(reply.code)
  settleCall(tx, body, session, transient ? undefined : encodeReply(command, reply, tx.cluster().version))
  tx.commit()
  return { reply, effects: tx.effects }
}

/** Decodes the command inside a session call. Refuses anything that is not a session command. */
function sessionCommand(body: Uint8Array): SessionCommand {
  let command: Command
  try {
    command = decodeCommand(body)
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error
    return refuse('INVALID_ARGUMENT', 'the session call is not a valid command: send it again')
  }
  demand(isSessionCommand(command), `a session does not carry ${command.kind}: call it without one`)
  return command
}

/** Applies an entry without a command: a leader's no-op or a configuration change. */
export function applyNothing(view: StateView, entry: EntryPosition): Applied {
  endLeadershipBefore(view, entry.term)
  view.pass(entry.index, entry.term, 0)
  return { reply: done, effects: [] }
}

/** The authoritative version check. The leader also checks before it proposes. */
function checkVersion(tx: Transaction, command: Command): void {
  const { version, incarnation } = tx.cluster()
  const needed = versionOf(command.kind, incarnation > 1)
  if (version < needed) {
    refuse(
      'INCOMPATIBLE_VERSION',
      `the cluster runs version ${version}, ${command.kind} needs ${needed}: raise it first`,
    )
  }
}

function execute(tx: Transaction, command: Command): Reply {
  if (command.kind === 'found') {
    initCluster(tx, command)
    return done
  }
  checkVersion(tx, command)
  switch (command.kind) {
    case 'createBucket':
      return createBucket(tx, command.name, command.commitId)
    case 'grantLease':
      return grantLease(tx, command.ttlMs)
    case 'grantOwnedLease':
      return grantOwnedLease(tx, command.ttlMs, command.owner)
    case 'renewLease':
      return renewLease(tx, command.id, command.ttlMs)
    case 'commit':
    case 'commitObjects':
      return commit(tx, command)
    case 'updateObject':
      return updateObject(tx, command)
    case 'removeObjects':
      return removeObjects(tx, command)
    case 'expire':
      return expire(tx, command)
    case 'erase':
      return erase(tx, command)
    case 'createUpload':
      return createUpload(tx, command)
    case 'completeUpload':
      return completeUpload(tx, command)
    case 'changePairing':
      return changePairing(tx, command)
    case 'importChange':
      return importChange(tx, command)
    case 'commitChunks':
      return commitChunks(tx, command)
    case 'registerNode':
      return registerNode(tx, command)
    case 'openSession':
      return openSession(tx, command.session, command.ttlMs)
    default:
      if (isJobCommand(command)) return executeJobCommand(tx, command)
      if (isAccessCommand(command)) executeAccessCommand(tx, command)
      else if (isErasureCommand(command)) executeErasureCommand(tx, command)
      else if (isConversionCommand(command)) executeConversionCommand(tx, command)
      else if (isUsageCommand(command)) executeUsageCommand(tx, command)
      else if (isMachineCommand(command)) executeMachineCommand(tx, command)
      else if (isDrillCommand(command)) executeDrillCommand(tx, command)
      else if (isWorkCommand(command)) executeWorkCommand(tx, command)
      else if (isRoleCommand(command)) executeRoleCommand(tx, command)
      else if (isAlertCommand(command)) executeAlertCommand(tx, command)
      else if (isRingCommand(command)) executeRingCommand(tx, command)
      else if (isMemberCommand(command)) executeMemberCommand(tx, command)
      else if (isUndoCommand(command)) executeUndoCommand(tx, command)
      else if (isDefaultsCommand(command)) executeDefaultsCommand(tx, command)
      else executeWithoutResult(tx, command)
      return done
  }
}

type KindWithResult =
  | 'found'
  | 'createBucket'
  | 'grantLease'
  | 'grantOwnedLease'
  | 'renewLease'
  | 'commit'
  | 'commitObjects'
  | 'updateObject'
  | 'removeObjects'
  | 'expire'
  | 'erase'
  | 'createUpload'
  | 'completeUpload'
  | 'changePairing'
  | 'importChange'
  | 'commitChunks'
  | 'registerNode'
  | 'openSession'

type CommandWithoutResult = Exclude<
  Command,
  | { kind: KindWithResult }
  | JobCommand
  | AccessCommand
  | ErasureCommand
  | ConversionCommand
  | UsageCommand
  | DefaultsCommand
  | UndoCommand
  | MachineCommand
  | DrillCommand
  | WorkCommand
  | RoleCommand
  | AlertCommand
  | MemberCommand
  | RingCommand
>

type ClusterKind =
  | 'raiseVersion'
  | 'setQuota'
  | 'keepSession'
  | 'closeSession'
  | 'expireSessions'
  | 'recovered'
  | 'reserveChunkIds'
  | 'resumeDeletes'
  | 'beginLeadership'
  | 'noteOtherHistory'
  | 'setRepair'
  | 'pauseRepair'
  | 'resumeRepair'
  | 'setBalance'
  | 'setGateways'
  | 'setProcessMachines'
  | 'setSpaceHistory'
  | 'saveMassDeletes'
  | 'setBackupClaims'
  | 'setLastBackups'
  | 'setRescue'
  | 'inSession'
  | 'maintain'
  | 'endMaintenance'
  | 'remove'
  | 'forgetReplicas'
  | 'forgetDisk'
  | IncidentKind

type IncidentKind = 'trackIncidents' | 'openIncident' | 'noteIncident' | 'groupIncidents' | 'copiesRead' | 'noteService'

/** Commands whose only reply is `done`. */
function executeWithoutResult(tx: Transaction, command: CommandWithoutResult): void {
  switch (command.kind) {
    case 'deleteBucket':
      return deleteBucket(tx, command.name)
    case 'setAlone':
      return setAlone(tx, command)
    case 'expireLease':
      return expireLease(tx, command.id)
    case 'lapseLease':
      return lapseLease(tx, command.id)
    case 'forgetLease':
      return forgetLease(tx, command.id)
    case 'stagePage':
      return stagePage(tx, command)
    case 'beginRecount':
      return beginRecount(tx, command.manifest)
    case 'recountUpload':
      return recountUpload(tx, command)
    case 'unpinChunk':
      return unpinChunk(tx, command.chunk)
    case 'abandon':
      return abandon(tx, command)
    case 'abortUpload':
      return abortUpload(tx, command.manifest)
    case 'abortMultipart':
      return abortMultipart(tx, command)
    case 'abortIdleUploads':
      return abortIdleUploads(tx, command)
    case 'sweepUploads':
      return sweepUploads(tx, command)
    case 'batch':
      return executeBatch(tx, command, execute)
    case 'trimFeed':
      return trimFeed(tx, command.bucket)
    case 'setTime':
      return setTime(tx, command)
    case 'advanceTime':
      return
    case 'dropPage':
      return dropPage(tx, command.manifest, command.page)
    case 'reclaim':
      return reclaim(tx, command.graceMs, command.chunks)
    case 'deleted':
      return deleted(tx, command.disk, command.generation, command.chunks)
    case 'abandonRefill':
      return abandonRefill(tx, command.chunks)
    case 'trim':
      return trim(tx, command)
    case 'clearSummaries':
      return clearSummaries(tx, command)
    case 'buildSummaries':
      return buildSummaries(tx, command)
    case 'setMachines':
      return setMachines(tx, command)
    case 'labelDisk':
      return changeDisk(tx, command.disk, { path: command.path, serial: command.serial })
    case 'drainDisk':
      return changeDisk(tx, command.disk, { drain: command.drain[0] })
    case 'nodeDown':
      return nodeDown(tx, command.node, command.incarnation)
    case 'diskState':
      return diskState(tx, command.disk, command.generation, command.state)
    case 'reconciled':
      return reconciled(tx, command.disk, command.generation)
    case 'replicas':
      return changeReplicas(tx, command.changes)
    case 'setMode':
      return setMode(tx, command.node, command.mode)
    default:
      return executeClusterCommand(tx, command)
  }
}

/** Commands of the cluster as a whole and of its client sessions. */
function executeClusterCommand(tx: Transaction, command: Extract<CommandWithoutResult, { kind: ClusterKind }>): void {
  switch (command.kind) {
    case 'raiseVersion':
      askForRotatedExport(tx, command.version)
      return raiseVersion(tx, command.version)
    case 'setQuota':
      return setQuota(tx, command)
    case 'keepSession':
      return keepSession(tx, command.session)
    case 'closeSession':
      return closeSession(tx, command.session)
    case 'expireSessions':
      return expireSessions(tx, command.sessions)
    case 'recovered':
      return recovered(tx, command.incarnation)
    case 'reserveChunkIds':
      return reserveChunkIds(tx, command.above)
    case 'resumeDeletes':
      giveUpOtherHistories(tx)
      return resumeDeletes(tx)
    case 'beginLeadership':
      return beginLeadership(tx, command.id)
    case 'noteOtherHistory':
      return noteOtherHistory(tx, command.history, command.evidence)
    case 'setRepair':
      return setRepair(tx, command.preset[0], command.rateMax[0])
    case 'pauseRepair':
      return pauseRepair(tx, command.forMs, command.all)
    case 'resumeRepair':
      return resumeRepair(tx)
    case 'setBalance':
      return setBalance(tx, command.tolerance)
    case 'setGateways':
      return tx.put(keys.gateways(), gatewaysRecord, { gateways: command.gateways })
    case 'setLastBackups':
      return tx.put(keys.lastBackups(), lastBackupsRecord, command.record)
    case 'setRescue':
      return tx.put(rescueKey, rescueRecord, command.record)
    case 'saveMassDeletes':
      return saveMassDeletes(tx, command)
    case 'setSpaceHistory':
      return tx.put(keys.spaceHistory(), spaceHistoryRecord, { pools: command.pools })
    case 'setProcessMachines':
      return tx.put(keys.processMachines(), processMachinesRecord, { processes: command.processes })
    case 'setBackupClaims':
      return tx.put(keys.backupClaims(), backupClaimsRecord, command.record)
    case 'maintain':
      return maintain(tx, command)
    case 'endMaintenance':
      return endMaintenance(tx, command.node, command.untilMs)
    case 'remove':
      return remove(tx, command)
    case 'forgetReplicas':
      return forgetReplicas(tx, command.disk, command.chunks)
    case 'forgetDisk':
      return forgetDisk(tx, command.disk)
    case 'inSession':
      return refuse('INVALID_ARGUMENT', 'session calls cannot be nested')
    default:
      return executeIncidentCommand(tx, command)
  }
}

function executeIncidentCommand(tx: Transaction, command: Extract<CommandWithoutResult, { kind: IncidentKind }>): void {
  switch (command.kind) {
    case 'trackIncidents':
      return trackIncidents(tx)
    case 'openIncident':
      return openIncident(tx, command)
    case 'noteIncident':
      return noteIncident(tx, command)
    case 'groupIncidents':
      return groupIncidents(tx, command)
    case 'copiesRead':
      return copiesRead(tx, command.copies)
    case 'noteService':
      return noteService(tx, command.level)
    default:
      unreachable(command)
  }
}
