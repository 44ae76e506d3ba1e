/**
 * The commands for jobs. The leader has checked their fields (model/replication/check-jobs.ts).
 *
 * Invariants: job numbers and generations come from Raft indexes, so they also rise across a recovery. A job has at most
 * one valid generation. Another holder gets the job only after a release, a recovery or the lease's end in committed time.
 */

import { unreachable } from '../../../base/assert.ts'
import { jobLimits, type JobName } from '../../../model/replication/jobs.ts'
import { recordMasterKey } from '../access/settings.ts'
import { mustBucket } from '../objects/buckets.ts'
import { refuse } from '../refuse.ts'
import type { Command, Reply } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { changeNotes, emptyNoteSet, sweepNotes, withDroppedSets } from './notes.ts'
import { describeJob, findJobNumber, holderOf, jobNotFound, jobRemoved, mustJob, readJobTable } from './read.ts'
import {
  jobCommands,
  jobKeys,
  type JobLeaseRecord,
  jobLeaseRecord,
  jobProgressRecord,
  type JobSecret,
  jobSettingsRecord,
  jobStateRecord,
  type JobTable,
  jobTableRecord,
} from './schema.ts'

export type JobCommand = Extract<Command, { kind: keyof typeof jobCommands }>
type Body<Kind extends JobCommand['kind']> = Extract<JobCommand, { kind: Kind }>

const done: Reply = { ok: true, kind: 'done' }

export function isJobCommand(command: Command): command is JobCommand {
  return Object.hasOwn(jobCommands, command.kind)
}

export function executeJobCommand(tx: Transaction, command: JobCommand): Reply {
  switch (command.kind) {
    case 'createJob':
      return createJob(tx, command)
    case 'changeJob':
      return changeJob(tx, command)
    case 'removeJob':
      return removeJob(tx, command)
    case 'acquireJob':
      return acquireJob(tx, command)
    case 'saveJob':
      return saveJob(tx, command)
    case 'releaseJob':
      return releaseJob(tx, command)
    case 'sweepJobNotes':
      sweepNotes(tx, command.set, command.notes, command.isLast)
      return done
    default:
      return unreachable(command)
  }
}

/** `generation` is 0 unless the command granted a lease. */
function jobReply(number: number, generation = 0): Reply {
  return { ok: true, kind: 'job', number, generation }
}

function putTable(tx: Transaction, table: JobTable): void {
  tx.put(jobKeys.table(), jobTableRecord, { ...table, revision: tx.index })
  tx.effect({ kind: 'jobs' })
}

/** From the first secret on, meta nodes and restores with another master key are refused. */
function dependOnMasterKey(tx: Transaction, secret: JobSecret | undefined): void {
  if (secret !== undefined && secret.masterKeyCheck !== '') recordMasterKey(tx, secret.masterKeyCheck, '')
}

function createJob(
  tx: Transaction,
  { of, name, bucket, target, spec, state, flows, secret }: Body<'createJob'>,
): Reply {
  const table = readJobTable(tx)
  if (findJobNumber(table, { kind: of, name }) !== undefined) {
    refuse('ALREADY_EXISTS', `${describeJob({ kind: of, name })} already exists: remove it first`)
  }
  if (table.jobs.length >= jobLimits.jobsMax) {
    const limit = `the cluster has ${jobLimits.jobsMax} replication rules and webhooks, which is the limit`
    refuse('QUOTA_EXCEEDED', `${limit}: remove one first`)
  }
  if (bucket !== '') mustBucket(tx, bucket)
  dependOnMasterKey(tx, secret)
  const { nowMs } = tx
  // The jobs of one batch share an index.
  const number = Math.max(tx.index, (table.jobs.at(-1)?.number ?? 0) + 1)
  const set = table.nextNoteSet
  const settings = { of, name, bucket, target, createdMs: nowMs, spec, paused: false, revision: 1, secret }
  const notes = { parked: emptyNoteSet(set), conflict: emptyNoteSet(set + 1), stranded: emptyNoteSet(set + 2) }
  tx.put(jobKeys.settings(number), jobSettingsRecord, settings)
  tx.put(jobKeys.progress(number), jobProgressRecord, { flows, notes })
  tx.put(jobKeys.state(number), jobStateRecord, { state })
  tx.put(jobKeys.lease(number), jobLeaseRecord, { holder: '', generation: 0, incarnation: 0, renewedMs: nowMs })
  putTable(tx, { ...table, jobs: [...table.jobs, { of, name, number }], nextNoteSet: set + 3 })
  return jobReply(number)
}

function changeJob(tx: Transaction, change: Body<'changeJob'>): Reply {
  const name = { kind: change.of, name: change.name }
  const { number, settings, progress } = mustJob(tx, name)
  const [expected = settings.revision] = change.ifRevision
  if (expected !== settings.revision) {
    const found = `${describeJob(name)} has revision ${settings.revision}, not ${expected}`
    refuse('CONDITION_FAILED', `${found}: read it again and repeat the change`)
  }
  const [[spec = settings.spec], [paused = settings.paused], [secret]] = [change.spec, change.paused, change.secret]
  const { target = settings.target } = change
  if (spec !== settings.spec || target !== settings.target || paused !== settings.paused || secret !== undefined) {
    dependOnMasterKey(tx, secret)
    const changed = { spec, target, paused, secret: secret ?? settings.secret, revision: settings.revision + 1 }
    tx.put(jobKeys.settings(number), jobSettingsRecord, { ...settings, ...changed })
  }
  let table = readJobTable(tx)
  const [cleared] = change.clear
  if (cleared !== undefined) {
    const notes = { ...progress.notes, [cleared]: emptyNoteSet(table.nextNoteSet) }
    tx.put(jobKeys.progress(number), jobProgressRecord, { ...progress, notes })
    table = { ...withDroppedSets(table, [progress.notes[cleared]]), nextNoteSet: table.nextNoteSet + 1 }
  }
  putTable(tx, table)
  return jobReply(number)
}

/** For the subscriptions of a webhook, which change with the settings of buckets. */
export function changeSpec(tx: Transaction, name: JobName, spec: string): void {
  const { number, settings } = mustJob(tx, name)
  tx.put(jobKeys.settings(number), jobSettingsRecord, { ...settings, spec, revision: settings.revision + 1 })
  putTable(tx, readJobTable(tx))
}

/** Also removes a job that lost a record in a recovery. */
function removeJob(tx: Transaction, { of: kind, name }: Body<'removeJob'>): Reply {
  const table = readJobTable(tx)
  const number = findJobNumber(table, { kind, name })
  if (number === undefined) throw jobNotFound({ kind, name })
  const sets = Object.values(tx.get(jobKeys.progress(number), jobProgressRecord)?.notes ?? {})
  for (const keyOf of [jobKeys.settings, jobKeys.progress, jobKeys.state, jobKeys.lease]) tx.del(keyOf(number))
  putTable(tx, { ...withDroppedSets(table, sets), jobs: table.jobs.filter((job) => job.number !== number) })
  return done
}

function acquireJob(tx: Transaction, { of: kind, name, holder }: Body<'acquireJob'>): Reply {
  const { number, lease } = mustJob(tx, { kind, name })
  const { incarnation } = tx.cluster()
  if ((holderOf(lease, incarnation, tx.nowMs) ?? holder) !== holder) return jobReply(number)
  tx.put(jobKeys.lease(number), jobLeaseRecord, { holder, generation: tx.index, incarnation, renewedMs: tx.nowMs })
  return jobReply(number, tx.index)
}

/** An expired lease stays valid until the next grant, so a replicator that only paused goes on. */
function isValid(tx: Transaction, lease: JobLeaseRecord, generation: number): boolean {
  return lease.holder !== '' && lease.generation === generation && lease.incarnation === tx.cluster().incarnation
}

function saveJob(tx: Transaction, save: Body<'saveJob'>): Reply {
  const { number, addNotes, removeNotes } = save
  const lease = tx.get(jobKeys.lease(number), jobLeaseRecord)
  if (lease === undefined) throw jobRemoved()
  if (!isValid(tx, lease, save.generation)) {
    refuse('FENCED', `the lease with generation ${save.generation} has ended: acquire the job again`)
  }
  tx.put(jobKeys.lease(number), jobLeaseRecord, { ...lease, renewedMs: tx.nowMs })
  const [[state], [flows]] = [save.state, save.flowList]
  if (state !== undefined) tx.put(jobKeys.state(number), jobStateRecord, { state })
  if (flows !== undefined || addNotes.length + removeNotes.length > 0) {
    const progress = tx.get(jobKeys.progress(number), jobProgressRecord)
    if (progress === undefined) throw jobRemoved()
    const notes = changeNotes(tx, progress.notes, removeNotes, addNotes)
    tx.put(jobKeys.progress(number), jobProgressRecord, { flows: flows ?? progress.flows, notes })
  }
  return jobReply(number)
}

/** Does nothing if the lease has already ended. */
function releaseJob(tx: Transaction, { number, generation }: Body<'releaseJob'>): Reply {
  const lease = tx.get(jobKeys.lease(number), jobLeaseRecord)
  if (lease !== undefined && isValid(tx, lease, generation)) {
    tx.put(jobKeys.lease(number), jobLeaseRecord, { ...lease, holder: '', renewedMs: tx.nowMs })
  }
  return done
}
