/** Evaluates the conditional headers of a read, in the order of RFC 9110, section 13.2.2. */

import { parseDate } from '../../auth/dates.ts'
import { S3Error } from '../errors.ts'
import type { RequestHeaders } from './header-text.ts'

export interface Validators {
  readonly s3Etag: string
  readonly modifiedMs: number
}

const months = 'JanFebMarAprMayJunJulAugSepOctNovDec'

/** Reads `Sun, 06 Nov 1994 08:49:37 GMT`, also with a numeric zone or a day of one digit. NaN for other text. */
export function parseHttpDate(text: string | undefined): number {
  const parts = /^\w{3}, (\d\d?) ([A-Z][a-z]{2}) (\d{4}) ([\d:]{8}) (?:GMT|UTC|([+-]\d\d)(\d\d))$/.exec(text ?? '')
  if (parts === null) return Number.NaN
  const [, day = '', name = '', year, time, hours = '+00', minutes = '00'] = parts
  const month = String(months.indexOf(name) / 3 + 1)
  return parseDate(`${year}-${month.padStart(2, '0')}-${day.padStart(2, '0')}T${time}${hours}:${minutes}`)
}

/** Clients send ETags with and without quotes. */
export function unquoted(etag: string): string {
  return etag.trim().replace(/^"(.*)"$/, '$1')
}

/** `list` is `*` or ETags with commas between them. Only `If-None-Match` accepts a weak ETag. */
export function matchesEtag(list: string, s3Etag: string, acceptsWeak = false): boolean {
  return list.split(',').some((item) => {
    const etag = unquoted(acceptsWeak ? item.trim().replace(/^W\//, '') : item)
    return etag === '*' || etag === s3Etag
  })
}

export function preconditionFailed(header: string): S3Error {
  return new S3Error('PreconditionFailed', 'At least one of the pre-conditions you specified did not hold', {
    fields: { Condition: header },
  })
}

/** `Last-Modified` has no fraction, so the dates that clients send back have none. */
function wholeSeconds(timeMs: number): number {
  return timeMs - (timeMs % 1000)
}

/**
 * The name of the first condition that does not hold. `prefix` selects the headers of a copy source. A date that cannot
 * be read is ignored, as HTTP requires.
 */
export function failedCondition(
  headers: RequestHeaders,
  { s3Etag, modifiedMs }: Validators,
  prefix = '',
): 'If-Match' | 'If-Unmodified-Since' | 'If-None-Match' | 'If-Modified-Since' | undefined {
  const match = headers[`${prefix}if-match`]
  if (match !== undefined) {
    if (!matchesEtag(match, s3Etag)) return 'If-Match'
  } else if (wholeSeconds(modifiedMs) > parseHttpDate(headers[`${prefix}if-unmodified-since`])) {
    return 'If-Unmodified-Since'
  }
  const noneMatch = headers[`${prefix}if-none-match`]
  if (noneMatch !== undefined) return matchesEtag(noneMatch, s3Etag, true) ? 'If-None-Match' : undefined
  const isUnchanged = wholeSeconds(modifiedMs) <= parseHttpDate(headers[`${prefix}if-modified-since`])
  return isUnchanged ? 'If-Modified-Since' : undefined
}

/** False if `If-Range` names another version. The client then gets the whole object, not a piece of a different one. */
export function rangeApplies(ifRange: string | undefined, { s3Etag, modifiedMs }: Validators): boolean {
  return ifRange === undefined || unquoted(ifRange) === s3Etag || parseHttpDate(ifRange) === wholeSeconds(modifiedMs)
}
