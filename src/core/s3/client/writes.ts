/** The headers and documents of writes to another store. */

import { utf8 } from '../../../base/bytes.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Retention, Tags } from '../../../model/objects/attributes.ts'
import { formatDate } from '../../auth/dates.ts'
import { type Described, describingHeaders } from '../objects/metadata.ts'
import { byteText, uriEncode } from '../request/uri.ts'
import { element, inQuotes, root } from '../xml.ts'

export interface NewObject extends Described {
  readonly tags?: Tags | undefined
  /** Asks the store to encrypt the object with a key of its own (SSE-S3). */
  readonly encrypts?: boolean | undefined
  readonly lock?: Retention | undefined
}

export function base64Of(bytes: Uint8Array): string {
  return btoa(byteText(bytes))
}

/** Throws INVALID_ARGUMENT rather than leave out metadata. */
export function newObjectHeaders(object: NewObject): Record<string, string> {
  const headers = describingHeaders(object) as Record<string, string>
  if (headers['x-amz-missing-meta'] !== undefined) {
    throw new StoreError('INVALID_ARGUMENT', 'S3 cannot hold the metadata: a name is not a valid or unique header name')
  }
  if (object.contentType === '') delete headers['content-type']
  const tags = Object.entries(object.tags ?? {}).map(([name, value]) => `${uriEncode(name)}=${uriEncode(value)}`)
  if (tags.length > 0) headers['x-amz-tagging'] = tags.join('&')
  if (object.encrypts === true) headers['x-amz-server-side-encryption'] = 'AES256'
  if (object.lock !== undefined) {
    headers['x-amz-object-lock-mode'] = object.lock.mode
    headers['x-amz-object-lock-retain-until-date'] = formatDate(object.lock.untilMs)
  }
  return headers
}

export function retentionBody({ mode, untilMs }: Retention): Uint8Array {
  const until = element('RetainUntilDate', formatDate(untilMs))
  return utf8(root('Retention', [element('Mode', mode), until]).markup)
}

/** `etags` are those of the parts, from the first. */
export function completionBody(etags: readonly string[]): Uint8Array {
  const parts = etags.map((etag, at) =>
    element('Part', [element('PartNumber', at + 1), element('ETag', inQuotes(etag))]),
  )
  return utf8(root('CompleteMultipartUpload', parts).markup)
}
