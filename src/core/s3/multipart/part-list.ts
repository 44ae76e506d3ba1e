/** Reads part numbers, and the list of parts in a CompleteMultipartUpload request. */

import type { Checksum } from '../../../model/objects/attributes.ts'
import { uploadLimits } from '../../../model/objects/uploads.ts'
import { S3Error } from '../errors.ts'
import { unquoted } from '../objects/conditions.ts'
import { fieldsOf, itemsOf, malformed } from '../objects/elements.ts'
import { checksumAlgorithmOf } from '../request/checksums.ts'
import type { XmlElement } from '../xml.ts'

export interface ListedPart {
  readonly number: number
  readonly s3Etag: string
  readonly checksums: readonly Pick<Checksum, 'algorithm' | 'value'>[]
}

const checksumElement = 'Checksum'

export function parsePartNumber(text: string | undefined): number {
  const number = /^\d+$/.test(text ?? '') ? Number(text) : 0
  if (number >= 1 && number <= uploadLimits.partsMax) return number
  throw new S3Error('InvalidArgument', `The part number must be an integer between 1 and ${uploadLimits.partsMax}`, {
    fields: { ArgumentName: 'partNumber' },
  })
}

function listedPart(part: XmlElement): ListedPart {
  const sums = part.children.filter(({ name }) => name.startsWith(checksumElement))
  const { PartNumber, ETag } = fieldsOf(part, ['PartNumber', 'ETag', ...sums.map(({ name }) => name)])
  if (PartNumber === undefined || ETag === undefined) throw malformed('a Part needs PartNumber and ETag')
  return {
    number: parsePartNumber(PartNumber.text.trim()),
    s3Etag: unquoted(ETag.text),
    checksums: sums.flatMap(({ name, text }) => {
      // Some clients write an empty element for each algorithm that they do not use.
      const value = text.trim()
      return value === '' ? [] : [{ algorithm: checksumAlgorithmOf(name.slice(checksumElement.length)), value }]
    }),
  }
}

export function parsePartList(document: XmlElement): ListedPart[] {
  const parts = itemsOf(document, 'Part').map(listedPart)
  if (parts.length === 0) throw malformed('the list needs at least one Part')
  if (parts.some(({ number }, i) => number <= (parts[i - 1]?.number ?? 0))) {
    throw new S3Error('InvalidPartOrder', 'The list of parts must be in ascending order of their numbers')
  }
  return parts
}
