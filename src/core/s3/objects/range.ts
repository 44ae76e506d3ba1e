/** Reads the `Range` header of a get and the `x-amz-copy-source-range` header of a part copy. */

import type { ByteRange } from '../../object/range.ts'
import { S3Error } from '../errors.ts'

/**
 * The bytes that `header` selects, cut at the end of the object. Undefined selects the whole object: as HTTP allows, S3
 * ignores a header that is malformed or has several ranges.
 */
export function selectRange(header: string | undefined, size: number): ByteRange | undefined {
  if (header === undefined) return undefined
  const [, from = '', to = ''] = /^bytes=[ \t]*(\d*)-(\d*)$/i.exec(header) ?? []
  if (from === '' && to === '') return undefined
  if (from !== '' && to !== '' && BigInt(to) < BigInt(from)) return undefined
  // HTTP counts a suffix of an empty object as satisfiable, but no Content-Range can describe it.
  if (from === '' && size === 0 && Number(to) > 0) return undefined
  const first = from === '' ? Math.max(size - Number(to), 0) : Number(from)
  if (first >= size) {
    throw new S3Error('InvalidRange', 'The requested range is not satisfiable', {
      fields: { RangeRequested: header, ActualObjectSize: String(size) },
      headers: { 'content-range': `bytes */${size}` },
    })
  }
  return [first, from === '' || to === '' ? size - 1 : Math.min(Number(to), size - 1)]
}

/** A copy needs both ends, and both inside the source. */
export function selectCopyRange(header: string | undefined, size: number): ByteRange | undefined {
  if (header === undefined) return undefined
  const [, from, to] = /^bytes=(\d+)-(\d+)$/.exec(header) ?? []
  const [first, last] = [Number(from), Number(to)]
  if (!(first <= last)) {
    throw new S3Error('InvalidArgument', 'x-amz-copy-source-range must have the form bytes=first-last')
  }
  if (last >= size) {
    throw new S3Error('InvalidRange', `The range is not valid for a source object of ${size} bytes`, { status: 400 })
  }
  return [first, last]
}
