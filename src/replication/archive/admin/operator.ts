/** Finds and changes the job of an archive. */

import { archiveNameDefault, type ArchiveSpec, archiveSpecOf } from '../../../model/archive/spec.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import type { Store } from '../../../sdk/api/types.ts'
import type { S3Env } from '../../s3/connection.ts'
import type { ArchiveRunOptions } from './types.ts'

export interface Operator extends ArchiveRunOptions {
  readonly store: Store
  readonly env: S3Env
  readonly signal: AbortSignal
}

export async function findArchive({ store, name, signal }: Pick<Operator, 'store' | 'name' | 'signal'>): Promise<Job> {
  const jobs = (await store.admin.jobs.list({ signal })).jobs.filter(({ kind }) => kind === 'archive')
  const only = name === undefined && jobs.length === 1 ? jobs[0] : undefined
  const job = only ?? jobs.find((one) => one.name === (name ?? archiveNameDefault))
  if (job !== undefined) return job
  if (jobs.length === 0)
    throw new StoreError('NOT_FOUND', 'the cluster has no archive: run "holdfast archive add --to DIR"')
  const names = jobs.map((one) => quote(one.name)).join(', ')
  throw new StoreError(
    'NOT_FOUND',
    `there is no archive ${quote(name ?? archiveNameDefault)}: give --name with one of ${names}`,
  )
}

/** Starts again if another operator has changed the job meanwhile. Resolves to the stored spec. */
export async function changeSpec(
  { store, signal }: Operator,
  first: Job,
  change: (spec: ArchiveSpec) => ArchiveSpec,
  secret?: string,
): Promise<ArchiveSpec> {
  for (let job = first; ;) {
    const spec = change(archiveSpecOf(job))
    try {
      await store.admin.jobs.change(job, { ifRevision: job.revision, spec: JSON.stringify(spec), secret }, { signal })
      return spec
    } catch (error) {
      if (asStoreError(error, 'change the archive').code !== 'CONDITION_FAILED') throw error
      const latest = await store.admin.jobs.get(job, { signal })
      if (latest.number !== job.number || latest.revision === job.revision) throw error
      job = latest
    }
  }
}

export function requireWritable(job: Job): void {
  if (!archiveSpecOf(job).readOnly) return
  const advice = 'give this cluster its own with "holdfast archive add --to DIR"'
  throw new StoreError('CONDITION_FAILED', `archive ${quote(job.name)} is read-only: ${advice}`)
}
