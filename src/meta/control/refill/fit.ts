/** Estimates whether the data of a restore fits on the disks that the cluster has now. */

import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { refillTotalsKey, refillTotalsRecord } from '../../../core/meta/refill/schema.ts'
import { showBytes } from '../../../model/disks/space.ts'
import { type FindingText, withAdvice } from '../../../model/health-codes.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { usableSpace } from '../space/usable-space.ts'
import type { GarbageUsage } from '../space/usage.ts'

/** Why the restore cannot finish, with advice. Undefined if it can, if none runs, or if a node has yet to report. */
export async function restoreObstacle(
  context: LeaderContext,
  topology: Topology,
  usage: GarbageUsage,
  skippedBytes: (bucket: number) => number,
): Promise<FindingText | undefined> {
  const { chunks = 0, totalBytes = 0 } = context.points.records.get(refillTotalsKey, refillTotalsRecord) ?? {}
  const usable = chunks === 0 ? undefined : await usableSpace(context, topology, usage, true)
  const replicatedBytes = Math.max(1, usable?.bytes ?? 0)
  if (usable === undefined || totalBytes <= replicatedBytes) return undefined
  const sums = { all: 0, coded: 0 }
  for (const { name, record } of await context.queries.buckets('', bucketsMax)) {
    sums.all += record.bytes
    if (usable.erasure?.buckets?.includes(name) === true) sums.coded += record.bytes - skippedBytes(record.number)
  }
  // Copies share their chunks, so the buckets give only the share of each kind.
  const codedShare = sums.coded / Math.max(1, sums.all)
  const fittingBytes = 1 / (codedShare / Math.max(1, usable.erasure?.bytes ?? 0) + (1 - codedShare) / replicatedBytes)
  if (totalBytes > fittingBytes) {
    const cause = `the disks hold only about ${showBytes(fittingBytes)} of its ${showBytes(totalBytes)}`
    return withAdvice(cause, 'add disks or machines')
  }
  if (!context.deletesHeld) return undefined
  const next = 'check the lifecycle rules, and run "holdfast deletes resume"'
  return withAdvice('it fits only with erasure coding, which waits while deletes are held', next)
}
