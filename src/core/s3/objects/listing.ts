/** Reads the paging parameters of listings, and encodes their keys and continuation tokens. */

import { fromHex, fromUtf8, toHex, utf8 } from '../../../base/bytes.ts'
import { limits } from '../../../model/limits.ts'
import { S3Error } from '../errors.ts'

function invalid(name: string, message: string): S3Error {
  return new S3Error('InvalidArgument', message, { fields: { ArgumentName: name } })
}

/** Reads a parameter such as `part-number-marker`. */
export function countOf(name: string, text: string): number {
  if (/^\d+$/.test(text) && Number(text) < 2 ** 31) return Number(text)
  throw invalid(name, `${name} must be an integer between 0 and 2147483647`)
}

/** Reads a parameter such as `max-keys`. A larger number than a page holds is lowered. */
export function pageLimitOf(name: string, text: string | undefined): number {
  return text === undefined || text === '' ? limits.listPageMax : Math.min(countOf(name, text), limits.listPageMax)
}

/** A space becomes `%20`, which both URL decoders and form decoders understand. Slashes stay. */
function urlEncoded(text: string): string {
  if (/^[\w./-]*$/.test(text)) return text
  return encodeURIComponent(text)
    .replaceAll('%2F', '/')
    .replaceAll(/[!'()]/g, (one) => `%${one.charCodeAt(0).toString(16)}`)
}

/** How keys, prefixes, delimiters and markers are written for this `encoding-type`. */
export function keyEncoder(encodingType: string | undefined): (text: string) => string {
  if (encodingType === undefined) return (text) => text
  if (encodingType === 'url') return urlEncoded
  throw invalid('encoding-type', 'Invalid Encoding Method specified in Request')
}

/** A token holds the last key of its page, so any gateway can continue the listing. */
export function continuationToken(after: string): string {
  return `k${toHex(utf8(after))}`
}

export function keyOfToken(token: string): string {
  const bytes = token.startsWith('k') ? fromHex(token.slice(1)) : undefined
  const key = bytes && fromUtf8(bytes)
  if (key === undefined) throw invalid('continuation-token', 'The continuation token provided is incorrect')
  return key
}
