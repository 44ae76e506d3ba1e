/** Chooses the checksum of an upload, and computes an object's ETag and checksum from those of its parts. */

import { createHash } from 'node:crypto'
import { S3Error } from '../../../core/s3/errors.ts'
import { combineCrcs, isCrc } from '../../../core/s3/multipart/crc-combine.ts'
import type { ListedPart } from '../../../core/s3/multipart/part-list.ts'
import { checksumPrefix, requestedAlgorithm, statedChecksums } from '../../../core/s3/request/checksums.ts'
import {
  type Checksum,
  type ChecksumAlgorithm,
  type Digests,
  isExtendedAlgorithm,
} from '../../../model/objects/attributes.ts'
import type { PartEntry } from '../../../sdk/api/upload-types.ts'
import type { S3Call } from '../call.ts'
import { type Completion, sumParts } from './sum-parts.ts'

type Headers = S3Call['headers']
type Stated = Omit<Checksum, 'type'>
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

/**
 * An upload that announced no algorithm gets the checksum that the last request states, or else a full-object CRC if all
 * its parts have one.
 */
function chooseMethod(
  headers: Headers,
  { upload, parts }: Completion,
  expected: Stated | undefined,
): Method | undefined {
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

function checksumOf(call: S3Call, { algorithm, type }: Method, parts: readonly PartEntry[]): Checksum {
  const pieces = parts.map(({ number, size, checksum }) => {
    if (checksum?.algorithm !== algorithm) throw invalid(`Part ${number} was uploaded without a ${algorithm} checksum`)
    return { crc: Buffer.from(checksum.value, 'base64'), length: size }
  })
  if (type === 'FULL_OBJECT' && isCrc(algorithm)) {
    return { algorithm, type, value: Buffer.from(combineCrcs(algorithm, pieces)).toString('base64') }
  }
  const sum = call.createDigest(algorithm)
  for (const { crc } of pieces) sum.update(crc)
  return { algorithm, type, value: `${sum.digest('base64')}-${parts.length}` }
}

function checkListed(
  listed: readonly ListedPart[],
  parts: readonly PartEntry[],
  isChecked: (one: Stated) => boolean,
): void {
  for (const [i, { number, checksums }] of listed.entries()) {
    const stored = parts[i]?.checksum
    if (
      checksums
        .filter(isChecked)
        .every(({ algorithm, value }) => algorithm === stored?.algorithm && value === stored.value)
    )
      continue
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

/** Clients send a composite checksum with and without the number of parts. */
function checkStated(expected: Stated | undefined, checksum: Checksum | undefined): void {
  if (expected === undefined || [checksum?.value, checksum?.value.split('-')[0]].includes(expected.value)) return
  throw new S3Error('BadDigest', `The ${expected.algorithm} you specified did not match the calculated checksum`)
}

/** Verifies what the request states in an algorithm that the upload does not have. */
async function unannouncedChecksum(
  call: S3Call,
  completion: Completion,
  algorithm: ChecksumAlgorithm,
  expected: Stated | undefined,
): Promise<Checksum> {
  const mayBeWhole = expected?.value.includes('-') === false
  const { parts, whole } = await sumParts(call, completion, algorithm, mayBeWhole)
  checkListed(completion.listed, parts, (one) => one.algorithm === algorithm)
  if (whole !== undefined && whole === expected?.value) return { algorithm, type: 'FULL_OBJECT', value: whole }
  const checksum = checksumOf(call, { algorithm, type: 'COMPOSITE' }, parts)
  checkStated(expected, checksum)
  return checksum
}

/** Throws if the parts differ from what the request states. */
export async function objectDigests(call: S3Call, completion: Completion): Promise<Digests> {
  const { listed, parts, upload } = completion
  checkSize(call.headers['x-amz-mp-object-size'], parts)
  // Below cluster version 5, an upload does not keep an extended algorithm. And 0.3 accepted their headers with any upload.
  const isUnannounced = ({ algorithm }: Stated): boolean =>
    isExtendedAlgorithm(algorithm) && algorithm !== upload.checksum?.algorithm
  const stated = statedChecksums(call.headers)
  const [expected, second] = stated.filter((one) => !isUnannounced(one))
  if (second !== undefined) throw invalid('Expecting a single x-amz-checksum- header')
  checkListed(listed, parts, (one) => !isUnannounced(one))
  const method = chooseMethod(call.headers, completion, expected)
  let checksum = method && checksumOf(call, method, parts)
  checkStated(expected, checksum)
  const unannounced = [...stated, ...listed.flatMap(({ checksums }) => checksums)].filter(isUnannounced)
  for (const algorithm of new Set(unannounced.map((one) => one.algorithm))) {
    const inHeader = stated.find((one) => one.algorithm === algorithm)
    const verified = await unannouncedChecksum(call, completion, algorithm, inHeader)
    checksum ??= verified
  }
  const md5 = createHash('md5')
  for (const { s3Etag } of parts) md5.update(Buffer.from(s3Etag, 'hex'))
  return { s3Etag: `${md5.digest('hex')}-${parts.length}`, checksum }
}
