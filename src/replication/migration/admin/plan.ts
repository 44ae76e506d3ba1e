/** Tells what a migration would move, whether it fits, and what it cannot keep. It changes nothing. */

import {
  LossCounter,
  lossesOfAll,
  lossesOfEntry,
  lossesOfHead,
  type VersionLoss,
} from '../../../core/migration/losses.ts'
import { lostKmsKey } from '../../../core/migration/settings.ts'
import { asStoreError } from '../../../model/errors.ts'
import { isDeclared, undeclaredMessage } from '../../../model/objects/kms.ts'
import type { Evidence, Loss } from '../../../model/replication/migration.ts'
import { sourceName } from '../job.ts'
import { attempt } from '../pass/attempts.ts'
import { withPool } from '../pass/pool.ts'
import { sourceSettings } from '../settings.ts'
import { findMigration, type Operator, orUndefined, type Route, withSource } from './operator.ts'
import { recognized } from './restore.ts'
import { checkDestination, checkSameSource } from './start.ts'
import { Survey } from './survey.ts'

export interface BucketPlan {
  readonly bucket: string
  readonly source: string
  /** Including delete markers. */
  readonly versions: number
  readonly markers: number
  readonly bytes: number
  /** What a running migration has brought already. */
  readonly arrived: { readonly versions: number; readonly bytes: number }
  readonly isOffSiteCopy: boolean
  /** The settings that arrive. */
  readonly settings: readonly string[]
  readonly losses: readonly Loss[]
  readonly versionLosses: readonly VersionLoss[]
  readonly evidence: Evidence | null
  /** Why the migration cannot start. */
  readonly obstacle: string | null
}

export interface Fit {
  readonly fits: boolean
  readonly replicas: number
  /** Of all replicas. */
  readonly neededBytes: number
  /** Null if the cluster cannot tell yet. */
  readonly freeBytes: number | null
  /** The quotas that would be exceeded, by bucket. `null` is the cluster's. */
  readonly exceededQuotas: readonly (string | null)[]
}

export interface PlanOptions {
  /** Reads only the listing, which does not show encryption or metadata. */
  readonly quick: boolean
  readonly concurrency: number
  readonly onBytes: (bytes: number) => void
}

async function destinationOf(operator: Operator, route: Route): Promise<Pick<BucketPlan, 'obstacle' | 'arrived'>> {
  const { store, signal } = operator
  const none = { versions: 0, bytes: 0 }
  try {
    const job = await findMigration(operator, route.bucket)
    if (job === undefined) await checkDestination(operator, route.bucket)
    else checkSameSource(job, route)
    const entry =
      job && (await store.buckets.list({ signal }).catch(orUndefined))?.find(({ name }) => name === route.bucket)
    return { obstacle: null, arrived: entry ? { versions: entry.objects, bytes: entry.bytes } : none }
  } catch (thrown) {
    const { retryable, message } = asStoreError(thrown, 'plan')
    if (retryable || signal.aborted) throw thrown
    return { obstacle: message, arrived: none }
  }
}

export async function planBucket(operator: Operator, given: Route, options: PlanOptions): Promise<BucketPlan> {
  const { env } = operator
  const route = await recognized(operator, given)
  return withSource(operator, route, async (open) => {
    await open().probe()
    const { config, losses } = await sourceSettings(open(), { from: route.source.bucket, to: route.bucket }, 'all')
    const { kmsKeys = [] } =
      (await operator.store.admin.defaults.get({ signal: operator.signal }).catch(() => undefined)) ?? {}
    const keyId = config.kms?.keyId
    const lostKey = keyId === undefined || isDeclared(keyId, kmsKeys) ? [] : [lostKmsKey(undeclaredMessage(keyId))]
    const size = { versions: 0, markers: 0, bytes: 0 }
    const [counter, survey] = [new LossCounter(), new Survey()]
    await withPool(env.clock, { size: options.concurrency, signal: operator.signal }, async ({ add, signal }) => {
      const source = open({ isOffSiteCopy: false, hasDirectoryOrder: true, signal })
      for await (const entry of survey.entries(source)) {
        size.versions++
        size.markers += Number(entry.isDeleteMarker)
        size.bytes += entry.size
        options.onBytes(entry.size)
        counter.add(entry.key, lossesOfEntry(entry))
        if (options.quick || entry.isDeleteMarker) continue
        await add(async () => {
          const head = await attempt({ env, source, signal }, entry, () => source.head(entry))
          if (head.kind === 'done') counter.add(entry.key, lossesOfHead(head.value, kmsKeys))
          if (head.kind === 'failed') counter.addUnreadable(entry.key, head.reason)
        })
      }
    })
    return {
      bucket: route.bucket,
      source: sourceName(route.source),
      ...size,
      isOffSiteCopy: open().restore !== undefined,
      settings: Object.keys(config).filter((name) => name !== 'kms' || lostKey.length === 0),
      losses: [...losses, ...lostKey, ...lossesOfAll],
      versionLosses: counter.losses,
      evidence: survey.evidence,
      ...(await destinationOf(operator, route)),
    }
  })
}

/** For all buckets together. Erasure coding frees space only after the data has arrived, so it does not count. */
export async function fitOf({ store, signal }: Operator, plans: readonly BucketPlan[]): Promise<Fit> {
  const [{ space }, { currentReplicas: replicas }, quotas] = await Promise.all([
    store.admin.status({ signal }),
    store.admin.defaults.get({ signal }),
    store.admin.quotas.list({ signal }),
  ])
  const added = (bucket: string | null, name: 'versions' | 'bytes'): number =>
    plans.reduce(
      (sum, plan) => sum + ((bucket ?? plan.bucket) === plan.bucket ? Math.max(0, plan[name] - plan.arrived[name]) : 0),
      0,
    )
  const exceededQuotas = quotas.flatMap(({ bucket, bytes, bytesMax, objects, objectsMax }) => {
    const isOver = (used: number, max: number): boolean => max > 0 && used > max
    const exceeds =
      isOver(bytes + added(bucket, 'bytes'), bytesMax) || isOver(objects + added(bucket, 'versions'), objectsMax)
    return exceeds ? [bucket] : []
  })
  const neededBytes = added(null, 'bytes') * replicas
  const freeBytes = space ? space.freeBytes + space.reclaimable.undo : null
  return {
    fits: neededBytes <= (freeBytes ?? 0) && exceededQuotas.length === 0,
    replicas,
    neededBytes,
    freeBytes,
    exceededQuotas,
  }
}
