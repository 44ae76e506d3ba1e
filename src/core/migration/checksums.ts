/** What the checksum that a source states says about the bytes that were read. An import stores it unchecked. */

import { concatBytes, fromBase64, fromHex, toHex } from '../../base/bytes.ts'
import type { Checksum } from '../../model/objects/attributes.ts'
import { combineCrcs, isCrc } from '../s3/multipart/crc-combine.ts'

export interface SummedBytes {
  /** In order. `sum` is hex, in the algorithm of the stated checksum. */
  readonly pieces: readonly { readonly sum: string; readonly length: number }[]
  /** `hidden`: the version has parts, but it was read as one piece. */
  readonly parts: 'none' | 'known' | 'hidden'
  /** The sum of any bytes in that algorithm, as hex. */
  readonly sumOf: (bytes: Uint8Array) => string
}

/**
 * Stores differ in how they mark the checksum of a multipart upload, so either kind confirms the bytes. A checksum
 * contradicts them only if each kind that it may be was computed.
 */
export function contradicts({ algorithm, type, value }: Checksum, { pieces, parts, sumOf }: SummedBytes): boolean {
  const stated = toHex(fromBase64(value.replace(/-\d+$/, '')) ?? new Uint8Array())
  const sums = pieces.map(({ sum, length }) => ({ crc: fromHex(sum) ?? new Uint8Array(), length }))
  const whole =
    pieces.length === 1 ? pieces[0]?.sum : isCrc(algorithm) ? toHex(combineCrcs(algorithm, sums)) : undefined
  if (stated === whole || stated === sumOf(concatBytes(sums.map(({ crc }) => crc)))) return false
  if (type === 'COMPOSITE') return parts === 'known'
  // S3 has no composite CRC64NVME.
  return whole !== undefined && (parts !== 'hidden' || algorithm === 'CRC64NVME')
}
