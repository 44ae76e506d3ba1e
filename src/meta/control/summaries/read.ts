/** Reads the placement counts and the indexes of the summaries. */

import { getU64 } from '../../../base/bytes.ts'
import { decode, text } from '../../../base/schema.ts'
import {
  type Count,
  countRecord,
  type Placement,
  placementOfKey,
  placementsKey,
  placementsMax,
  placementsRecord,
} from '../../../core/meta/summaries/placements.ts'
import { pendingKey, type PendingState, summaryKey } from '../../../core/meta/summaries/schema.ts'
import { countedNodeKey, irregularKey } from '../../../core/meta/summaries/stripe-counts.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { KvEntry } from '../../../ports/kv.ts'
import type { MetaPoints, MetaQueries } from '../../state/queries.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

type Counted<Kind> = Extract<Placement, { kind: Kind }> & Count
export type ChunkCount = Counted<'chunks'>
export type StripeCount = Counted<'stripes'>

export interface PlacementCounts {
  /** Referenced chunks only. */
  readonly chunks: readonly ChunkCount[]
  readonly replicas: readonly Counted<'replicas'>[]
  readonly stripes: readonly StripeCount[]
}

type Entries = Pick<MetaQueries, 'entries'>

const pageEntries = 512
/** A scan of so few chunks costs no more than the counts, and it can name each chunk. */
const scannedChunksDefault = 2048

export function isWorthCounting({ config }: LeaderContext, chunks: number): boolean {
  return chunks > (config.scannedChunksMax ?? scannedChunksDefault)
}

export function hasCounts(points: MetaPoints): boolean {
  return points.summaries().phase === 'ready' && !points.records.get(placementsKey, placementsRecord)?.hasOverflowed
}

/** A disk whose stripes are counted under a node that it has left. */
export function movedDisk(points: MetaPoints, disks: Iterable<DiskNumber>): DiskNumber | undefined {
  return [...disks].find((disk) => {
    const counted = points.records.get(countedNodeKey(disk), text)
    return counted !== undefined && counted !== (points.disk(disk)?.node ?? counted)
  })
}

/** In one read, so that a chunk that changes its placement is not missed. */
export function countEntries(queries: Entries): Promise<KvEntry[]> {
  return queries.entries({ gte: summaryKey('p', 0), lt: summaryKey('q', 0), limit: placementsMax })
}

/** Undefined unless the counts are complete. */
export async function readCounts({ points, queries }: LeaderContext): Promise<PlacementCounts | undefined> {
  if (!hasCounts(points)) return undefined
  const { build } = points.summaries()
  const entries = await countEntries(queries)
  if (!hasCounts(points) || points.summaries().build !== build) return undefined
  const all = entries.map(({ key, value }) => Object.assign(placementOfKey(key), decode(countRecord, value)))
  return {
    chunks: all.filter((one) => one.kind === 'chunks').filter(({ use }) => use !== 'garbage' && use !== 'refill'),
    replicas: all.filter((one) => one.kind === 'replicas'),
    stripes: all.filter((one) => one.kind === 'stripes'),
  }
}

/** The `current` replicas of each disk. */
export function totalsByDisk({ chunks }: PlacementCounts): Map<DiskNumber, { count: number; bytes: number }> {
  const totals = new Map<DiskNumber, { count: number; bytes: number }>()
  for (const { disks, count, bytes } of chunks) {
    for (const disk of disks) {
      const before = totals.get(disk) ?? { count: 0, bytes: 0 }
      totals.set(disk, { count: before.count + count, bytes: before.bytes + bytes })
    }
  }
  return totals
}

export async function* pagesOf(queries: Entries, from: Uint8Array, lt: Uint8Array): AsyncGenerator<KvEntry[]> {
  for (let gte = from; ;) {
    const page = await queries.entries({ gte, lt, limit: pageEntries })
    if (page.length > 0) yield page
    const last = page[pageEntries - 1]
    if (last === undefined) return
    gte = Uint8Array.of(...last.key, 0)
  }
}

async function* idPages(queries: Entries, keyOf: (id: ChunkId) => Uint8Array): AsyncGenerator<ChunkId[]> {
  for await (const page of pagesOf(queries, keyOf(0), keyOf(Number.MAX_SAFE_INTEGER))) {
    yield page.map(({ key }) => getU64(key, key.length - 8))
  }
}

export function pendingReplicas(queries: Entries, state: PendingState, disk: DiskNumber): AsyncGenerator<ChunkId[]> {
  return idPages(queries, (id) => pendingKey(state, disk, id))
}

export function irregularStripes(queries: Entries): AsyncGenerator<ChunkId[]> {
  return idPages(queries, irregularKey)
}
