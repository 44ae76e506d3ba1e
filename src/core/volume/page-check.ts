/** The reader's own checksums of a short range, which let a node send less than a block (an exact read). */

import { equalBytes } from '../../base/bytes.ts'
import { limits } from '../../model/limits.ts'
import { type Sum, sumBytes } from '../chunk/sums.ts'

/** The page size of `Get.page_sums`. */
export const exactPageBytes = 4096

export interface PageCheck {
  readonly pageBytes: number
  /** One checksum for each page of the range. */
  readonly sums: Uint8Array
}

/** True if `bytes` are exactly the pages that have these checksums. */
export function pagesMatch(sum: Sum, bytes: Uint8Array, { pageBytes, sums }: PageCheck): boolean {
  const found = new Uint8Array(sumBytes * Math.ceil(bytes.length / pageBytes))
  for (let from = 0, at = 0; from < bytes.length; from += pageBytes, at += sumBytes) {
    sum(bytes.subarray(from, from + pageBytes), found, at)
  }
  return equalBytes(found, sums)
}

/** Only whole, aligned pages qualify. With other ranges, a reader could guess unknown bytes one at a time. */
export function allowsExactRead(offset: number, length: number, { pageBytes, sums }: PageCheck): boolean {
  if (pageBytes !== exactPageBytes || offset % pageBytes !== 0) return false
  if (sums.length === 0 || sums.length % sumBytes !== 0) return false
  return length <= limits.blockBytes && length === (sums.length / sumBytes) * pageBytes
}
