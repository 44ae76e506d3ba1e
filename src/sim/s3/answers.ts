/** The requests and answers of the simulated S3 store. */

import { utf8 } from '../../base/bytes.ts'
import { formatDate } from '../../core/auth/dates.ts'
import { months } from '../../core/s3/signature/times.ts'
import { element, type Xml } from '../../core/s3/xml.ts'
import type { HttpHeaders, HttpRequest } from '../../ports/http/client.ts'

export interface MemoryRequest {
  readonly method: HttpRequest['method']
  readonly bucket: string
  /** Empty for a request to the bucket. */
  readonly key: string
  readonly query: ReadonlyMap<string, string>
  readonly headers: HttpHeaders
  readonly body: Uint8Array
}

export interface Answer {
  readonly status: number
  readonly headers?: HttpHeaders
  readonly body?: Uint8Array
  /** It has no Content-Length. */
  readonly isChunked?: boolean
}

export function xmlAnswer({ markup }: Xml, status = 200): Answer {
  return { status, body: utf8(`<?xml version="1.0" encoding="UTF-8"?>\n${markup}`) }
}

export function errorAnswer(status: number, code: string, ...fields: Xml[]): Answer {
  return xmlAnswer(element('Error', [element('Code', code), ...fields]), status)
}

export function isoTime(timeMs: number): string {
  return formatDate(timeMs).replace('Z', `.${String(timeMs % 1000).padStart(3, '0')}Z`)
}

export function httpTime(timeMs: number): string {
  const [year, month, day, time] = formatDate(timeMs).split(/[-TZ]/)
  const weekday = ['Thu', 'Fri', 'Sat', 'Sun', 'Mon', 'Tue', 'Wed'][Math.floor(timeMs / 86_400_000) % 7]
  return `${weekday}, ${day} ${months[Number(month) - 1]} ${year} ${time} GMT`
}
