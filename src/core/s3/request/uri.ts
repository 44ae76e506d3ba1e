/**
 * The percent-encoding of S3. A path is decoded once and never normalized: `//`, `.` and `..` are parts of keys.
 *
 * Raw text, as HTTP delivers it, holds one byte in each character.
 */

import { utf8 } from '../../../base/bytes.ts'
import { S3Error } from '../errors.ts'

export type QueryPair = readonly [name: string, value: string]

function percent(character: string): string {
  return `%${character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
}

/** A `+` stays a plus. Throws InvalidURI unless the bytes are UTF-8. */
export function decodePath(raw: string): string {
  if (!/[%\u0080-\u00ff]/.test(raw)) return raw
  try {
    return decodeURIComponent(raw.replaceAll(/[\u0080-\u00ff]/g, percent))
  } catch {
    throw new S3Error('InvalidURI', "Couldn't parse the specified URI.")
  }
}

/** Decodes the text after `?`, where `+` is a space. A name without `=` has the empty value. */
export function parseQuery(raw: string): QueryPair[] {
  const pairs: QueryPair[] = []
  if (raw === '') return pairs
  for (const part of raw.replaceAll('+', ' ').split('&')) {
    const at = part.indexOf('=')
    if (at >= 0) pairs.push([decodePath(part.slice(0, at)), decodePath(part.slice(at + 1))])
    else if (part !== '') pairs.push([decodePath(part), ''])
  }
  return pairs
}

/** Encodes all but letters, digits and `-._~`, as signatures require. */
export function uriEncode(text: string, keepsSlash = false): string {
  if ((keepsSlash ? /^[\w.~/-]*$/ : /^[\w.~-]*$/).test(text)) return text
  const encoded = encodeURIComponent(text.toWellFormed()).replaceAll(/[!'()*]/g, percent)
  return keepsSlash ? encoded.replaceAll('%2F', '/') : encoded
}

/** One character for each byte. */
export function byteText(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return text
}

/** The UTF-8 bytes of `text` as raw text, which is how a header carries it. */
export function rawText(text: string): string {
  return /[\u0080-\uffff]/.test(text) ? byteText(utf8(text)) : text
}
