/** Reads part numbers, and the list of parts in a CompleteMultipartUpload request. */

import { type Checksum, checksumAlgorithms } from '../../../model/objects/attributes.ts'
import { uploadLimits } from '../../../model/objects/uploads.ts'
import { S3Error } from '../errors.ts'
import { unquoted } from '../objects/conditions.ts'
import { fieldsOf, itemsOf, malformed } from '../objects/elements.ts'
import type { XmlElement } from '../xml.ts'

export interface ListedPart {
  readonly number: number
  readonly s3Etag: string
  readonly checksums: readonly Pick<Checksum, 'algorithm' | 'value'>[]
}

const partFields = ['PartNumber', 'ETag', ...checksumAlgorithms.map((one) => `Checksum${one}` as const)] as const

export function parsePartNumber(text: string | undefined): number {
  const number = /^\d+$/.test(text ?? '') ? Number(text) : 0
  if (number >= 1 && number <= uploadLimits.partsMax) return number
  throw new S3Error('InvalidArgument', `The part number must be an integer between 1 and ${uploadLimits.partsMax}`, {
    fields: { ArgumentName: 'partNumber' },
  })
}

function listedPart(part: XmlElement): ListedPart {
  const fields = fieldsOf(part, partFields)
  if (fields.PartNumber === undefined || fields.ETag === undefined) throw malformed('a Part needs PartNumber and ETag')
  return {
    number: parsePartNumber(fields.PartNumber.text.trim()),
    s3Etag: unquoted(fields.ETag.text),
    checksums: checksumAlgorithms.flatMap((algorithm) => {
      // Some clients write an empty element for each algorithm that they do not use.
      const value = fields[`Checksum${algorithm}`]?.text.trim() ?? ''
      return value === '' ? [] : [{ algorithm, value }]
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
