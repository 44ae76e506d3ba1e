/** What answers tell about a version: its ETag, checksum, version id, encryption and expiry. */

import { currentExpiry } from '../../../../core/object/expiry.ts'
import { element, type Xml } from '../../../../core/s3/xml.ts'
import { nullVersionId } from '../../../../model/objects/attributes.ts'
import type { Checksum, ObjectHead, Tags } from '../../../../sdk/api/object-types.ts'
import type { WriteResult } from '../../../../sdk/api/types.ts'
import type { S3Call } from '../../call.ts'
import { encryptionHeaders } from './encryption.ts'

export type ResponseHeaders = Record<string, string | undefined>

export function quoted(s3Etag: string): string {
  return `"${s3Etag}"`
}

export function isoDate(timeMs: number): string {
  return new Date(timeMs).toISOString()
}

export function httpDate(timeMs: number): string {
  return new Date(timeMs).toUTCString()
}

export function checksumHeaders(checksum: Checksum | undefined): ResponseHeaders {
  if (checksum === undefined) return {}
  const name = `x-amz-checksum-${checksum.algorithm.toLowerCase()}`
  return { [name]: checksum.value, 'x-amz-checksum-type': checksum.type }
}

export function checksumXml(checksum: Checksum | undefined): Xml[] {
  if (checksum === undefined) return []
  return [element(`Checksum${checksum.algorithm}`, checksum.value), element('ChecksumType', checksum.type)]
}

/** `x-amz-expiration` for the current version of a key in the request's bucket. */
export async function expirationOf(
  call: S3Call,
  version: Pick<ObjectHead, 'key' | 'size' | 'tags' | 'modifiedMs'>,
): Promise<string | undefined> {
  const expiry = currentExpiry((await call.bucket()).config.lifecycle, version)
  return expiry && `expiry-date="${httpDate(expiry.atMs)}", rule-id="${encodeURIComponent(expiry.ruleId)}"`
}

/** The headers of the answer to a write, without the ETag and the checksum, which some operations put in the body. */
export async function writtenHeaders(call: S3Call, written: WriteResult, tags?: Tags): Promise<ResponseHeaders> {
  const { key, size, modifiedMs, versionId } = written
  return {
    'x-amz-version-id': versionId === nullVersionId ? undefined : versionId,
    'x-amz-expiration': await expirationOf(call, { key, size, modifiedMs, tags }),
    ...(written.encryption && (await encryptionHeaders(call, written))),
  }
}
