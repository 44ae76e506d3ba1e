/** Reads and writes the tags of objects and buckets, as XML and as the `x-amz-tagging` header. */

import { compareBytes, utf8 } from '../../../base/bytes.ts'
import type { Tags } from '../../../model/objects/attributes.ts'
import { S3Error } from '../errors.ts'
import { element, root, type Xml, type XmlElement } from '../xml.ts'
import { fieldsOf, itemsOf, malformed } from './elements.ts'
import { percentDecoded } from './header-text.ts'

export const objectTagsMax = 10
export const bucketTagsMax = 50
const keyLengthMax = 128
const valueLengthMax = 256

type Pair = readonly [key: string, value: string]

function tagsOf(pairs: readonly Pair[], countMax: number): Tags {
  const invalid = (message: string): S3Error => new S3Error('InvalidTag', message)
  if (pairs.length > countMax) throw invalid(`A tag set can have at most ${countMax} tags`)
  for (const [key, value] of pairs) {
    if (key === '' || key.length > keyLengthMax) throw invalid(`A tag key has 1 to ${keyLengthMax} characters`)
    if (value.length > valueLengthMax) throw invalid(`A tag value has at most ${valueLengthMax} characters`)
    if (/\p{Cc}/u.test(key + value)) throw invalid('A tag cannot have control characters')
    if (key.startsWith('aws:')) throw invalid('Tag keys that start with "aws:" are reserved')
  }
  const tags = Object.fromEntries(pairs)
  if (Object.keys(tags).length < pairs.length) throw invalid('Cannot provide multiple tags with the same key')
  return tags
}

/** Reads a `Tagging` document. */
export function tagsOfXml(tagging: XmlElement, countMax = objectTagsMax): Tags {
  const { TagSet } = fieldsOf(tagging, ['TagSet'])
  if (TagSet === undefined) throw malformed('Tagging needs a TagSet')
  const pairs = itemsOf(TagSet, 'Tag').map((tag): Pair => {
    const { Key, Value } = fieldsOf(tag, ['Key', 'Value'])
    if (Key === undefined || Value === undefined) throw malformed('a Tag needs a Key and a Value')
    return [Key.text, Value.text]
  })
  return tagsOf(pairs, countMax)
}

/** Reads `key=value&key=value`. Undefined without tags: some clients always send the header. */
export function tagsOfHeader(header: string | undefined): Tags | undefined {
  if (header === undefined) return undefined
  const items = header.split('&').filter((item) => item !== '')
  const pairs = items.map((item): Pair => {
    const [name = '', ...rest] = item.replaceAll('+', ' ').split('=')
    const [key, value] = [percentDecoded(name), percentDecoded(rest.join('='))]
    if (key !== undefined && value !== undefined) return [key, value]
    throw new S3Error('InvalidArgument', 'x-amz-tagging must be URL-encoded UTF-8')
  })
  return pairs.length === 0 ? undefined : tagsOf(pairs, objectTagsMax)
}

/** A `Tagging` document, sorted by key. */
export function taggingXml(tags: Tags | undefined): Xml {
  const sorted = Object.entries(tags ?? {}).sort(([a], [b]) => compareBytes(utf8(a), utf8(b)))
  const items = sorted.map(([key, value]) => element('Tag', [element('Key', key), element('Value', value)]))
  return root('Tagging', element('TagSet', items))
}
