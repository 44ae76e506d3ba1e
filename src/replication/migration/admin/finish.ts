/** Ends a migration. Each step can be repeated, so a `finish` or `cancel` that was interrupted is simply run again. */

import { minioVersion } from '../../../core/auth/policy.ts'
import { isWhole, type Shortfall, shortfallOf } from '../../../core/migration/shortfall.ts'
import { provesEqual } from '../../../core/migration/passes.ts'
import { quotaSetting, type Translated, unknownOrigins } from '../../../core/migration/settings.ts'
import { StoreError } from '../../../model/errors.ts'
import { declareAdvice } from '../../../model/objects/kms.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import {
  type Amount,
  countsMore,
  differencesOf,
  type EndedPass,
  type Evidence,
  type Loss,
} from '../../../model/replication/migration.ts'
import { isMigrationPeer } from '../../../model/replication/pairing.ts'
import { specOf } from '../job.ts'
import { applyEach, lossOfRefused, type Refused, sourceSettings } from '../settings.ts'
import {
  changeSpec,
  findMigration,
  isPaired,
  mustMigration,
  type Operator,
  orUndefined,
  routeOf,
  withSource,
} from './operator.ts'
import { type MigrationStatus, type ParkedEntry, parkedOf, statusOf, waitForAnswer } from './status.ts'

export interface FinishReport {
  readonly bucket: string
  readonly source: string
  /** False if the operator gave up versions, or ignored a higher count of the source. */
  readonly equal: boolean
  /** True only if `shortfall` counts nothing. */
  readonly complete: boolean
  readonly shortfall: Shortfall
  readonly evidence: Evidence | null
  /** The last pass, which compared every version and found no difference. */
  readonly proof: EndedPass
  readonly copied: Amount
  /** The settings that the bucket took from its source. */
  readonly settings: readonly string[]
  readonly losses: readonly Loss[]
  readonly skipped: readonly ParkedEntry[]
}

export interface FinishOptions {
  readonly skipParked: boolean
  readonly ignoreCount?: boolean | undefined
  readonly onStatus: (status: MigrationStatus) => void
}

function whyNotEqual(
  { bucket }: Job,
  { tally, evidence }: EndedPass,
  { skipParked, ignoreCount }: FinishOptions,
): string {
  if (tally.parked > 0 && !skipParked) {
    return `${tally.parked} of its versions are parked: see "holdfast migrate status ${bucket}", and fix them or add --skip-parked`
  }
  if (countsMore(evidence) && ignoreCount !== true) return `the copy may be incomplete. ${evidence?.warnings.join(' ')}`
  return `the source still changes (the last pass found ${differencesOf(tally)} differences): stop its writers and its lifecycle rules`
}

/** Pauses the job with the proof in its spec. */
async function prove(operator: Operator, before: Job, options: FinishOptions): Promise<Job> {
  const { skipParked, ignoreCount, onStatus } = options
  const request = { number: specOf(before).request.number + 1, kind: 'finish', skipParked, ignoreCount } as const
  const asked = await changeSpec(operator, before, { request, proof: undefined }, { paused: false })
  const { job, answer } = await waitForAnswer(operator, asked, onStatus)
  if (job.revision !== asked.revision) {
    throw new StoreError('CONDITION_FAILED', `another command has changed the migration of ${job.bucket}: try again`)
  }
  if (!provesEqual(answer, request)) {
    const why = whyNotEqual(job, answer, options)
    throw new StoreError('CONDITION_FAILED', `the migration of ${job.bucket} is not finished, because ${why}`)
  }
  return changeSpec(operator, job, { proof: answer }, { paused: true })
}

/** Sets what protects new versions before clients can write. A replica can neither suspend nor expire like its source. */
async function protect(operator: Operator, job: Job): Promise<Translated & { refused: Refused[] }> {
  const { store, signal } = operator
  const { bucket } = job
  const route = await routeOf(operator, job)
  const wanted = await withSource(operator, route, (open) =>
    sourceSettings(open(), { from: route.source.bucket, to: bucket }, 'all'),
  )
  const { config, plainPolicy, limitsOrigins } = wanted
  const hasOrigins = (await store.buckets.get(bucket, { signal })).config.cors !== undefined
  const isQuota = ({ what }: Loss): boolean => what === quotaSetting
  const quotas = wanted.losses.some(isQuota) ? await store.admin.quotas.list({ signal }) : []
  const hasQuota = quotas.some((one) => one.bucket === bucket && one.bytesMax > 0)
  // The operator may have followed the advice of `start`.
  const losses = wanted.losses.filter(
    (loss) => !(loss === unknownOrigins && hasOrigins) && !(isQuota(loss) && hasQuota),
  )
  const { versioning: _versioning, lifecycle: _lifecycle, ...protecting } = config
  const refused = await applyEach({ store, bucket }, protecting, signal, limitsOrigins)
  const others = refused.filter(({ name }) => name !== 'policy')
  if (plainPolicy === undefined || others.length === refused.length) return { config, losses, refused }
  const loss = {
    what: "MinIO's rule that the bucket policy applies only to anonymous requests",
    why: `run "holdfast upgrade", then change the policy's Version to "${minioVersion}"`,
  }
  others.push(...(await applyEach({ store, bucket }, { policy: plainPolicy }, signal)))
  return { config, losses: [...losses, loss], refused: others }
}

/** The cluster does not record which bucket had a name. A caller that may not read the defaults gets no notice. */
async function lostKmsNames({ store, signal }: Operator): Promise<Loss[]> {
  const defaults = await store.admin.defaults.get({ signal }).catch(() => undefined)
  return (defaults?.undeclaredKmsKeys ?? []).map((name) => ({
    what: `the KMS key ${name} of versions, if this source had it`,
    why: `they are stored as SSE-S3. For new writes, ${declareAdvice(name)}`,
    isNotice: true,
  }))
}

/** Ending the pairing fences the replicator, and lets clients write. */
async function release({ store, signal }: Operator, job: Job): Promise<void> {
  const { pairId, hadFeed } = specOf(job)
  await store.replica.unpair(job.bucket, { id: pairId, signal })
  const { config } = await store.buckets.get(job.bucket, { signal })
  const isNeeded =
    hadFeed || config.notifications !== undefined || (await store.replica.pairing(job.bucket, { signal }))
  if (!isNeeded) await store.buckets.configure(job.bucket, { feed: null }, { signal })
}

export async function finishMigration(
  operator: Operator,
  bucket: string,
  options: FinishOptions,
): Promise<FinishReport> {
  const { store, signal } = operator
  let job = await mustMigration(operator, bucket)
  // While the bucket is read-only, an earlier proof may be out of date.
  const isReadOnly = await isPaired(operator, job)
  if (specOf(job).proof === undefined || isReadOnly) job = await prove(operator, job, options)
  const { config, losses, refused } = await protect(operator, job).catch(async (error: unknown) => {
    // The writers may return to the source, so the bucket must follow it again. Otherwise `status` names the next step.
    if (isReadOnly) await changeSpec(operator, job, { proof: undefined }, { paused: false }).catch(() => undefined)
    throw error
  })
  const { versioning, lifecycle } = config
  await release(operator, job)
  refused.push(
    ...(await applyEach(
      { store, bucket },
      { ...(versioning && { versioning }), ...(lifecycle && { lifecycle }) },
      signal,
    )),
  )
  const proof = specOf(job).proof as EndedPass
  const skipped = await parkedOf(operator, job)
  const lostNames = await lostKmsNames(operator)
  await store.admin.jobs.remove(job, { signal })
  const allLosses = [...losses, ...refused.map(lossOfRefused), ...lostNames]
  const shortfall = shortfallOf(
    proof,
    allLosses,
    options.ignoreCount === true || specOf(job).request.ignoreCount === true,
  )
  return {
    bucket,
    source: job.target,
    equal: proof.tally.parked === 0 && !countsMore(proof.evidence),
    complete: isWhole(shortfall),
    shortfall,
    evidence: proof.evidence ?? null,
    proof,
    copied: statusOf(job).copied,
    settings: Object.keys(config).filter((name) => !refused.some((one) => one.name === name)),
    losses: allLosses,
    skipped,
  }
}

/** The bucket keeps what has arrived, and becomes an ordinary one. It needs nothing from the source. */
export async function cancelMigration(operator: Operator, bucket: string): Promise<void> {
  const { store, signal } = operator
  const pairing = await store.replica.pairing(bucket, { signal }).catch(orUndefined)
  // A start that was killed may have left a pairing without a job.
  if (pairing !== undefined && isMigrationPeer(pairing.peer) && (await findMigration(operator, bucket)) === undefined) {
    return store.replica.unpair(bucket, { id: pairing.id, signal })
  }
  const job = await mustMigration(operator, bucket)
  await release(operator, job).catch(orUndefined)
  await store.admin.jobs.remove(job, { signal })
}
