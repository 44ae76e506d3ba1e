/**
 * Lists what some disks hold by the placement counts, so that the impact of their absence needs no scan.
 *
 * The result errs towards harm. A stripe is taken to be on the worst disks of its other nodes. The chunks of deleted
 * objects count until their references are dropped, unless a small sample finds them.
 */

import type { DiskChunkRecord } from '../../../core/meta/schema/records.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { DiskEntry } from '../../state/queries.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type ChunkCount, irregularStripes, pendingReplicas, type PlacementCounts } from '../summaries/read.ts'
import { replicasOn, sampleOf } from '../summaries/samples.ts'
import { modelStripe, StripeModels } from '../summaries/stripe-models.ts'

interface Judged {
  readonly counts: readonly string[]
  /** Lower is worse. Undefined if the chunk stays fully replicated. */
  readonly rank: number | undefined
}

export interface ImpactSum<T extends Judged> {
  ofChunk(record: DiskChunkRecord, disk: DiskNumber): T | undefined
  ofMember(chunk: ChunkId, stripe: Stripe, disk: DiskNumber): T | undefined
  add(impact: T, chunks: number, examples: readonly ChunkId[]): void
  /** Judges and adds real entries of the disk. */
  addEntries(disk: DiskNumber, entries: readonly DiskEntry[]): Promise<void>
}

/** The two worst counts give examples. This many small ones are read if they would refuse the action. */
const sampledMax = 8
const exampleEntries = 16
const refusalEntries = 512
const sliceCounts = 64

/** `disks` are all disks of some nodes. */
export async function sumByCounts<T extends Judged>(
  context: LeaderContext,
  topology: Topology,
  counts: PlacementCounts,
  disks: readonly DiskNumber[],
  sum: ImpactSum<T>,
): Promise<void> {
  const judged: { readonly count: ChunkCount; readonly impact: T }[] = []
  for (const [i, count] of counts.chunks.entries()) {
    const disk = count.use === 'member' ? undefined : count.disks.find((one) => disks.includes(one))
    const keptMs = count.use === 'kept' ? 1 : undefined
    const impact = disk && sum.ofChunk({ copies: count.copies, replicas: replicasOn(count.disks), keptMs }, disk)
    if (impact) judged.push({ count, impact })
    if (i % sliceCounts === sliceCounts - 1) await context.turn()
  }
  judged.sort((a, b) => (a.impact.rank ?? Number.MAX_VALUE) - (b.impact.rank ?? Number.MAX_VALUE))
  for (const [i, { count, impact }] of judged.entries()) {
    const mayBeDeleted = i < sampledMax && impact.counts.includes('belowFloor') && count.count <= refusalEntries
    const limit = mayBeDeleted ? refusalEntries : i < 2 && impact.rank !== undefined ? exampleEntries : 0
    const sample = limit > 0 ? await sampleOf(context.queries, count, limit) : undefined
    sum.add(impact, Math.max(0, count.count - (sample?.discarded ?? 0)), sample?.used ?? [])
  }
  const models = new StripeModels(topology, counts)
  const own = new Set(disks.map((disk) => topology.nodeOf(disk)?.id))
  for (const [i, count] of counts.stripes.entries()) {
    const places = models.disksOf(count, (node) => !own.has(node))
    const stripe = modelStripe(count, places)
    for (const [id, disk] of places.entries()) {
      const impact = disks.includes(disk) ? sum.ofMember(id, stripe, disk) : undefined
      if (impact !== undefined) sum.add(impact, count.count, [])
    }
    if (i % sliceCounts === sliceCounts - 1) await context.turn()
  }
  await addIrregular(context, disks, sum)
  // A replica that is pending deletion matters only to a chunk without a valid one.
  if (counts.chunks.every((count) => topology.counted(replicasOn(count.disks)).length > 0)) return
  for (const disk of disks) {
    for await (const page of pendingReplicas(context.queries, 'deleting', disk)) {
      const records = await context.queries.chunks(page)
      await sum.addEntries(
        disk,
        records.flatMap((record, i) => (record ? { chunk: page[i] as ChunkId, record } : [])),
      )
    }
  }
}

async function addIrregular(
  { queries, points }: LeaderContext,
  disks: readonly DiskNumber[],
  sum: ImpactSum<Judged>,
): Promise<void> {
  for await (const page of irregularStripes(queries)) {
    const members = page.flatMap((id) => readStripe(points.records, id)?.members ?? [])
    for (const disk of disks) {
      const entries = members.flatMap(({ id, chunk }) =>
        chunk?.replicas.some((one) => one.disk === disk && one.state === 'current') ? { chunk: id, record: chunk } : [],
      )
      await sum.addEntries(disk, entries)
    }
  }
}
