/**
 * Compares the two buckets of a rule by their checksums, without moving data.
 * A change that is still on its way is no difference, so each finding is checked again once the rule has caught up.
 */

import { expiresVersions, prefixesOf } from '../../core/object/expiry.ts'
import { StoreError } from '../../model/errors.ts'
import type { FlowDirection, Job } from '../../model/replication/jobs.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import { compareSites } from '../copy/compare.ts'
import type { Comparison, Site } from '../copy/types.ts'
import { opposite, type Sources, specOf, stateOf } from '../rule/rule.ts'
import { awaitJob, checkActive, isAnswered, type Operator, request } from './requests.ts'

const batchMax = 500

export interface Difference {
  /** `unrestorable`: a restore from an S3 store could not list or read the version. */
  readonly kind: Exclude<Comparison['kind'], 'equal'> | 'unrestorable'
  readonly key: string
  readonly versionId: string
  readonly reason?: string
}

export interface Verified {
  /** The versions and delete markers that were compared. */
  readonly compared: number
  readonly bytes: number
  readonly differences: number
  /** The copies that are stored as SSE-S3, because their cluster lacked the name of the KMS key. Absent if there is none. */
  readonly withoutKmsKey?: number
}

function isRunning(job: Job): boolean {
  return !job.paused && job.holder !== undefined && job.flows.every(({ error }) => error === '')
}

/** Waits until the rule has passed all changes up to now, unless nothing is moving it. */
export async function catchUp(
  operator: Operator,
  job: Job,
  sourceOf: (direction: FlowDirection) => Site,
): Promise<void> {
  const { signal } = operator
  for (const { direction } of job.flows) {
    const { store, bucket } = sourceOf(direction)
    const { completeToMs: nowMs } = await store.changes(bucket, { signal })
    await awaitJob(operator, job, async (current) => {
      const flow = current.flows.find((one) => one.direction === direction)
      if (flow === undefined || !isRunning(current)) return true
      if (flow.phase === 'copying') return false
      const { changes } = await store.changes(bucket, { after: flow.cursor, limit: 1, signal })
      return (changes[0]?.timeMs ?? Infinity) > nowMs
    })
  }
}

async function isUnchanged(
  site: Site,
  name: Difference,
  seen: ReplicaVersion | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  const now = await site.store.replica.version(site.bucket, name, { signal })
  return now?.sequence === seen?.sequence && now?.updated === seen?.updated
}

/** Tells whether the absence of a version may be the work of the replica's own lifecycle rules. */
async function expiredAt({ store, bucket }: Site, signal: AbortSignal): Promise<(version: ReplicaVersion) => boolean> {
  const expiredTo = (await store.replica.pairing(bucket, { signal }))?.expiredTo
  if (expiredTo === undefined) return () => false
  const prefixes = prefixesOf(
    (await store.buckets.get(bucket, { signal })).config.lifecycle?.filter(expiresVersions) ?? [],
  )
  return ({ key, sequence }) => sequence <= expiredTo && prefixes.some((prefix) => key.startsWith(prefix))
}

/** In a two-way rule, either side may hold the copy. */
function hasLostKmsKey({ source, destination }: Comparison, twoWay: boolean): boolean {
  const lacks = (one?: ReplicaVersion, other?: ReplicaVersion): boolean =>
    one?.kms !== undefined && other?.kms === undefined
  return lacks(source, destination) || (twoWay && lacks(destination, source))
}

export async function verifyRule(
  operator: Operator,
  job: Job,
  sources: Sources,
  onDifference: (difference: Difference) => void,
): Promise<Verified> {
  const { signal } = operator
  const { prefix, deletes, twoWay } = specOf(job)
  const { direction } = stateOf(job)
  const [source, destination] = [sources[direction], sources[opposite(direction)]]
  const totals = { compared: 0, bytes: 0, differences: 0 }
  let withoutKmsKey = 0
  const suspects: (Difference & Pick<Comparison, 'source' | 'destination'>)[] = []
  const confirm = async (): Promise<void> => {
    if (suspects.length === 0) return
    await catchUp(operator, job, (one) => sources[one])
    // A parked version is missing for another reason.
    const { notes } = await operator.store.admin.jobs.get(job, { signal })
    const isExpired = notes.parked.count > 0 ? () => false : await expiredAt(destination, signal)
    for (const { source: here, destination: there, ...difference } of suspects.splice(0)) {
      if (there === undefined ? here !== undefined && isExpired(here) : there.isLocal === true) continue
      const checks = [
        isUnchanged(source, difference, here, signal),
        isUnchanged(destination, difference, there, signal),
      ]
      if ((await Promise.all(checks)).includes(false)) continue
      totals.differences++
      onDifference(difference)
    }
  }
  for await (const comparison of compareSites(source, destination, { prefix, signal })) {
    const { key, versionId, size, isDeleteMarker } = comparison.source ?? comparison.destination
    totals.compared++
    totals.bytes += size
    if (comparison.kind === 'equal' && hasLostKmsKey(comparison, twoWay)) withoutKmsKey++
    const isWanted = !deletes && (comparison.kind === 'extra' || isDeleteMarker)
    if (comparison.kind === 'equal' || isWanted) continue
    if (suspects.push({ ...comparison, kind: comparison.kind, key, versionId }) === batchMax) await confirm()
  }
  await confirm()
  return withoutKmsKey === 0 ? totals : { ...totals, withoutKmsKey }
}

/** Has the replicator make the destination equal to the source, and waits for it. */
export async function repairRule(operator: Operator, given: Job, repairDeletes: boolean): Promise<Job> {
  if (repairDeletes && specOf(given).twoWay) {
    throw new StoreError('USAGE', 'a repair of a two-way rule copies in both directions: leave out --delete')
  }
  const asked = await request(operator, await checkActive(operator, given, 'repair'), 'repair', { repairDeletes })
  return awaitJob(operator, asked, (job) => {
    const { held } = stateOf(job)
    if (held !== '') throw new StoreError('CONDITION_FAILED', `cannot repair: ${held}`)
    return isAnswered(job, 'repair')
  })
}
