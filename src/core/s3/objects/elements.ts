/** Reads the children of an XML element strictly, so that no part of a request is accepted and then ignored. */

import { S3Error } from '../errors.ts'
import type { XmlElement } from '../xml.ts'

export function malformed(problem: string): S3Error {
  return new S3Error('MalformedXML', `The XML does not match the schema: ${problem}`)
}

/** The children by name. Each may appear once, and no other may. */
export function fieldsOf<Name extends string>(
  parent: XmlElement,
  names: readonly Name[],
): Partial<Record<Name, XmlElement>> {
  const fields: Partial<Record<Name, XmlElement>> = {}
  for (const child of parent.children) {
    const name = names.find((one) => one === child.name)
    if (name === undefined || fields[name] !== undefined) throw malformed(`unexpected ${child.name} in ${parent.name}`)
    fields[name] = child
  }
  return fields
}

/** The children, which must all have this name. */
export function itemsOf(parent: XmlElement, name: string): readonly XmlElement[] {
  const other = parent.children.find((child) => child.name !== name)
  if (other !== undefined) throw malformed(`unexpected ${other.name} in ${parent.name}`)
  return parent.children
}
