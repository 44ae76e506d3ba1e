/**
 * The text of a cursor: six words of lower-case letters and digits, joined by hyphens. The last is a checksum, because a
 * mistyped position would otherwise skip changes silently.
 */

import { utf8 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { demand } from '../refuse.ts'

export interface Cursor {
  /** From `clusterTag`. */
  readonly cluster: string
  readonly incarnation: number
  readonly bucket: number
  readonly life: number
  /** The position of the next change to read. */
  readonly position: number
}

const radix = 36
const shape = /^[0-9a-f]{12}(-[0-9a-z]{1,10}){5}$/

/** Cluster ids are random, so 48 bits tell clusters apart. */
export function clusterTag(clusterId: string): string {
  return clusterId.slice(-12)
}

export function formatCursor({ cluster, incarnation, bucket, life, position }: Cursor): string {
  const body = [cluster, ...[incarnation, bucket, life, position].map((word) => word.toString(radix))].join('-')
  return `${body}-${crc32c(utf8(body)).toString(radix)}`
}

/** Throws INVALID_ARGUMENT. */
export function parseCursor(text: string): Cursor {
  const advice = 'the cursor is not valid: use one from a change or a page of changes, or "start"'
  demand(shape.test(text), advice)
  const [cluster = '', ...words] = text.split('-')
  const [incarnation = 0, bucket = 0, life = 0, position = 0] = words.map((word) => Number.parseInt(word, radix))
  const cursor = { cluster, incarnation, bucket, life, position }
  demand(formatCursor(cursor) === text, advice)
  return cursor
}
