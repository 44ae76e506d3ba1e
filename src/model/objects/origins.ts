/** The CORS rule that lets the pages of some origins use a bucket. Their requests still need a signature. */

import type { CorsRule } from './bucket-config.ts'

/** A page needs the ETag to complete a multipart upload. */
const exposeHeaders = [
  'ETag',
  'Location',
  'Date',
  'Accept-Ranges',
  'Content-Range',
  'Content-Encoding',
  'Content-Disposition',
  'x-amz-request-id',
  'x-amz-version-id',
  'x-amz-bucket-region',
  'x-amz-server-side-encryption',
  ...['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256'].map((name) => `x-amz-checksum-${name}`),
]

/** A scheme, a host and perhaps a port, as a browser sends them. */
export function isOrigin(text: string): boolean {
  return /^[a-z][a-z\d+.-]{0,31}:\/\/(?:[a-z\d_.-]{1,253}|\[[\da-f:.]{2,45}\])(?::\d{1,5})?$/.test(text)
}

export function ruleAllowing(origins: readonly string[]): CorsRule {
  return { origins, methods: ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'], headers: ['*'], exposeHeaders }
}

export const minioOriginsVariable = 'MINIO_API_CORS_ALLOW_ORIGIN'

/** The patterns in a value of that variable. Undefined if it allows every origin. */
export function minioOriginsOf(text = ''): string[] | undefined {
  const patterns = text.split(',').map((pattern) => pattern.trim())
  return text.trim() === '' || patterns.includes('*') ? undefined : patterns.filter((pattern) => pattern !== '')
}

/** MinIO repeats each origin, allows credentials, and exposes all headers. Only the first two patterns get credentials. */
export const minioCorsRule: CorsRule = {
  ...ruleAllowing(['http://*', 'https://*', '*']),
  exposeHeaders: [...exposeHeaders, '*'],
}
