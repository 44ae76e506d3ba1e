/** The calls for jobs. The leader answers all of them. It validates each field and encrypts a secret before it proposes. */

import { utf8Length } from '../../base/bytes.ts'
import type { JobCommand } from '../../core/meta/jobs/execute.ts'
import {
  describeJob,
  holderOf,
  jobRemoved,
  mustJob,
  readJob,
  readJobState,
  readJobTable,
  type StoredJob,
} from '../../core/meta/jobs/read.ts'
import type { JobSecret } from '../../core/meta/jobs/schema.ts'
import { isSuspended } from '../../core/meta/jobs/suspension.ts'
import { StoreError } from '../../model/errors.ts'
import { s3Version } from '../../model/objects/attributes.ts'
import {
  checkedCount,
  checkedDefinition,
  checkedHolder,
  checkedJobName,
  checkedNoteKind,
  checkedSave,
  checkedTarget,
  checkedText,
  jobWaitMsMax,
  optionalText,
} from '../../model/replication/check-jobs.ts'
import type { JobName } from '../../model/replication/jobs.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls, Ticket } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { finish, proposeTo, requireLeader, unexpected, withLeader } from '../rpc/propose.ts'
import { lagEntry } from './report.ts'
import { decryptSecret, encryptSecret, type SecretEnv, unreadableSecret } from './secrets.ts'
import { keyRingOf } from '../keys/ring.ts'

type JobDeps = HandlerDeps & { readonly env: SecretEnv }
type JobEntry = holdfast.v1.Job.$Properties

const pageNotesMax = 256
/** A page ends after the job that exceeds this, which keeps it far below the size of a message. */
const pageBytesMax = 512 * 1024
/** An estimate of a job's other fields. */
const entryBytes = 4096

function present<T>(value: T | null | undefined): T[] {
  return value === undefined || value === null ? [] : [value]
}

export function createJobCalls(deps: JobDeps) {
  const { points, queries } = deps.machine
  const now = (): number => deps.env.clock.wallMs()
  const write = async (command: JobCommand, ticket: Ticket | undefined, caller: Caller): Promise<JobEntry> =>
    entryOf(deps, (await proposeJob(deps, command, ticket, caller)).job)
  return {
    createJob: async (request, ticket, caller) => {
      const { kind, ...job } = checkedDefinition(request)
      const secret = protect(deps, { kind, name: job.name }, checkedText(request.secret, 'the secret'))
      return write({ kind: 'createJob', nowMs: now(), of: kind, ...job, secret }, ticket, caller)
    },
    changeJob: async (request, ticket, caller) => write(toChange(deps, request), ticket, caller),
    removeJob: async (request, ticket, caller) => {
      const { kind, name } = checkedJobName(request)
      return finish(proposeTo(deps, { kind: 'removeJob', nowMs: now(), of: kind, name }, ticket, caller))
    },
    getJob: async (request, _ticket, caller) => {
      const name = checkedJobName(request)
      await beforeRead(deps, caller)
      return entryOf(deps, mustJob(points.records, name))
    },
    getJobSecret: async (request, _ticket, caller) => {
      const name = checkedJobName(request)
      await beforeRead(deps, caller)
      return { secret: secretOf(deps, mustJob(points.records, name)) }
    },
    listJobs: async ({ after }, _ticket, caller) => {
      await beforeRead(deps, caller)
      return listJobs(deps, after)
    },
    waitJobs: async ({ revision, waitMs }, _ticket, caller) => {
      checkedCount(waitMs, 'wait_ms', jobWaitMsMax)
      await beforeRead(deps, caller)
      await deps.control.leader().jobs.wait(revision, waitMs, caller)
      return {}
    },
    jobLags: async (_request, _ticket, caller) => {
      await beforeRead(deps, caller)
      return { lags: deps.control.leader().jobs.lags().map(lagEntry) }
    },
    listJobNotes: async (request, _ticket, caller) => {
      const [name, kind] = [checkedJobName(request.job), checkedNoteKind(request.kind)]
      const after = checkedSave({ removeNotes: present(request.after) }).removeNotes[0]
      await beforeRead(deps, caller)
      const { set } = mustJob(points.records, name).progress.notes[kind]
      const notes = await queries.jobNotes(set, after, pageNotesMax + 1)
      return {
        notes: notes.slice(0, pageNotesMax).map((note) => ({ kind, ...note })),
        more: notes.length > pageNotesMax,
      }
    },
    acquireJob: (request, ticket, caller) => acquire(deps, request, ticket, caller),
    saveJob: async (request, ticket, caller) => {
      const renewed = await renewInMemory(deps, request, caller)
      if (renewed !== undefined) return entryOf(deps, renewed)
      const { state, addNotes, removeNotes } = request
      const save = checkedSave({ state, flows: request.flows?.flows, addNotes, removeNotes })
      const fields = {
        ...leaseOf(request.jobLease),
        ...save,
        state: present(save.state),
        // The time of a remote clock that is ahead would hide the lag until this one has caught up.
        flowList: present(save.flows?.map((flow) => ({ ...flow, completeToMs: Math.min(flow.completeToMs, now()) }))),
      }
      return write({ kind: 'saveJob', nowMs: now(), ...fields }, ticket, caller)
    },
    // Not cancellable, because a replicator that releases its lease is often about to disconnect.
    releaseJob: async (lease) => finish(proposeTo(deps, { kind: 'releaseJob', nowMs: now(), ...leaseOf(lease) })),
  } satisfies Partial<MetaCalls>
}

/** Below cluster version 3 the table is empty, so reads need no version. */
async function beforeRead(deps: HandlerDeps, caller: Caller): Promise<void> {
  requireLeader(deps)
  try {
    await caller.wait(deps.replicator.barrier())
  } catch (error) {
    throw withLeader(deps.replicator, error)
  }
}

/** A follower's version may lag, so it redirects instead. */
function beforeWrite(deps: HandlerDeps): void {
  requireLeader(deps)
  requireVersion(s3Version, deps.machine.cluster()?.version)
}

function protect(deps: JobDeps, name: JobName, secret: string): JobSecret {
  beforeWrite(deps)
  return encryptSecret(keyRingOf(deps.env.security, deps.machine.points), deps.env, name, secret)
}

function leaseOf(lease: holdfast.v1.JobLeaseId.$Properties | null | undefined): { number: number; generation: number } {
  return { number: checkedCount(lease?.number, 'number'), generation: checkedCount(lease?.generation, 'generation') }
}

function toChange(deps: JobDeps, request: holdfast.v1.ChangeJobRequest): JobCommand {
  const name = checkedJobName(request.job)
  return {
    kind: 'changeJob',
    nowMs: deps.env.clock.wallMs(),
    of: name.kind,
    name: name.name,
    ifRevision: present(request.ifRevision).map((revision) => checkedCount(revision, 'if_revision')),
    spec: present(optionalText(request.spec, 'the spec')),
    paused: present(request.paused),
    secret: present(optionalText(request.secret, 'the secret')).map((secret) => protect(deps, name, secret)),
    clear: present(request.clearNotes).map(checkedNoteKind),
    ...(typeof request.target === 'string' && { target: checkedTarget(request.target) }),
  }
}

/** Resolves with the job as it is now, which may be later than the command. */
async function proposeJob(
  deps: HandlerDeps,
  command: JobCommand,
  ticket: Ticket | undefined,
  caller: Caller,
): Promise<{ job: StoredJob; generation: number }> {
  const reply = await proposeTo(deps, command, ticket, caller)
  if (reply.kind !== 'job') throw unexpected(reply)
  const job = readJob(deps.machine.points.records, reply.number)
  if (job === undefined) throw jobRemoved()
  return { job, generation: reply.generation }
}

/** Undefined if the save needs an entry. */
async function renewInMemory(
  deps: HandlerDeps,
  { jobLease, state, flows, addNotes, removeNotes }: holdfast.v1.SaveJobRequest,
  caller: Caller,
): Promise<StoredJob | undefined> {
  if (present(state).length + present(flows).length + addNotes.length + removeNotes.length > 0) return undefined
  const { number, generation } = leaseOf(jobLease)
  const { records } = deps.machine.points
  if (readJob(records, number)?.settings.of !== 'archive') return undefined
  await beforeRead(deps, caller)
  const job = readJob(records, number)
  return job !== undefined && deps.control.leader().jobs.renewals.renew(job, generation) ? job : undefined
}

function currentHolder({ env, machine, control }: HandlerDeps, job: StoredJob): string | undefined {
  const recorded = holderOf(job.lease, machine.cluster()?.incarnation ?? 1, env.clock.wallMs())
  return recorded ?? (job.settings.of === 'archive' ? control.leader().jobs.renewals.holderOf(job) : undefined)
}

function entryOf(deps: HandlerDeps, job: StoredJob): JobEntry {
  const { of: kind, name, bucket, target, createdMs, spec, paused, revision } = job.settings
  const { number, progress } = job
  return {
    kind,
    name,
    number,
    bucket,
    target,
    createdMs,
    spec,
    paused,
    isSuspended: isSuspended(job),
    revision,
    state: readJobState(deps.machine.points.records, number),
    flows: [...progress.flows],
    ...progress.notes,
    holder: currentHolder(deps, job) ?? '',
  }
}

function listJobs(deps: HandlerDeps, after: number): holdfast.v1.ListJobsReply.$Properties {
  const { records } = deps.machine.points
  const table = readJobTable(records)
  const jobs: JobEntry[] = []
  let bytes = 0
  for (const { number } of table.jobs) {
    const job = number > after ? readJob(records, number) : undefined
    if (job === undefined) continue
    if (bytes > pageBytesMax) return { jobs, revision: table.revision, more: true }
    const entry = entryOf(deps, job)
    jobs.push(entry)
    bytes += entryBytes + utf8Length(entry.spec ?? '') + utf8Length(entry.state ?? '')
  }
  return { jobs, revision: table.revision }
}

function secretOf(deps: JobDeps, { settings }: StoredJob): string {
  const secret = decryptSecret(keyRingOf(deps.env.security, deps.machine.points), settings)
  if (secret !== undefined) return secret
  const message = `${describeJob({ kind: settings.of, name: settings.name })} cannot run: ${unreadableSecret}`
  throw new StoreError('CONDITION_FAILED', message, { details: { reason: 'no-master-key' } })
}

async function acquire(
  deps: JobDeps,
  request: holdfast.v1.AcquireJobRequest,
  ticket: Ticket | undefined,
  caller: Caller,
): Promise<holdfast.v1.AcquireJobReply.$Properties> {
  const [name, holder] = [checkedJobName(request.job), checkedHolder(request.holder)]
  await beforeRead(deps, caller)
  const before = mustJob(deps.machine.points.records, name)
  // Standby replicators ask again and again, which must not fill the log.
  if ((currentHolder(deps, before) ?? holder) !== holder) return {}
  // No replicator gets the lease of a job that cannot run.
  secretOf(deps, before)
  const command = {
    kind: 'acquireJob',
    nowMs: deps.env.clock.wallMs(),
    of: name.kind,
    name: name.name,
    holder,
  } as const
  const { job, generation } = await proposeJob(deps, command, ticket, caller)
  return generation === 0 ? {} : { job: entryOf(deps, job), generation, secret: secretOf(deps, job) }
}
