/** Reads the XML of another store leniently: stores add elements of their own, and those are ignored. */

import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import { StoreError } from '../../../model/errors.ts'
import { byteText } from '../request/uri.ts'
import { parseXml } from '../request/xml-reader.ts'
import type { XmlElement } from '../xml.ts'

/** Text from another store, shortened and without the characters that control a terminal or reorder a line. */
export function remoteText(text: string, lengthMax = 200): string {
  const shown = text.length > lengthMax ? `${text.slice(0, lengthMax)}...` : text
  return shown.toWellFormed().replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, ' ')
}

/** The error for an answer that S3 does not allow. */
export function invalidAnswer(why: string): StoreError {
  return new StoreError('CORRUPT', `the answer is not valid: ${remoteText(why)}`, { outcome: 'unknown' })
}

/** The name of the root element, or undefined if the bytes do not start like XML. */
export function rootName(bytes: Uint8Array): string | undefined {
  // A store sends white space while it completes an upload.
  const start = bytes.findIndex((byte, at) => byte === 0x3c && bytes[at + 1] !== 0x3f && bytes[at + 1] !== 0x21)
  return start < 0 ? undefined : /^<(?:\w+:)?(\w+)/.exec(byteText(bytes.subarray(start, start + 100)))?.[1]
}

/** Unicode reserves the 32 code points from here for a program's internal use. */
const placeholders = 0xfdd0

function withControls(element: XmlElement): XmlElement {
  const text = element.text.replaceAll(/[\ufdd0-\ufdef]/g, (one) =>
    String.fromCharCode(one.charCodeAt(0) - placeholders),
  )
  return { ...element, text, children: element.children.map(withControls) }
}

/** Ceph RGW writes a control character in a marker as a reference, such as `&#x01;`, which XML 1.0 forbids. */
function parseLeniently(bytes: Uint8Array, root: string): XmlElement {
  try {
    return parseXml(bytes, root)
  } catch (error) {
    const text = fromUtf8(bytes)
    if (text === undefined || /[\ufdd0-\ufdef]/.test(text)) throw error
    const placeholder = (_: string, hex: string): string => String.fromCharCode(placeholders + Number.parseInt(hex, 16))
    return withControls(parseXml(utf8(text.replaceAll(/&#x([01]?[\da-f]);/gi, placeholder)), root))
  }
}

/** Throws CORRUPT. */
export function readDocument(bytes: Uint8Array): XmlElement {
  const root = rootName(bytes)
  if (root === undefined) throw invalidAnswer('it is not XML, so this may not be an S3 endpoint')
  try {
    return parseLeniently(bytes.subarray(bytes.indexOf(0x3c)), root)
  } catch (error) {
    throw invalidAnswer(`its XML cannot be read${/: .*/.exec((error as Error).message)?.[0] ?? ''}`)
  }
}

export function childOf(parent: XmlElement | undefined, name: string): XmlElement | undefined {
  return parent?.children.find((child) => child.name === name)
}

export function childrenOf(parent: XmlElement | undefined, name: string): XmlElement[] {
  return parent?.children.filter((child) => child.name === name) ?? []
}

/** Undefined if the child is absent or empty. */
export function textOf(parent: XmlElement | undefined, name: string): string | undefined {
  return childOf(parent, name)?.text || undefined
}

export function requiredText(parent: XmlElement, name: string): string {
  const text = textOf(parent, name)
  if (text === undefined) throw invalidAnswer(`${parent.name} has no ${name}`)
  return text
}

export function checkRoot(document: XmlElement, ...names: readonly string[]): XmlElement {
  if (names.includes(document.name)) return document
  throw invalidAnswer(`it is ${document.name} instead of ${names[0]}, so this may not be an S3 endpoint`)
}

export function unquoted(etag: string): string {
  return etag.replaceAll(/^(W\/)?"|"$/g, '')
}
