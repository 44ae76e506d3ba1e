/** Finds the checksum that a request names. An algorithm that Holdfast does not have is refused, never ignored. */

import { type Checksum, type ChecksumAlgorithm, checksumAlgorithms } from '../../../model/objects/attributes.ts'
import { S3Error } from '../errors.ts'
import type { HeaderValues } from './head.ts'

export const checksumPrefix = 'x-amz-checksum-'
const notChecksums: ReadonlySet<string> = new Set(['algorithm', 'mode', 'type'].map((name) => checksumPrefix + name))

/** `name` may be in any case. */
export function checksumAlgorithmOf(name: string): ChecksumAlgorithm {
  const upper = name.toUpperCase()
  const algorithm = checksumAlgorithms.find((one) => one === upper)
  if (algorithm !== undefined) return algorithm
  const valid = checksumAlgorithms.join(', ')
  throw new S3Error('InvalidRequest', `The checksum algorithm is not supported. Use one of ${valid}.`)
}

/** The name of the one header, or else of the trailer, that brings a checksum. */
export function checksumFieldOf(headers: HeaderValues, trailer?: string): string | undefined {
  let name = trailer
  for (const header in headers) {
    if (!header.startsWith(checksumPrefix) || notChecksums.has(header) || headers[header] === undefined) continue
    if (name !== undefined) {
      const message = 'Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.'
      throw new S3Error('InvalidRequest', message)
    }
    name = header
  }
  return name
}

/** The checksums of the object that a CompleteMultipartUpload states. An empty header states none. */
export function statedChecksums(headers: HeaderValues): Omit<Checksum, 'type'>[] {
  return Object.entries(headers).flatMap(([name, value]) =>
    value && name.startsWith(checksumPrefix) && !notChecksums.has(name)
      ? [{ algorithm: checksumAlgorithmOf(name.slice(checksumPrefix.length)), value }]
      : [],
  )
}

/** What `x-amz-checksum-algorithm` asks for. */
export function requestedAlgorithm(headers: HeaderValues): ChecksumAlgorithm | undefined {
  const name = headers['x-amz-checksum-algorithm']
  return name === undefined ? undefined : checksumAlgorithmOf(name)
}
