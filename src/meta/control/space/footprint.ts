/** Finds the bytes that deleted data takes on each disk. */

import { headBytes } from '../../../core/chunk/group.ts'
import { alignUp } from '../../../core/chunk/position.ts'
import { type PartRecord, groupRecord, tableRecord, uploadKeys } from '../../../core/meta/schema/upload-records.ts'
import { erasureKeys, memberIds, stripeRecord } from '../../../core/meta/stripes/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { MetaPoints, TrashEntry } from '../../state/queries.ts'

export type Footprint = Map<DiskNumber, number>

/** The usual size of a put record without its payload. */
const frameBytes = 48

/** Disks count a replica with its header and padding. Those would otherwise remain in the live bytes. */
export function recordBytes(length: number): number {
  return length <= limits.inlineBytesMax ? frameBytes + length : headBytes(frameBytes) + alignUp(length)
}

/** A stripe's parity counts with its first member. */
export function footprintOfChunks(points: MetaPoints, chunks: readonly ChunkId[], scale = 1): Footprint {
  const bytes: Footprint = new Map()
  const ids = [...chunks]
  for (const id of ids) {
    const chunk = points.chunk(id)
    if (chunk === undefined || chunk.pinned || chunk.references > 1) continue
    for (const { disk, state } of chunk.replicas) {
      // A replica that is pending deletion frees its space in any case.
      if (state === 'missing' || state === 'deleting') continue
      bytes.set(disk, (bytes.get(disk) ?? 0) + scale * recordBytes(chunk.length))
    }
    const stripe =
      chunk.stripe === undefined ? undefined : points.records.get(erasureKeys.stripe(chunk.stripe), stripeRecord)
    if (stripe !== undefined && memberIds(stripe)[0] === id) ids.push(...stripe.parity)
  }
  return bytes
}

/** True for a multipart upload or its object. Dropping it frees nothing yet, but moves its parts to the trash. */
export function hasParts(points: MetaPoints, { manifest }: TrashEntry): boolean {
  return points.records.get(uploadKeys.table(manifest), tableRecord) !== undefined
}

/** Exact for one page of chunks or one group of parts. Larger manifests are extrapolated from that many. */
export function footprintOf(points: MetaPoints, { manifest, nextPage }: TrashEntry): Footprint {
  const page = points.page(manifest, nextPage)
  if (page !== undefined) {
    const isLast = page.length < limits.pageChunksMax
    const left = isLast ? page.length : (points.manifest(manifest)?.chunks ?? 0) - nextPage * limits.pageChunksMax
    return footprintOfChunks(
      points,
      page.map(({ id }) => id),
      left / page.length,
    )
  }
  const groups = points.records.get(uploadKeys.table(manifest), tableRecord)?.groups.slice(nextPage) ?? []
  const parts: readonly PartRecord[] =
    points.records.get(uploadKeys.group(manifest, groups[0]?.group ?? 0), groupRecord) ?? []
  const sample: ChunkId[] = []
  let sampleBytes = 0
  for (const part of parts) {
    if (sample.length >= limits.pageChunksMax) break
    for (const { id, length } of points.page(part.manifest, 0) ?? []) {
      sample.push(id)
      sampleBytes += length
    }
  }
  return footprintOfChunks(points, sample, groups.reduce((sum, { storedSize }) => sum + storedSize, 0) / sampleBytes)
}
