/** The stored key that a request's key names. They differ only by slashes, in a bucket with `minioCompatible`. */

import { S3Error } from '../../../../core/s3/errors.ts'
import { parseCopySource } from '../../../../core/s3/objects/copy-source.ts'
import { uriEncode } from '../../../../core/s3/request/uri.ts'
import type { BucketConfig } from '../../../../sdk/api/bucket-types.ts'
import type { S3Call } from '../../call.ts'

type Names = Pick<S3Call, 'key' | 'headers'>

const sourceHeader = 'x-amz-copy-source'

/** MinIO merges repeated slashes only in a key that starts with one. It refuses such a key with a dot segment. */
export function storedKey({ minioCompatible }: BucketConfig, given: string): string {
  if (minioCompatible !== true || !given.startsWith('/')) return given
  const key = given.replace(/\/+/g, '/').slice(1)
  if (key !== '' && !/\/\.\.?(\/|$)/.test(given)) return key
  const message = 'In this bucket, a key that starts with a slash needs a name, and cannot have a segment "." or "..".'
  throw new S3Error('InvalidArgument', message, { fields: { Key: given } })
}

function sourceWithLeadingSlash({ headers }: Names): string | undefined {
  const source = headers[sourceHeader]
  return source !== undefined && /^\/?[^/]+\/\//.test(source.replace(/%2f/gi, '/')) ? source : undefined
}

/** False if the request names the same keys whatever the settings are. */
export function hasLeadingSlash(names: Names): boolean {
  return names.key.startsWith('/') || sourceWithLeadingSlash(names) !== undefined
}

/** The request's key, and its headers with the stored key of a copy source. Each follows the setting of its own bucket. */
export async function storedNames(call: Names & Pick<S3Call, 'bucket'>): Promise<Names> {
  const key = storedKey((await call.bucket()).config, call.key)
  const header = sourceWithLeadingSlash(call)
  if (header === undefined) return { key, headers: call.headers }
  const source = parseCopySource(header)
  const path = `${source.bucket}/${uriEncode(storedKey((await call.bucket(source.bucket)).config, source.key))}`
  const version = source.versionId === undefined ? '' : `?versionId=${uriEncode(source.versionId)}`
  return { key, headers: { ...call.headers, [sourceHeader]: path + version } }
}
