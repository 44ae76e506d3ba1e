/** Implements `store.admin.jobs`. */

import { asStoreError, StoreError } from '../../model/errors.ts'
import {
  checkedCount,
  checkedDefinition,
  checkedHolder,
  checkedJobName,
  checkedNoteKind,
  checkedSave,
  checkedTarget,
  jobWaitMsMax,
  optionalText,
} from '../../model/replication/check-jobs.ts'
import { formatOf, minioWebhooksVersion } from '../../model/replication/webhooks.ts'
import type { Env } from '../../ports/env.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import type { Job, JobChange, JobLease, JobList, JobName, JobsAdmin } from '../api/replication/job-types.ts'
import { sleep, within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { ClusterVersion } from '../meta/cluster-version.ts'
import { isRetryable } from '../meta/session.ts'
import { jobOf, lagOf, noteOf } from './job-entries.ts'

/** The time for the reply to a long poll, beyond its wait. */
const replyMs = 4_000
const retryMs = 100
/** How often a leader of version 0.2, which has no long poll, is asked whether it was upgraded. */
const oldLeaderMs = 60_000

/** A leader of release 0.6 would drop a new target, and a webhook's format at its first subscription. */
async function requireWebhookVersion(meta: MetaCaller, feature: string, signal: AbortSignal): Promise<void> {
  if (await new ClusterVersion(meta).reaches(minioWebhooksVersion, { signal })) return
  const advice = 'upgrade all nodes, then run "holdfast upgrade"'
  throw new StoreError('INCOMPATIBLE_VERSION', `${feature} needs cluster version ${minioWebhooksVersion}: ${advice}`)
}

export function createJobs(env: Env, meta: MetaCaller): JobsAdmin {
  const { clock } = env
  return {
    create: (job, options = {}) =>
      within(clock, options, 'create the job', async (signal) => {
        const checked = checkedDefinition(job)
        const request = { ...checked, flows: [...checked.flows], secret: optionalText(job.secret, 'the secret') ?? '' }
        if (checked.kind === 'webhook' && formatOf(checked.spec) === 'minio')
          await requireWebhookVersion(meta, 'the webhook format minio', signal)
        return jobOf(await meta.call('createJob', request, { signal }))
      }),
    get: (name, options = {}) =>
      within(clock, options, 'get the job', async (signal) =>
        jobOf(await meta.call('getJob', checkedJobName(name), { signal })),
      ),
    list: (options = {}) =>
      within(clock, options, 'list the jobs', async (signal) => {
        const waitMs = checkedCount(options.waitMs ?? 0, 'waitMs', jobWaitMsMax)
        return listAfter(env, meta, checkedCount(options.after ?? 0, 'after'), waitMs, signal)
      }),
    change: (name, change, options = {}) =>
      within(clock, options, 'change the job', async (signal) => {
        const request = changeOf(name, change)
        if (request.target !== null) await requireWebhookVersion(meta, 'a new target', signal)
        return jobOf(await meta.call('changeJob', request, { signal }))
      }),
    remove: (name, options = {}) =>
      within(clock, options, 'remove the job', async (signal) => {
        // An earlier attempt may have succeeded.
        const afterUnknown = ({ code }: StoreError) => (code === 'NOT_FOUND' ? new v1.Empty() : undefined)
        await meta.call('removeJob', checkedJobName(name), { signal, afterUnknown })
      }),
    secret: (name, options = {}) =>
      within(clock, options, "get the job's secret", async (signal) => {
        const { secret } = await meta.call('getJobSecret', checkedJobName(name), { signal })
        return secret === '' ? undefined : secret
      }),
    lag: (options = {}) =>
      within(clock, options, 'read the lag', async (signal) =>
        (await meta.call('jobLags', {}, { signal })).lags.map(lagOf),
      ),
    notes: async function* (name, noteKind, options = {}) {
      const [job, kind] = [checkedJobName(name), checkedNoteKind(noteKind)]
      let after: holdfast.v1.JobNote.$Properties | undefined
      for (let more = true; more;) {
        const page: holdfast.v1.ListJobNotesReply = await within(clock, options, 'list the notes', (signal) =>
          meta.call('listJobNotes', { job, kind, ...(after && { after }) }, { signal }),
        )
        yield* page.notes.map(noteOf)
        after = page.notes.at(-1)
        more = page.more
      }
    },
    acquire: (name, holder, options = {}) =>
      within(clock, options, 'acquire the job', async (signal) => {
        const request = { job: checkedJobName(name), holder: checkedHolder(holder) }
        const { job, generation, secret } = await meta.call('acquireJob', request, { signal })
        return job ? { job: jobOf(job), generation, ...(secret === '' ? {} : { secret }) } : undefined
      }),
    save: (lease, save, options = {}) =>
      within(clock, options, 'save the job', async (signal) => {
        const { state, flows, addNotes, removeNotes } = checkedSave(save)
        const request = {
          jobLease: idOf(lease),
          state: state ?? null,
          ...(flows && { flows: { flows: [...flows] } }),
          addNotes: [...addNotes],
          removeNotes: [...removeNotes],
        }
        return jobOf(await meta.call('saveJob', request, { signal }))
      }),
    release: (lease, options = {}) =>
      within(clock, options, 'release the job', async (signal) => {
        await meta.call('releaseJob', idOf(lease), { signal })
      }),
  }
}

function idOf(lease: JobLease | undefined): holdfast.v1.JobLeaseId.$Properties {
  return {
    number: checkedCount(lease?.job?.number, "the number of the lease's job"),
    generation: checkedCount(lease?.generation, 'the generation of the lease'),
  }
}

function changeOf(name: JobName, change: JobChange | undefined): holdfast.v1.ChangeJobRequest.$Properties {
  const { ifRevision, spec, paused, secret, clearNotes, target } = change ?? {}
  if (paused !== undefined && typeof paused !== 'boolean') {
    throw new StoreError('INVALID_ARGUMENT', 'paused is not a boolean: give true or false')
  }
  return {
    job: checkedJobName(name),
    ifRevision: ifRevision === undefined ? null : checkedCount(ifRevision, 'ifRevision'),
    spec: optionalText(spec, 'the spec') ?? null,
    paused: paused ?? null,
    secret: optionalText(secret, 'the secret') ?? null,
    clearNotes: clearNotes === undefined ? null : checkedNoteKind(clearNotes),
    target: target === undefined ? null : checkedTarget(target),
  }
}

/** The revision is that of the first page, so a change between two pages ends the next wait at once. */
async function listAll(meta: MetaCaller, signal: AbortSignal): Promise<JobList> {
  const jobs: Job[] = []
  let revision: number | undefined
  for (;;) {
    const page = await meta.call('listJobs', { after: jobs.at(-1)?.number ?? 0 }, { signal })
    revision ??= page.revision
    jobs.push(...page.jobs.map(jobOf))
    if (!page.more) return { jobs, revision }
  }
}

/** An ordinary call finds the leader before each long poll, which therefore needs no retries of its own. */
async function listAfter(
  { clock }: Env,
  meta: MetaCaller,
  after: number,
  waitMs: number,
  signal: AbortSignal,
): Promise<JobList> {
  const dueMs = clock.monotonicMs() + waitMs
  for (;;) {
    const list = await listAll(meta, signal).catch((error: unknown) => {
      if (asStoreError(error, 'list the jobs').code === 'INCOMPATIBLE_VERSION') return undefined
      throw error
    })
    const leftMs = Math.ceil(dueMs - clock.monotonicMs())
    if (leftMs <= 0 || (list?.revision ?? 0) !== after) return list ?? { jobs: [], revision: 0 }
    if (list === undefined) {
      await sleep(clock, Math.min(leftMs, oldLeaderMs), signal)
      continue
    }
    try {
      const options = { signal, attemptMs: leftMs + replyMs, isLongPoll: true, final: () => true }
      await meta.call('waitJobs', { revision: after, waitMs: Math.min(leftMs, waitMs) }, options)
    } catch (error) {
      const failure = asStoreError(error, 'wait for a change of the jobs')
      if (signal.aborted || !isRetryable(failure.code)) throw failure
      await sleep(clock, failure.details.retryAfterMs || retryMs, signal)
    }
  }
}
