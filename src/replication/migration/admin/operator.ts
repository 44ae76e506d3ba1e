/** What the commands for migrations work with. */

import type { Credentials } from '../../../model/access/security.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import type { MigrationSource, MigrationSpec } from '../../../model/replication/migration.ts'
import type { Store } from '../../../sdk/api/types.ts'
import type { S3Env } from '../../s3/connection.ts'
import { withReader } from '../connect.ts'
import { credentialsOf, migrationName, restoreOf, specOf } from '../job.ts'
import { Source, type SourceParts } from '../source.ts'

export interface Operator {
  readonly store: Store
  readonly env: S3Env
  readonly signal: AbortSignal
}

/** A bucket of another store, its key, and the bucket here that it moves to. */
export interface Route {
  readonly source: MigrationSource
  readonly credentials: Credentials
  readonly bucket: string
}

export function withSource<T>(
  { env, signal }: Operator,
  { source, credentials }: Route,
  work: (open: (options?: Partial<SourceParts>) => Source) => Promise<T>,
): Promise<T> {
  return withReader(env, source, credentials, (reader) =>
    work(
      (options) =>
        new Source({
          reader,
          bucket: source.bucket,
          restore: source.restore,
          isDeclaredCopy: source.isDeclaredCopy,
          signal,
          ...options,
        }),
    ),
  )
}

export function orUndefined(error: unknown): undefined {
  if (isStoreError(error) && error.code === 'NOT_FOUND') return undefined
  throw error
}

export function findMigration({ store, signal }: Operator, bucket: string): Promise<Job | undefined> {
  return store.admin.jobs.get(migrationName(bucket), { signal }).catch(orUndefined)
}

export async function mustMigration(operator: Operator, bucket: string): Promise<Job> {
  const job = await findMigration(operator, bucket)
  if (job !== undefined) return job
  throw new StoreError('NOT_FOUND', `bucket ${bucket} has no migration: see "holdfast migrate status"`)
}

/** False once `finish` or `cancel` has made the bucket writable. */
export async function isPaired({ store, signal }: Operator, job: Job): Promise<boolean> {
  return (await store.replica.pairing(job.bucket, { signal }))?.id === specOf(job).pairId
}

/** With the key that the job stores. */
export async function routeOf({ store, signal }: Operator, job: Job): Promise<Route> {
  const credentials = credentialsOf(job, await store.admin.jobs.secret(job, { signal }))
  return { source: { ...specOf(job).source, restore: restoreOf(job) }, credentials, bucket: job.bucket }
}

/** The replicator restarts its run, and continues at its cursor. */
export function changeSpec(
  { store, signal }: Operator,
  job: Job,
  change: Partial<MigrationSpec>,
  more: { readonly paused: boolean; readonly secret?: string },
): Promise<Job> {
  const spec = JSON.stringify({ ...specOf(job), ...change })
  return store.admin.jobs.change(job, { ifRevision: job.revision, spec, ...more }, { signal })
}
