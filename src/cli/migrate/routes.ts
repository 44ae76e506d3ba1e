/** Reads which buckets a `migrate` command is for, and how it reaches their source. */

import { readAwsKey } from '../../config/credentials/aws-key.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketName, quote } from '../../model/names.ts'
import type { Job } from '../../model/replication/jobs.ts'
import { migrationLimits } from '../../model/replication/migration.ts'
import { parseS3Url } from '../../model/replication/s3-address.ts'
import type { Operator, Route } from '../../replication/migration/admin/operator.ts'
import { sourceBuckets } from '../../replication/migration/admin/start.ts'
import { environmentOf, type Run } from '../context.ts'
import { pemText } from '../replication/remote.ts'

export interface SourceFlags {
  readonly from?: string
  readonly all?: boolean
  readonly restore?: boolean
  readonly awsProfile?: string
  readonly remoteCa?: string
  readonly concurrency?: string
}

function usage(message: string): never {
  throw new StoreError('USAGE', message)
}

export async function operatorOf({ store, surroundings, limits }: Run): Promise<Operator> {
  const env = (await surroundings.s3Env?.()) ?? usage('this program cannot reach another S3 store')
  return { store, env, signal: limits.signal }
}

export function concurrencyOf({ concurrency }: SourceFlags): number | undefined {
  const { concurrencyMax: max } = migrationLimits
  if (concurrency === undefined) return undefined
  if (/^[1-9]\d*$/.test(concurrency) && Number(concurrency) <= max) return Number(concurrency)
  return usage(`--concurrency ${quote(concurrency)} is out of range: use 1 to ${max}`)
}

/** Without a bucket, the copy gets the name of its source. */
export async function chooseRoutes(
  run: Run,
  operator: Operator,
  bucket: string | undefined,
  flags: SourceFlags,
): Promise<Route[]> {
  const url = parseS3Url(flags.from ?? '')
  if (flags.all === true && (bucket ?? url.bucket) !== '')
    usage('--all takes every bucket: name none, also not in --from')
  if (flags.all !== true && url.bucket === '') usage('--from names no bucket: write URL/BUCKET, or add --all')
  if (bucket !== undefined) checkBucketName(bucket)
  const { credentials, region } = readAwsKey(flags.awsProfile, environmentOf(run.surroundings))
  const ca = flags.remoteCa === undefined ? undefined : pemText(flags.remoteCa)
  const restore = flags.restore === undefined ? undefined : flags.restore ? 'versions' : 'no'
  const source: Route['source'] = {
    origin: url.origin,
    bucket: url.bucket,
    prefix: url.prefix || undefined,
    region,
    ca,
    restore,
    isDeclaredCopy: flags.restore,
  }
  if (flags.all !== true) return [{ source, credentials, bucket: bucket ?? url.bucket }]
  const names = await sourceBuckets(operator, { source, credentials })
  if (names.length === 0)
    throw new StoreError('NOT_FOUND', `${url.origin} shows no bucket to this key: check its rights`)
  return names.map((name) => ({ source: { ...source, bucket: name }, credentials, bucket: name }))
}

export async function allMigrations({ store, signal }: Operator): Promise<Job[]> {
  return (await store.admin.jobs.list({ signal })).jobs.filter(({ kind }) => kind === 'migration')
}

export async function chooseBuckets(
  operator: Operator,
  bucket: string | undefined,
  { all }: SourceFlags,
): Promise<string[]> {
  if ((bucket === undefined) !== (all === true)) usage('name a bucket, or add --all')
  if (bucket !== undefined) {
    checkBucketName(bucket)
    return [bucket]
  }
  const jobs = await allMigrations(operator)
  // Success would read as "all are equal".
  if (jobs.length === 0) {
    throw new StoreError(
      'NOT_FOUND',
      'there is no migration: compare finished ones with "holdfast migrate verify --all --from URL"',
    )
  }
  return jobs.map((job) => job.bucket)
}
