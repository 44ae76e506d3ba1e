/** Implements `archivesOf(store)`, which the commands of `holdfast archive` use too. */

import { archiveCommand, parsedObject } from '../../../model/archive/spec.ts'
import { archiveNotes, archiveStateOf } from '../../../model/archive/state.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import type { Store } from '../../../sdk/api/types.ts'
import { within } from '../../../sdk/call/scope.ts'
import type { S3Env } from '../../s3/connection.ts'
import { knownPoints } from './known-points.ts'
import { findArchive, type Operator, requireWritable } from './operator.ts'
import { awaitTask, requestTask } from './request.ts'
import type { AffectedObject, ArchivePoints, ArchiveRunOptions, Archives, ArchiveStatus } from './types.ts'

async function statusOf({ store, signal }: Operator, { name }: Job): Promise<ArchiveStatus> {
  const found = (await store.admin.status({ signal })).archives?.find((archive) => archive.name === name)
  if (found === undefined) throw new StoreError('NOT_FOUND', `archive ${quote(name)} was removed`)
  return found
}

async function pointsOf(operator: Operator, job: Job): Promise<ArchivePoints> {
  const { store, signal, onWarning } = operator
  let state = archiveStateOf(job)
  if (state.unreadablePoints === undefined) state = await awaitTask(operator, job, 'list', 0)
  else if (job.holder === undefined || state.runs?.list?.failure || state.runs?.point?.failure) {
    onWarning?.('the archiver does not reach the store now, so this list may be outdated')
  }
  return { points: await knownPoints(store, job, state, { signal }), unreadable: state.unreadablePoints ?? 0 }
}

async function incompleteOf({ store, signal }: Operator, job: Job): Promise<AffectedObject[]> {
  const objects: AffectedObject[] = []
  for await (const { key, data } of store.admin.jobs.notes(job, archiveNotes.affectedObjects, { signal }))
    objects.push({ ...(JSON.parse(data) as AffectedObject), key })
  return objects
}

export async function checkRemoval({ store, signal }: Operator, job: Job): Promise<void> {
  const { jobs } = await store.admin.jobs.list({ signal })
  const sourceOf = ({ spec }: Job): unknown => (parsedObject(spec) as { archive?: string } | undefined)?.archive
  const reader = jobs.find((one) => one.kind === 'archive-get' && !one.paused && sourceOf(one) === job.name)
  if (reader !== undefined) {
    const why = `"archive get" still reads archive ${quote(job.name)} for ${quote(reader.name)}`
    throw new StoreError(
      'CONDITION_FAILED',
      `${why}: wait, or end it with "holdfast archive get --cancel ${reader.name}"`,
    )
  }
  const isSource = 'restoredPoint' in (parsedObject(job.spec) ?? {})
  if (isSource && (await store.chunks.refill.list({ from: 0, scans: false, signal })).awaitedBytes > 0) {
    const why = `archive ${quote(job.name)} has the only copy of the data that awaits refill`
    throw new StoreError(
      'CONDITION_FAILED',
      `${why}: remove it when "holdfast status" shows that the restore has ended`,
    )
  }
}

export async function removeArchive(operator: Operator, job: Job): ReturnType<Archives['remove']> {
  await checkRemoval(operator, job)
  await operator.store.admin.jobs.remove(job, { signal: operator.signal })
  return { name: job.name, target: job.target }
}

/** The S3 client is loaded on demand, because most programs never manage an archive. */
export function createArchives(store: Store, loadEnv: () => Promise<S3Env>): Archives {
  const operate = async <T>(
    options: ArchiveRunOptions | undefined,
    work: (operator: Operator) => Promise<T>,
  ): Promise<T> => {
    const env = await loadEnv()
    return within(env.clock, options ?? {}, 'archive', (signal) => work({ ...options, store, env, signal }))
  }
  const onJob =
    <T>(work: (operator: Operator, job: Job) => Promise<T>) =>
    (options?: ArchiveRunOptions): Promise<T> =>
      operate(options, async (operator) => work(operator, await findArchive(operator)))
  const setPaused = (paused: boolean): Archives['pause'] =>
    onJob(async (operator, job) =>
      statusOf(operator, await store.admin.jobs.change(job, { paused }, { signal: operator.signal })),
    )
  return {
    add: (archive, options) =>
      operate(options, async (operator) => {
        const { addArchive } = await import('./configure.ts')
        return statusOf(operator, await addArchive(operator, archive))
      }),
    set: (change, options) =>
      onJob(async (operator, job) => {
        const { changeArchive } = await import('./configure.ts')
        await changeArchive(operator, job, change ?? {})
        return statusOf(operator, job)
      })(options),
    run: onJob(async (operator, job) => {
      requireWritable(job)
      return (await requestTask(operator, job, 'point'))?.newest ?? null
    }),
    rehearse: onJob(async (operator, job) => {
      if (archiveStateOf(job).newest !== undefined)
        return (await requestTask(operator, job, 'rehearsal'))?.rehearsal ?? null
      throw new StoreError(
        'CONDITION_FAILED',
        `archive ${quote(job.name)} has no point yet: run ${archiveCommand('run --wait', job.name)}`,
      )
    }),
    prune: (options) =>
      onJob(async (operator, job) => {
        requireWritable(job)
        const discards = options?.unfinished === true
        if (!discards && archiveStateOf(job).newest === undefined) {
          const advice = 'add --unfinished to give up what the first one has sent'
          throw new StoreError('CONDITION_FAILED', `archive ${quote(job.name)} has no point yet: ${advice}`)
        }
        return (await requestTask(operator, job, 'prune', discards)) ? statusOf(operator, job) : null
      })(options),
    status: async (options) =>
      options?.name === undefined
        ? [...((await store.admin.status(options)).archives ?? [])]
        : [await onJob(statusOf)(options)],
    points: onJob(pointsOf),
    incomplete: onJob(incompleteOf),
    pause: setPaused(true),
    resume: setPaused(false),
    remove: onJob(removeArchive),
  }
}
