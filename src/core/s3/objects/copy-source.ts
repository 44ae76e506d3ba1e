/** Reads the `x-amz-copy-source` header. */

import { S3Error } from '../errors.ts'
import { percentDecoded } from './header-text.ts'

export interface VersionName {
  readonly bucket: string
  readonly key: string
  readonly versionId?: string | undefined
}

/** The version id is split off before decoding, because a key may contain `?versionId=`. */
export function parseCopySource(header: string): VersionName {
  const marker = '?versionId='
  const at = header.lastIndexOf(marker)
  const versionId = at < 0 ? undefined : (percentDecoded(header.slice(at + marker.length)) ?? '')
  const path = percentDecoded(at < 0 ? header : header.slice(0, at))
  const [, bucket, key] = /^\/?([^/]+)\/(.+)$/s.exec(path ?? '') ?? []
  if (bucket === undefined || key === undefined || versionId === '') {
    throw new S3Error('InvalidArgument', 'The copy source must be URL-encoded and have the form bucket/key', {
      fields: { ArgumentName: 'x-amz-copy-source' },
    })
  }
  return { bucket, key, versionId }
}
