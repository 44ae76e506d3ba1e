/** Reads and writes a LifecycleConfiguration. The store checks the values of the rules. */

import type { Tags } from '../../../model/objects/attributes.ts'
import type { LifecycleFilter, LifecycleRule } from '../../../model/objects/bucket-config.ts'
import { formatDate, parseDate } from '../../auth/dates.ts'
import { calendarDayMs } from '../../object/expiry.ts'
import { S3Error } from '../errors.ts'
import { element, root, type Xml, type XmlElement } from '../xml.ts'
import { malformed } from '../objects/elements.ts'
import { Fields, present } from './fields.ts'

const conditionNames = ['Prefix', 'Tag', 'ObjectSizeGreaterThan', 'ObjectSizeLessThan'] as const
const actionNames = ['Expiration', 'NoncurrentVersionExpiration', 'AbortIncompleteMultipartUpload'] as const
const transitionNames = ['Transition', 'NoncurrentVersionTransition'] as const

function readTags(elements: readonly XmlElement[]): Tags | undefined {
  const tags = new Map<string, string>()
  for (const tag of elements) {
    const fields = new Fields(tag, ['Key', 'Value'])
    const key = fields.text('Key') ?? fields.missing('Key')
    if (tags.has(key)) throw new S3Error('InvalidRequest', 'Duplicate Tag Keys are not allowed.')
    tags.set(key, fields.text('Value') ?? '')
  }
  return tags.size === 0 ? undefined : Object.fromEntries(tags)
}

function readFilter(filter: XmlElement): LifecycleFilter {
  if (filter.children.length > 1) throw malformed('put several conditions of a Filter inside And')
  const fields = new Fields(new Fields(filter, [...conditionNames, 'And']).one('And') ?? filter, conditionNames)
  return present({
    prefix: fields.text('Prefix'),
    tags: readTags(fields.all('Tag')),
    sizeAbove: fields.integer('ObjectSizeGreaterThan'),
    sizeBelow: fields.integer('ObjectSizeLessThan'),
  })
}

function readMidnight(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const atMs = text.includes('-') ? parseDate(text.trim()) : Number.NaN
  if (Number.isNaN(atMs)) throw malformed('Date must be in ISO 8601 format')
  if (atMs % calendarDayMs !== 0) throw new S3Error('InvalidArgument', "'Date' must be at midnight GMT.")
  return atMs
}

function readExpiration(expiration: XmlElement | undefined): Partial<LifecycleRule> {
  if (expiration === undefined) return {}
  const fields = new Fields(expiration, ['Days', 'Date', 'ExpiredObjectDeleteMarker'])
  const time = present({ expireDays: fields.integer('Days'), expireAtMs: readMidnight(fields.text('Date')) })
  const markers = fields.flag('ExpiredObjectDeleteMarker')
  const times = Object.keys(time).length
  if (times === 0 && markers !== undefined) return { expireDeleteMarkers: markers }
  if (times === 1 && markers !== true) return time
  throw malformed('Expiration needs exactly one of Days, Date and ExpiredObjectDeleteMarker')
}

function readNoncurrent(expiration: XmlElement | undefined): Partial<LifecycleRule> {
  if (expiration === undefined) return {}
  const fields = new Fields(expiration, ['NoncurrentDays', 'NewerNoncurrentVersions'])
  return present({
    noncurrentDays: fields.integer('NoncurrentDays') ?? fields.missing('NoncurrentDays'),
    noncurrentKept: fields.integer('NewerNoncurrentVersions'),
  })
}

function readAbort(abort: XmlElement | undefined): Partial<LifecycleRule> {
  if (abort === undefined) return {}
  const fields = new Fields(abort, ['DaysAfterInitiation'])
  return { abortUploadDays: fields.integer('DaysAfterInitiation') ?? fields.missing('DaysAfterInitiation') }
}

/** An invalid transition gets the error that S3 gives, and a valid one 501. */
function refuseTransition(transition: XmlElement): never {
  const names = ['Days', 'Date', 'NoncurrentDays', 'NewerNoncurrentVersions', 'StorageClass'] as const
  readMidnight(new Fields(transition, names).text('Date'))
  throw new S3Error(
    'NotImplemented',
    `${transition.name} is not implemented: all data is kept as in one storage class.`,
  )
}

export function readLifecycleRule(rule: XmlElement, defaultId: string): LifecycleRule {
  const fields = new Fields(rule, ['ID', 'Status', 'Prefix', 'Filter', ...actionNames, ...transitionNames])
  const [prefix, filter] = [fields.text('Prefix'), fields.one('Filter')]
  if (prefix !== undefined && filter !== undefined) throw malformed('a Rule has either Prefix or Filter')
  const read: LifecycleRule = {
    id: fields.text('ID') || defaultId,
    enabled: (fields.choice('Status', ['Enabled', 'Disabled']) ?? fields.missing('Status')) === 'Enabled',
    filter: filter === undefined ? present({ prefix }) : readFilter(filter),
    ...(prefix === undefined ? {} : { legacyPrefix: true }),
    ...readExpiration(fields.one('Expiration')),
    ...readNoncurrent(fields.one('NoncurrentVersionExpiration')),
    ...readAbort(fields.one('AbortIncompleteMultipartUpload')),
  }
  for (const name of transitionNames) fields.all(name).forEach(refuseTransition)
  if (actionNames.some((name) => fields.one(name) !== undefined)) return read
  throw new S3Error('InvalidRequest', 'At least one action needs to be specified in a rule.')
}

/** A rule without an id gets `idPrefix` and its position. */
export function readLifecycle(document: XmlElement, idPrefix: string): LifecycleRule[] {
  const fields = new Fields(document, ['Rule'])
  const rules = fields.all('Rule').map((rule, at) => readLifecycleRule(rule, `${idPrefix}-${at + 1}`))
  return rules.length === 0 ? fields.missing('Rule') : rules
}

/** An element with the children that have a value. Without any, it is left out. */
function group(name: string, values: Readonly<Record<string, string | number | boolean | undefined>>): Xml {
  const children = Object.entries(present(values)).map(([child, value]) => element(child, value))
  return element(name, children.length === 0 ? undefined : children)
}

function filterXml({ prefix, tags = {}, sizeAbove, sizeBelow }: LifecycleFilter): Xml {
  const conditions = [
    element('Prefix', prefix),
    ...Object.entries(tags).map(([key, value]) => group('Tag', { Key: key, Value: value })),
    element('ObjectSizeGreaterThan', sizeAbove),
    element('ObjectSizeLessThan', sizeBelow),
  ].filter(({ markup }) => markup !== '')
  return element('Filter', conditions.length > 1 ? element('And', conditions) : conditions)
}

function ruleXml(rule: LifecycleRule): Xml {
  const isLegacy = rule.legacyPrefix === true && Object.keys(rule.filter).every((name) => name === 'prefix')
  return element('Rule', [
    element('ID', rule.id),
    isLegacy ? element('Prefix', rule.filter.prefix ?? '') : filterXml(rule.filter),
    element('Status', rule.enabled ? 'Enabled' : 'Disabled'),
    group('Expiration', {
      Days: rule.expireDays,
      Date: rule.expireAtMs === undefined ? undefined : formatDate(rule.expireAtMs),
      ExpiredObjectDeleteMarker: rule.expireDeleteMarkers,
    }),
    group('NoncurrentVersionExpiration', {
      NoncurrentDays: rule.noncurrentDays,
      NewerNoncurrentVersions: rule.noncurrentKept,
    }),
    group('AbortIncompleteMultipartUpload', { DaysAfterInitiation: rule.abortUploadDays }),
  ])
}

export function lifecycleXml(rules: readonly LifecycleRule[]): Xml {
  return root('LifecycleConfiguration', rules.map(ruleXml))
}
