/** Reports that space or metadata has cut the reach of undo below a day, and what would restore it. */

import { forgottenSince } from '../../../core/meta/undo/forgotten.ts'
import { dayMs, forgottenOf } from '../../../core/meta/undo/queue.ts'
import { clusterUndoOf, type Horizon, latestHorizon, takesDefault } from '../../../core/meta/undo/read.ts'
import { showBytes } from '../../../model/disks/space.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import { showAge } from '../../../model/tasks/tasks.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import type { UndoQueues } from './queues.ts'
import { type BucketReach, reportTimeMs } from './reach.ts'

/** For each kept version, with the margin of docs/operating/sizing.md. */
const metaBytesPerVersion = 1024
const bucketsPerTurn = 64

function isCut({ horizonMs, limitedBy }: Horizon, wantedMs: number, nowMs: number): boolean {
  return (limitedBy === 'space' || limitedBy === 'metadata') && nowMs - horizonMs < wantedMs
}

function cureOf({ limitedBy }: Horizon, lacks: Record<'versions' | 'bytes', number>, isMetaShort: boolean): string {
  const about = (bytes: number): string => (bytes > 0 ? `about ${showBytes(bytes)} of ` : '')
  if (limitedBy === 'space') return `add ${about(lacks.bytes)}usable space with "holdfast disk add MACHINE:PATH"`
  return isMetaShort
    ? `add ${about(lacks.versions * metaBytesPerVersion)}space to the data directory of each meta member`
    : 'more space does not help, so stop the client that keeps replacing objects; "holdfast bucket undo" shows its bucket'
}

/** It is a notice, because a verdict that no action clears at once would block upgrades and hide real faults. */
export async function undoShortfall(
  context: LeaderContext,
  { queues, isMetaShort }: { readonly queues: UndoQueues; isMetaShort(): boolean },
  buckets: readonly BucketReach[],
): Promise<HealthFinding[]> {
  const { points } = context
  const nowMs = reportTimeMs(context)
  const on = buckets.filter(({ name, periodMs }) => periodMs > 0 && takesDefault(name))
  const cut = on.filter((bucket) => isCut(bucket, Math.min(dayMs, bucket.periodMs), nowMs))
  // A removed bucket that has lost its last version leaves only the cluster's horizon.
  const horizonOf = (horizons: readonly Horizon[]): Horizon => latestHorizon(points.time(), nowMs, horizons)
  const cluster = horizonOf([clusterUndoOf(points.records)])
  const listed = new Set(buckets.map(({ number }) => number))
  const known = [...(await queues.read())].flatMap(([number, queue]) => (listed.has(number) ? queue : []))
  const hasGone =
    cluster.horizonMs > horizonOf(known).horizonMs &&
    isCut(cluster, Math.min(dayMs, points.defaults().undo?.periodMs ?? 0), nowMs)
  if (cut.length === 0 && !hasGone) return []
  const lacks = { versions: 0, bytes: 0 }
  for (const [at, { number, periodMs }] of cut.entries()) {
    if (at % bucketsPerTurn === bucketsPerTurn - 1) await context.turn()
    const { versions, bytes } = forgottenSince(forgottenOf(points.records, number), nowMs - Math.min(dayMs, periodMs))
    lacks.versions += versions
    lacks.bytes += bytes
  }
  const shortest = horizonOf(hasGone ? [...cut, cluster] : cut)
  const count = cut.length + Number(hasGone)
  const reach = `undo reaches back only ${showAge(Math.max(0, nowMs - shortest.horizonMs))}`
  const why = shortest.limitedBy === 'space' ? 'the disks are too full' : 'the metadata has no room for more versions'
  const cause = `${reach} in ${count === 1 ? 'a bucket' : `the worst of ${count} buckets`}, because ${why}`
  return [{ code: 'UNDO_SHORT', severity: 'notice', ...withAdvice(cause, cureOf(shortest, lacks, isMetaShort())) }]
}
