/** Chooses the checksum of an upload, and computes an object's ETag and checksum from those of its parts. */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { crc32c } from '../../../base/crc32c.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { combineCrcs, isCrc } from '../../../core/s3/multipart/crc-combine.ts'
import type { ListedPart } from '../../../core/s3/multipart/part-list.ts'
import {
  checksumAlgorithmOf,
  checksumFieldOf,
  checksumPrefix,
  requestedAlgorithm,
} from '../../../core/s3/request/checksums.ts'
import type { Checksum, ChecksumAlgorithm, Digests } from '../../../model/objects/attributes.ts'
import type { PartEntry, UploadEntry } from '../../../sdk/api/upload-types.ts'
import type { S3Call } from '../call.ts'

type Headers = S3Call['headers']
type Method = Pick<Checksum, 'algorithm' | 'type'>

function invalid(message: string): S3Error {
  return new S3Error('InvalidRequest', message)
}

export function checksumHeader(algorithm: ChecksumAlgorithm): string {
  return checksumPrefix + algorithm.toLowerCase()
}

/** Only a CRC can be combined into the sum of the whole object, and S3 has no composite CRC64NVME. */
function methodOf(algorithm: ChecksumAlgorithm, typeText: string | undefined): Method {
  const type = typeText?.toUpperCase() ?? (algorithm === 'CRC64NVME' ? 'FULL_OBJECT' : 'COMPOSITE')
  if (type === 'FULL_OBJECT' && isCrc(algorithm)) return { algorithm, type }
  if (type === 'COMPOSITE' && algorithm !== 'CRC64NVME') return { algorithm, type }
  throw invalid(`The ${type} checksum type cannot be used with the ${algorithm} checksum algorithm`)
}

/** What CreateMultipartUpload asks for. */
export function requestedChecksum(headers: Headers): Method | undefined {
  const algorithm = requestedAlgorithm(headers)
  const type = headers['x-amz-checksum-type']
  if (algorithm === undefined) {
    if (type === undefined) return undefined
    throw invalid('The x-amz-checksum-type header needs the x-amz-checksum-algorithm header')
  }
  return methodOf(algorithm, type)
}

/** The checksum of the object that CompleteMultipartUpload states. */
function expectedChecksum(headers: Headers): Omit<Checksum, 'type'> | undefined {
  const name = checksumFieldOf(headers)
  if (name === undefined) return undefined
  return { algorithm: checksumAlgorithmOf(name.slice(checksumPrefix.length)), value: headers[name] ?? '' }
}

/**
 * An upload that announced no algorithm gets the checksum that the last request states, or else a full-object CRC if all
 * its parts have one.
 */
function chooseMethod(headers: Headers, upload: UploadEntry, parts: readonly PartEntry[]): Method | undefined {
  const expected = expectedChecksum(headers)
  const type = headers['x-amz-checksum-type']?.toUpperCase()
  const announced = upload.checksum
  if (announced !== undefined) {
    if ((expected ?? announced).algorithm === announced.algorithm && (type ?? announced.type) === announced.type) {
      return announced
    }
    throw invalid(`The upload was created with a ${announced.type} ${announced.algorithm} checksum: use the same`)
  }
  if (expected !== undefined) {
    const isWhole = isCrc(expected.algorithm) && !expected.value.includes('-')
    return methodOf(expected.algorithm, type ?? (isWhole ? 'FULL_OBJECT' : 'COMPOSITE'))
  }
  const algorithm = parts[0]?.checksum?.algorithm
  if (algorithm === undefined || parts.some(({ checksum }) => checksum?.algorithm !== algorithm)) return undefined
  return type === undefined && !isCrc(algorithm) ? undefined : methodOf(algorithm, type ?? 'FULL_OBJECT')
}

function sumOfSums(algorithm: ChecksumAlgorithm, sums: Buffer): Buffer {
  if (!isCrc(algorithm)) return createHash(algorithm).update(sums).digest()
  const value = Buffer.alloc(4)
  value.writeUInt32BE(algorithm === 'CRC32' ? crc32(sums) : crc32c(sums))
  return value
}

function checksumOf({ algorithm, type }: Method, parts: readonly PartEntry[]): Checksum {
  const pieces = parts.map(({ number, size, checksum }) => {
    if (checksum?.algorithm !== algorithm) throw invalid(`Part ${number} was uploaded without a ${algorithm} checksum`)
    return { crc: Buffer.from(checksum.value, 'base64'), length: size }
  })
  if (type === 'FULL_OBJECT' && isCrc(algorithm)) {
    return { algorithm, type, value: Buffer.from(combineCrcs(algorithm, pieces)).toString('base64') }
  }
  const sum = sumOfSums(algorithm, Buffer.concat(pieces.map(({ crc }) => crc)))
  return { algorithm, type, value: `${sum.toString('base64')}-${parts.length}` }
}

function checkListed(listed: readonly ListedPart[], parts: readonly PartEntry[]): void {
  for (const [i, { number, checksums }] of listed.entries()) {
    const stored = parts[i]?.checksum
    if (checksums.every(({ algorithm, value }) => algorithm === stored?.algorithm && value === stored.value)) continue
    throw new S3Error('InvalidPart', `The checksum of part ${number} is not that of the uploaded part`, {
      fields: { PartNumber: String(number) },
    })
  }
}

function checkSize(stated: string | undefined, parts: readonly PartEntry[]): void {
  const size = parts.reduce((sum, part) => sum + part.size, 0)
  if (stated === undefined || (/^\d+$/.test(stated) && Number(stated) === size)) return
  throw invalid(`The x-amz-mp-object-size header does not match the ${size} bytes of the parts`)
}

/** `parts` are the stored parts that `listed` names. Throws if they differ from what the request states. */
export function objectDigests(
  headers: Headers,
  listed: readonly ListedPart[],
  parts: readonly PartEntry[],
  upload: UploadEntry,
): Digests {
  checkSize(headers['x-amz-mp-object-size'], parts)
  checkListed(listed, parts)
  const method = chooseMethod(headers, upload, parts)
  const checksum = method && checksumOf(method, parts)
  const expected = expectedChecksum(headers)
  // Clients send a composite checksum with and without the number of parts.
  if (
    expected !== undefined &&
    ![expected.value, `${expected.value}-${parts.length}`].includes(checksum?.value ?? '')
  ) {
    throw new S3Error('BadDigest', `The ${expected.algorithm} you specified did not match the calculated checksum`)
  }
  const md5 = createHash('md5')
  for (const { s3Etag } of parts) md5.update(Buffer.from(s3Etag, 'hex'))
  return { s3Etag: `${md5.digest('hex')}-${parts.length}`, checksum }
}
