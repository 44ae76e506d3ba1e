/** Finds the part that the `partNumber` of a get selects. */

import { S3Error } from '../../../core/s3/errors.ts'
import { limits } from '../../../model/limits.ts'
import type { Checksum, ObjectHead } from '../../../sdk/api/object-types.ts'
import type { S3Call } from '../call.ts'

const partNumberMax = 10_000

export interface Part {
  readonly offset: number
  readonly size: number
  readonly checksum: Checksum | undefined
}

export function partNumberOf({ query, headers }: S3Call): number | undefined {
  const text = query.get('partNumber')
  if (text === undefined) return undefined
  if (!/^\d+$/.test(text) || Number(text) < 1 || Number(text) > partNumberMax) {
    throw new S3Error('InvalidArgument', `Part number must be an integer between 1 and ${partNumberMax}, inclusive`)
  }
  if (headers['range'] !== undefined) throw new S3Error('InvalidRequest', 'Cannot specify both Range and partNumber')
  return Number(text)
}

/**
 * Counts from 1. An upload may have skipped numbers, but clients download the parts 1 to `x-amz-mp-parts-count`. An
 * object from a single put is its own only part.
 */
export async function nthPart(call: S3Call, head: ObjectHead, position: number): Promise<Part> {
  if (head.parts === undefined && position === 1) return { offset: 0, size: head.size, checksum: head.checksum }
  const { bucket, key, versionId } = head
  let [left, after] = [position, 0]
  while (position <= (head.parts ?? 0)) {
    const limit = Math.min(left, limits.listPageMax)
    const { parts } = await call.store.uploads.partsOf(bucket, key, { versionId, after, limit, signal: call.signal })
    const last = parts.at(-1)
    if (last === undefined) break
    left -= parts.length
    after = last.number
    if (left > 0) continue
    const checksum = last.checksum && head.checksum && { ...last.checksum, type: head.checksum.type }
    return { offset: last.offset, size: last.size, checksum }
  }
  throw new S3Error('InvalidPart', `The object has no part ${position}`, {
    fields: { PartNumberRequested: String(position), ActualPartCount: String(head.parts ?? 1) },
  })
}
