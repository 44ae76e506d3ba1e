/** Turns an operation's response or error into an HTTP answer. */

import type { S3Error } from '../../core/s3/errors.ts'
import { isHeaderName, isHeaderValue } from '../../core/s3/request/head.ts'
import { rawText } from '../../core/s3/request/uri.ts'
import { element, readableElement, type Xml } from '../../core/s3/xml.ts'
import type { WebDownload, WebPage, WebStream } from '../../ports/web.ts'
import type { S3Response } from './call.ts'

export const xmlDeclaration = '<?xml version="1.0" encoding="UTF-8"?>\n'
export const xmlType = 'application/xml'

/**
 * Adds `given` to `headers`. A native client can store metadata that HTTP cannot carry. As in S3, such headers are left
 * out and counted in `x-amz-missing-meta`.
 */
export function addHeaders(headers: Record<string, string>, given: S3Response['headers']): void {
  let missing = 0
  for (const name in given) {
    const text = given[name]
    if (text === undefined) continue
    const value = isHeaderValue(text) ? text : rawText(text)
    if (isHeaderName(name) && isHeaderValue(value)) headers[name] = value
    else if (name.startsWith('x-amz-meta-')) missing++
  }
  if (missing > 0) headers['x-amz-missing-meta'] = String(missing + Number(headers['x-amz-missing-meta'] ?? 0))
}

export interface ErrorPlace {
  readonly id: string
  readonly bucket?: string | undefined
  readonly key?: string | undefined
}

export function errorXml({ code, message, fields }: S3Error, { id, bucket, key }: ErrorPlace): Xml {
  const all = { Key: key || undefined, BucketName: bucket || undefined, ...fields }
  return element('Error', [
    element('Code', code),
    readableElement('Message', message),
    ...Object.entries(all).map(([name, text]) => readableElement(name, text)),
    element('RequestId', id),
  ])
}

async function* nothing(): AsyncGenerator<Uint8Array, void, void> {}

/** `headers` has those of the server, and is completed. */
export function answerOf(response: S3Response, headers: Record<string, string>): WebPage | WebDownload | WebStream {
  const { status = 200, body = '' } = response
  addHeaders(headers, response.headers)
  const stated = headers['content-length']
  if (stated !== undefined) delete headers['content-length']
  if (typeof body === 'string') {
    return body === '' && stated !== undefined
      ? { status, headers, length: Number(stated), pieces: nothing() }
      : { status, headers, body }
  }
  if (body instanceof Uint8Array) return { status, headers, body }
  if ('pieces' in body) {
    const { length, pieces } = body
    return length === undefined ? { status, headers, pieces } : { status, headers, length, pieces }
  }
  headers['content-type'] ??= xmlType
  return { status, headers, body: xmlDeclaration + body.markup }
}
