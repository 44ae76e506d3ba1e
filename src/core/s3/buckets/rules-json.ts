/**
 * Reads lifecycle and CORS rules in the JSON of awscli, or as a list in the SDK's form. The JSON becomes the elements
 * that awscli would send, so the readers of S3's XML decide what it means.
 */

import { StoreError } from '../../../model/errors.ts'
import type { CorsRule, LifecycleRule } from '../../../model/objects/bucket-config.ts'
import { checkBucketChange } from '../../../model/objects/check-settings.ts'
import { formatDate } from '../../auth/dates.ts'
import type { Field } from '../../../model/document-field.ts'
import { S3Error } from '../errors.ts'
import { malformed } from '../objects/elements.ts'
import type { XmlElement } from '../xml.ts'
import { readCorsRule } from './cors-xml.ts'
import { readLifecycleRule } from './lifecycle-xml.ts'

/** A shape of botocore's model. In XML, each item of a list is an element with the list's name in the singular. */
type Shape = 'text' | 'scalar' | 'date' | [Shape] | { readonly [name: string]: Shape }

const tag: Shape = { Key: 'text', Value: 'text' }
const conditions = { Prefix: 'text', ObjectSizeGreaterThan: 'scalar', ObjectSizeLessThan: 'scalar' } as const
const noncurrent = { NoncurrentDays: 'scalar', NewerNoncurrentVersions: 'scalar' } as const
const lifecycleRule: Shape = {
  ID: 'scalar',
  Status: 'text',
  Prefix: 'text',
  Filter: { ...conditions, Tag: tag, And: { ...conditions, Tags: [tag] } },
  Expiration: { Days: 'scalar', Date: 'date', ExpiredObjectDeleteMarker: 'scalar' },
  NoncurrentVersionExpiration: noncurrent,
  AbortIncompleteMultipartUpload: { DaysAfterInitiation: 'scalar' },
  Transitions: [{ Days: 'scalar', Date: 'date', StorageClass: 'text' }],
  NoncurrentVersionTransitions: [{ ...noncurrent, StorageClass: 'text' }],
}
const corsRule: Shape = {
  ID: 'scalar',
  AllowedOrigins: ['text'],
  AllowedMethods: ['text'],
  AllowedHeaders: ['text'],
  ExposeHeaders: ['text'],
  MaxAgeSeconds: 'scalar',
}

/** awscli also takes seconds since 1970, and a time without a zone as UTC. Fewer digits may be a year or a date. */
function isoDate(text: string): string {
  if (/^\d{9,11}$/.test(text)) return formatDate(Number(text) * 1000)
  return text.replace(/^([\d-]+) (?=\d)/, '$1T').replace(/T[\d:.]+$/, '$&Z')
}

function elementOf(name: string, field: Field, shape: Shape): XmlElement {
  if (typeof shape === 'string') {
    const text = field.text()
    // The number 1.10 would select the prefix 1.1.
    if (shape === 'text' && text !== field.value) field.fail('expected text: put the value in quotes')
    return { name, attributes: {}, children: [], text: shape === 'date' ? isoDate(text) : text }
  }
  const members = field.members(Object.keys(shape))
  const children = Object.entries(shape).flatMap(([child, inner]) => {
    const member = members[child]
    if (member === undefined) return []
    if (!Array.isArray(inner)) return [elementOf(child, member, inner)]
    return member.items().map((item) => elementOf(child.slice(0, -1), item, inner[0]))
  })
  return { name, attributes: {}, children, text: '' }
}

function readRules<Rule>(
  setting: 'lifecycle' | 'cors',
  list: Field,
  shape: Shape,
  read: (element: XmlElement, at: number) => Rule,
): Rule[] {
  const rules = list.items().map((item, at) => {
    // The fields of AWS start with a capital letter.
    const isNative = item.entries().every(([name]) => /^[a-z]/.test(name))
    const element = isNative ? undefined : elementOf('the rule', item, shape)
    try {
      const rule = element === undefined ? (item.value as Rule) : read(element, at)
      checkBucketChange({ [setting]: [rule] })
      return rule
    } catch (error) {
      if (!(error instanceof S3Error || error instanceof StoreError)) throw error
      return item.fail(error.message.replace(malformed('').message, '').replace(/^\w+\[0\](\.| is not valid: )/, ''))
    }
  })
  list.check(() => checkBucketChange({ [setting]: rules }))
  return rules
}

function listOf(document: Field, name: string, ...ignored: string[]): Field {
  if (Array.isArray(document.value)) return document
  const list = document.isMapping ? document.members([name, ...ignored])[name] : undefined
  return list ?? document.fail(`expected {"${name}": [...]} or a JSON list of rules`)
}

/** A rule without an id is named after its position, so the same document always gives the same rules. */
export function lifecycleOfJson(document: Field): LifecycleRule[] {
  // awscli prints the second field beside the rules. It affects only transitions.
  const list = listOf(document, 'Rules', 'TransitionDefaultMinimumObjectSize')
  return readRules('lifecycle', list, lifecycleRule, (rule, at) => readLifecycleRule(rule, `rule-${at + 1}`))
}

export function corsOfJson(document: Field): CorsRule[] {
  return readRules('cors', listOf(document, 'CORSRules'), corsRule, readCorsRule)
}
