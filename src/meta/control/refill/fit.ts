/** Estimates whether the data of a restore fits on the disks that the cluster has now. */

import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import { refillTotalsKey, refillTotalsRecord } from '../../../core/meta/refill/schema.ts'
import { showBytes } from '../../../model/disks/space.ts'
import { type FindingText, withAdvice } from '../../../model/health-codes.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { usableSpace } from '../space/usable-space.ts'
import type { GarbageUsage } from '../space/usage.ts'
import { refillPolicy } from './stripe-lists.ts'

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
  const sums = { all: 0, coded: 0, direct: 0 }
  for (const { name, record } of await context.queries.buckets('', bucketsMax)) {
    sums.all += record.bytes
    if (usable.erasure?.buckets?.includes(name) !== true) continue
    const bytes = record.bytes - skippedBytes(record.number)
    sums.coded += bytes
    if (refillPolicy(context, record.number) !== undefined) sums.direct += bytes
  }
  // Copies share their chunks, so the buckets give only the share of each kind.
  const fittingWith = (codedBytes: number): number => {
    const share = codedBytes / Math.max(1, sums.all)
    return 1 / (share / Math.max(1, usable.erasure?.bytes ?? 0) + (1 - share) / replicatedBytes)
  }
  const fittingBytes = fittingWith(sums.coded)
  if (totalBytes > fittingBytes) {
    const cause = `the disks hold only about ${showBytes(fittingBytes)} of its ${showBytes(totalBytes)}`
    return withAdvice(cause, 'add disks or machines')
  }
  // The refill's own stripes need no deletes. If the disks fill all the same, it has had to store replicas.
  const mayFit = totalBytes <= fittingWith(sums.direct) && topology.placement.openZones > 0
  if (!context.deletesHeld || mayFit) return undefined
  const next = 'check the lifecycle rules, and run "holdfast deletes resume"'
  return withAdvice('it fits only with erasure coding, which waits while deletes are held', next)
}
