/**
 * Converts between header values, which hold one byte in each character, and the Unicode text that the store keeps.
 *
 * UTF-8 is decoded, so that native clients read the same text. Any other value keeps its bytes above 0x7f as the
 * private-use characters U+F780 to U+F7FF. Either way, an S3 client gets back the bytes that it sent.
 */

import { fromUtf8, utf8 } from '../../../base/bytes.ts'

/** Names are in lower case. */
export type RequestHeaders = Readonly<Record<string, string | undefined>>

const rawByteBase = 0xf700
const printable = /^[\t -~]*$/

export function textOfHeader(value: string): string {
  if (printable.test(value)) return value
  const text = fromUtf8(Uint8Array.from(value, (one) => one.charCodeAt(0)))
  if (text !== undefined && !/[\uf780-\uf7ff]/.test(text)) return text
  return value.replaceAll(/[\x80-\xff]/g, (one) => String.fromCharCode(rawByteBase + one.charCodeAt(0)))
}

/** False for text with a control character, which could end the header. */
export function fitsHeader(text: string): boolean {
  return !/[^\t -~\x80-\uffff]/.test(text)
}

const bytesOf = (text: string): string => Array.from(utf8(text), (byte) => String.fromCharCode(byte)).join('')

/** Text that does not fit a header becomes an encoded word of RFC 2047, as in S3. */
export function headerOfText(text: string): string {
  if (printable.test(text)) return text
  if (!fitsHeader(text)) {
    const hex = (one: string): string => `=${one.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
    return `=?UTF-8?Q?${bytesOf(text).replaceAll(/[^A-Za-z0-9]/g, hex)}?=`
  }
  return text.replaceAll(/([\uf780-\uf7ff])|[^\uf780-\uf7ff]+/g, (run, raw: string | undefined) =>
    raw === undefined ? bytesOf(run) : String.fromCharCode(raw.charCodeAt(0) - rawByteBase),
  )
}

/** Decodes the UTF-8 words of RFC 2047 in a value. A malformed word stays as it is. */
export function textOfEncodedWords(value: string): string {
  const byteOf = (code: string): string => String.fromCharCode(Number.parseInt(code.slice(1), 16))
  return value.replaceAll(/=\?utf-8\?([bq])\?([^?\s]*)\?=(?:\s+(?==\?))?/gi, (word, kind: string, text: string) => {
    try {
      return textOfHeader(/b/i.test(kind) ? atob(text) : text.replaceAll('_', ' ').replaceAll(/=[\da-f]{2}/gi, byteOf))
    } catch {
      return word
    }
  })
}

/** Decodes the percent escapes in a header value. Undefined if they are malformed or not UTF-8. */
export function percentDecoded(value: string): string | undefined {
  try {
    return decodeURIComponent(value.replaceAll(/[\x80-\xff]/g, (one) => `%${one.charCodeAt(0).toString(16)}`))
  } catch {
    return undefined
  }
}
