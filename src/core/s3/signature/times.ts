/** The time formats of signatures, and the checks of a signature's age. */

import { withLastResult } from '../../../base/memo/last-result.ts'
import { formatDate, parseDate } from '../../auth/dates.ts'
import { S3Error } from '../errors.ts'

export const skewMsMax: number = 15 * 60_000
/** The longest life of a SigV4 URL. */
export const expiresSecondsMax: number = 7 * 86_400

export const months: readonly string[] = [
  'Jan',
  'Feb',
  'Mar',
  'Apr',
  'May',
  'Jun',
  'Jul',
  'Aug',
  'Sep',
  'Oct',
  'Nov',
  'Dec',
]

/** Such as `20300131T120000Z`. */
export function formatAmzDate(timeMs: number): string {
  return formatDate(timeMs).replaceAll(/[-:]/g, '')
}

/** NaN unless `text` is like `20300131T120000Z`. */
export function parseAmzDate(text: string): number {
  const at = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/.exec(text)
  return at === null ? Number.NaN : parseDate(`${at[1]}-${at[2]}-${at[3]}T${at[4]}:${at[5]}:${at[6]}Z`)
}

/** NaN unless `text` is like `Thu, 31 Jan 2030 12:00:00 GMT`. */
export function parseHttpDate(text: string): number {
  const at = /^\w{3}, (\d\d?) (\w{3}) (\d{4}) ([\d:]{8}) (?:GMT|UTC|([+-]\d\d)(\d\d))$/.exec(text)
  if (at === null) return Number.NaN
  const month = String(months.indexOf(at[2] as string) + 1).padStart(2, '0')
  const zone = at[5] === undefined ? 'Z' : `${at[5]}:${at[6]}`
  return parseDate(`${at[3]}-${month}-${at[1]?.padStart(2, '0')}T${at[4]}${zone}`)
}

const parseRequestTime = withLastResult((text: string) =>
  text.length === 16 ? parseAmzDate(text) : parseHttpDate(text),
)

/** The time of a request that is signed in its header. Throws AccessDenied or RequestTimeTooSkewed. */
export function checkedRequestTime(text: string | undefined, nowMs: number): number {
  const timeMs = parseRequestTime(text ?? '')
  if (!(timeMs >= 0)) throw new S3Error('AccessDenied', 'AWS authentication requires a valid Date or x-amz-date header')
  if (Math.abs(timeMs - nowMs) <= skewMsMax) return timeMs
  const message = 'The difference between the request time and the current time is too large.'
  const fields = { RequestTime: text ?? '', ServerTime: formatDate(nowMs), MaxAllowedSkewMilliseconds: `${skewMsMax}` }
  throw new S3Error('RequestTimeTooSkewed', message, { fields })
}

/** Throws AccessDenied once a presigned URL has expired. */
export function checkExpiry(expiresMs: number, nowMs: number): void {
  if (nowMs < expiresMs) return
  const fields = { Expires: formatDate(Math.max(0, expiresMs)), ServerTime: formatDate(nowMs) }
  throw new S3Error('AccessDenied', 'Request has expired', { fields })
}
