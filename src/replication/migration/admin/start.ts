/** Starts a migration. It checks both sides before it changes anything. */

import { lostOrigins } from '../../../core/migration/settings.ts'
import { toHex } from '../../../base/bytes.ts'
import { StoreError } from '../../../model/errors.ts'
import { checkBucketName } from '../../../model/names.ts'
import { type Job, migrationVersion } from '../../../model/replication/jobs.ts'
import {
  type Loss,
  migrationLimits,
  type MigrationSpec,
  type MigrationState,
} from '../../../model/replication/migration.ts'
import { isMigrationPeer, migrationPeer } from '../../../model/replication/pairing.ts'
import { withReader } from '../connect.ts'
import { flowOf, migrationName, restoreOf, sourceName, specOf } from '../job.ts'
import { applyEach, applyFirst, lossOfRefused, sourceSettings } from '../settings.ts'
import { changeSpec, findMigration, isPaired, type Operator, orUndefined, type Route, withSource } from './operator.ts'
import { recognized } from './restore.ts'
import { createPairedJob, UnconfirmedJob } from '../../jobs/create.ts'

export interface NewMigration extends Route {
  readonly concurrency?: number | undefined
  readonly intervalMs?: number | undefined
  readonly isOfAll?: boolean | undefined
}

async function isEmpty({ store, signal }: Operator, bucket: string): Promise<boolean> {
  return (await store.listVersions(bucket, { limit: 1, signal })).entries.length === 0
}

function notEmpty(bucket: string): StoreError {
  const why = 'and a migration would delete what its source lacks: empty it, or choose another name'
  return new StoreError('CONDITION_FAILED', `bucket ${bucket} is not empty, ${why}`, {
    details: { reason: 'not-empty' },
  })
}

/** Throws unless a new migration may fill the bucket, which need not exist. */
export async function checkDestination(operator: Operator, bucket: string): Promise<void> {
  const { store, signal } = operator
  checkBucketName(bucket)
  const { version } = await store.admin.version.status({ signal })
  if (version < migrationVersion) {
    const needs = `the cluster runs version ${version}, and a migration needs ${migrationVersion}`
    throw new StoreError('INCOMPATIBLE_VERSION', `${needs}: upgrade all nodes, then run "holdfast upgrade"`)
  }
  const details = await store.buckets.get(bucket, { signal }).catch(orUndefined)
  if (details === undefined) return
  if (!(await isEmpty(operator, bucket))) throw notEmpty(bucket)
  if (details.config.objectLock?.defaultRetention !== undefined || details.config.lifecycle !== undefined) {
    const why = 'which would lock or delete copies as they arrive: remove them first'
    throw new StoreError('CONDITION_FAILED', `bucket ${bucket} has a default retention or lifecycle rules, ${why}`)
  }
}

export function checkSameSource(job: Job, { source }: Route): void {
  if (job.target === sourceName(source)) return
  const advice = `run "holdfast migrate cancel ${job.bucket}" first`
  throw new StoreError('ALREADY_EXISTS', `bucket ${job.bucket} has a migration from ${job.target}: ${advice}`)
}

/** Asks for another pass, with the key and the settings that were given this time. */
async function restart(operator: Operator, job: Job, wanted: NewMigration): Promise<Job> {
  const spec = specOf(job)
  if (spec.proof !== undefined && !(await isPaired(operator, job))) {
    const advice = `run "holdfast migrate finish ${job.bucket}" again`
    throw new StoreError('CONDITION_FAILED', `the migration of ${job.bucket} is being finished: ${advice}`)
  }
  const source = { ...wanted.source, isDeclaredCopy: wanted.source.isDeclaredCopy ?? spec.source.isDeclaredCopy }
  const { concurrency = spec.concurrency, intervalMs = spec.intervalMs } = wanted
  const request = { number: spec.request.number + 1, kind: 'pass' } as const
  const secret = JSON.stringify(wanted.credentials)
  const isOfAll = wanted.isOfAll ?? spec.isOfAll
  return changeSpec(
    operator,
    job,
    { source, concurrency, intervalMs, request, isOfAll, proof: undefined },
    { paused: false, secret },
  )
}

async function create(operator: Operator, wanted: NewMigration, hadFeed: boolean): Promise<Job> {
  const { store, env, signal } = operator
  const { bucket, source, credentials } = wanted
  const { concurrency = migrationLimits.concurrencyDefault, intervalMs = migrationLimits.intervalMsDefault } = wanted
  const target = sourceName(source)
  // A start that was killed may have left its pairing behind.
  const left = await store.replica.pairing(bucket, { signal })
  if (left !== undefined && isMigrationPeer(left.peer)) await store.replica.unpair(bucket, { id: left.id, signal })
  const id = toHex(env.entropy.bytes(16))
  const terms = { id, side: 0, role: 'replica', prefix: '', twoWay: false, peer: migrationPeer(target) } as const
  const spec: MigrationSpec = {
    pairId: id,
    source,
    concurrency,
    intervalMs,
    hadFeed,
    isOfAll: wanted.isOfAll,
    request: { number: 1, kind: 'pass' },
  }
  const state: MigrationState = { copied: { versions: 0, bytes: 0 } }
  try {
    await store.replica.pair(bucket, terms, { signal })
    // Only the pairing has stopped the bucket's writers.
    if (!(await isEmpty(operator, bucket))) throw notEmpty(bucket)
    const texts = { spec: JSON.stringify(spec), state: JSON.stringify(state), secret: JSON.stringify(credentials) }
    const job = { ...migrationName(bucket), bucket, target, flows: [flowOf(state)], ...texts }
    return await createPairedJob(store, job, signal, 'the migration may have started: run the command again')
  } catch (error) {
    if (error instanceof UnconfirmedJob) throw error
    // The caller's signal may be what has failed.
    await store.replica.unpair(bucket, { id, timeoutMs: 5000 }).catch(() => undefined)
    throw error
  }
}

/** For a bucket that has a migration from this source, it asks for another pass. `losses` are those of the settings. */
export async function startMigration(
  operator: Operator,
  given: NewMigration,
): Promise<{ job: Job; losses: readonly Loss[] }> {
  const { store, signal } = operator
  const { bucket } = given
  checkBucketName(bucket)
  const running = await findMigration(operator, bucket)
  const wanted = await recognized(operator, given, running && restoreOf(running))
  const { config, losses, limitsOrigins } = await withSource(operator, wanted, async (open) => {
    await open().probe()
    return sourceSettings(open(), { from: wanted.source.bucket, to: bucket }, 'all')
  })
  if (running !== undefined) {
    checkSameSource(running, wanted)
    return { job: await restart(operator, running, wanted), losses }
  }
  await checkDestination(operator, bucket)
  if ((await store.buckets.get(bucket, { signal }).catch(orUndefined)) === undefined) {
    await store.buckets.create(bucket, { signal })
    // The source decides this, and not the cluster's default.
    if (!config.minioCompatible && (await store.buckets.get(bucket, { signal })).config.minioCompatible)
      await store.buckets.configure(bucket, { minioCompatible: null }, { signal })
  }
  const { feed } = await applyFirst({ store, bucket }, config, signal)
  // Readers can move here before the migration is finished.
  const { minioCompatible, cors, kms } = config
  const forReaders = minioCompatible ? { minioCompatible, ...(cors && { cors }) } : {}
  const refused = await applyEach({ store, bucket }, { ...forReaders, ...(kms && { kms }) }, signal, limitsOrigins)
  const unset = refused.map(lossOfRefused)
  // Below cluster version 6, and in a bucket that was MinIO-compatible before.
  if (minioCompatible && !limitsOrigins && !(await store.buckets.get(bucket, { signal })).allowsAllOrigins)
    unset.push(lostOrigins)
  return { job: await create(operator, wanted, feed !== undefined), losses: [...losses, ...unset] }
}

export function sourceBuckets(
  { env, signal }: Operator,
  { source, credentials }: Omit<Route, 'bucket'>,
): Promise<string[]> {
  return withReader(env, source, credentials, async (reader) =>
    (await reader.buckets({ signal })).map(({ name }) => name),
  )
}
