/** Reads the XML body of a request. Entities of a DTD are never expanded, and size and depth are bounded. */

import { XmlElement as ParsedElement, parseXml as parse, XmlText } from '@rgrove/parse-xml'
import { fromUtf8 } from '../../../base/bytes.ts'
import { S3Error } from '../errors.ts'
import type { XmlElement } from '../xml.ts'

/** The largest documents list 10,000 parts with checksums, or 1,000 keys of 1,024 bytes. */
export const xmlLimits = { bytes: 4 * 1024 * 1024, tags: 120_000, depth: 32 } as const

function malformed(why: string): S3Error {
  const message = 'The XML you provided was not well-formed or did not validate against our published schema'
  return new S3Error('MalformedXML', `${message}: ${why}`)
}

function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1)
}

function treeOf(parsed: ParsedElement, depth: number): XmlElement {
  if (depth > xmlLimits.depth) throw malformed(`it is nested more than ${xmlLimits.depth} deep`)
  const children: XmlElement[] = []
  let text = ''
  for (const child of parsed.children) {
    if (child instanceof ParsedElement) children.push(treeOf(child, depth + 1))
    else if (child instanceof XmlText) text += child.text
  }
  const attributes = Object.entries(parsed.attributes).map(([name, value]) => [localName(name), value] as const)
  return { name: localName(parsed.name), attributes: Object.fromEntries(attributes), children, text }
}

/** A tree takes a hundred times the memory of its shortest tags, so they are counted before it is built. */
function checkTags(text: string): void {
  let tags = 0
  for (let at = text.indexOf('<'); at >= 0; at = text.indexOf('<', at + 1)) tags++
  if (tags > xmlLimits.tags) throw malformed(`it has more than ${xmlLimits.tags} tags`)
}

/** Throws MalformedXML unless `bytes` is a document in UTF-8 with this root. */
export function parseXml(bytes: Uint8Array, root: string): XmlElement {
  if (bytes.length > xmlLimits.bytes) throw malformed(`it is longer than ${xmlLimits.bytes} bytes`)
  const text = fromUtf8(bytes)
  if (text === undefined) throw malformed('it is not UTF-8')
  checkTags(text)
  let parsed: ParsedElement | null
  try {
    parsed = parse(text).root
  } catch (error) {
    // The parser is recursive.
    if (error instanceof RangeError) throw malformed(`it is nested more than ${xmlLimits.depth} deep`)
    throw malformed((error as Error).message.split('\n', 1)[0]?.slice(0, 200) ?? '')
  }
  if (parsed === null || localName(parsed.name) !== root) throw malformed(`its root is not ${root}`)
  return treeOf(parsed, 1)
}
