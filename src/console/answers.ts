/** The console's responses. Each forbids third-party content, framing and MIME sniffing. */

import { type ErrorCode, errorTable, type StoreError } from '../model/errors.ts'
import type { WebPage } from '../ports/web.ts'
import type { Refusal } from './protocol.ts'

export const safeHeaders = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'cross-origin-opener-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
  'cache-control': 'no-store',
}

export function json(value: unknown, status = 200, headers: WebPage['headers'] = {}): WebPage {
  return {
    status,
    headers: { ...safeHeaders, ...headers, 'content-type': 'application/json' },
    body: JSON.stringify(value ?? {}),
  }
}

const statuses: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  USAGE: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  CONDITION_FAILED: 403,
  QUOTA_EXCEEDED: 403,
  NOT_FOUND: 404,
  ALREADY_EXISTS: 409,
  CONFLICT: 409,
}

/** 4xx means a bad request. 503 means that the cluster is unavailable and a retry may succeed. */
function httpStatusOf({ code }: StoreError): number {
  return statuses[code] ?? (errorTable[code].retry === 'no' ? 500 : 503)
}

export function refusal(error: StoreError, status = httpStatusOf(error), headers?: WebPage['headers']): WebPage {
  const body: Refusal = { error: { code: error.code, message: error.message } }
  return json(body, status, headers)
}

/** For a person who has opened the console. It is plain text, because it repeats a part of the request. */
export function refusalPage(error: StoreError): WebPage {
  const headers = { ...safeHeaders, 'content-type': 'text/plain; charset=utf-8' }
  return { status: httpStatusOf(error), headers, body: `Holdfast: ${error.message}.\n` }
}

/** The headers of a file that the browser must save and never render, whatever its name and content. */
export function attachmentHeaders(name: string): WebPage['headers'] {
  // Control and direction characters could disguise the extension.
  const shown = name.toWellFormed().replace(/[\p{Cc}\p{Bidi_Control}\\]/gu, '_')
  // RFC 6266: `filename` is the fallback, and `filename*` has the full name.
  const ascii = shown.replace(/[^\w .,()+=@-]/gu, '_')
  const encoded = encodeURIComponent(shown).replace(/['()*]/g, (char) => `%${char.charCodeAt(0).toString(16)}`)
  return {
    ...safeHeaders,
    'content-security-policy': "sandbox; default-src 'none'; frame-ancestors 'none'",
    'content-type': 'application/octet-stream',
    'content-disposition': `attachment; filename="${ascii}"; filename*=UTF-8''${encoded}`,
  }
}
