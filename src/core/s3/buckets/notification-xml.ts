/** Reads and writes a NotificationConfiguration. */

import {
  arnPattern,
  type EventType,
  eventTypes,
  minioEventPattern,
  type NotificationRule,
  type RuleElement,
  ruleElements,
} from '../../../model/replication/webhooks.ts'
import { S3Error } from '../errors.ts'
import { element, root, type Xml, type XmlElement } from '../xml.ts'
import { Fields, present } from './fields.ts'

type Filters = Partial<Record<'prefix' | 'suffix' | 'encodedPrefix' | 'encodedSuffix', string>>

/** The escapes of one character: an ASCII byte, or a leading byte of UTF-8 with its continuation bytes. */
const escapedCharacter = /%[0-7][\da-f]|%[c-f][\da-f](?:%[89ab][\da-f]){1,3}/gi

/** S3's filters are URL-encoded, with `+` for a space. An escape that encodes no character stands for itself. */
function decodeFilter(encoded: string): string {
  return encoded.replaceAll('+', ' ').replace(escapedCharacter, (escapes) => {
    try {
      return decodeURIComponent(escapes)
    } catch {
      return escapes
    }
  })
}

/** A text that decodes to `plain`, so that a client which puts back what it has read changes no rule. */
function encodeFilter(plain: string | undefined, given = plain): string | undefined {
  if (given !== undefined && decodeFilter(given) === plain) return given
  return plain?.replace(/[%+]/g, encodeURIComponent)
}

/** MinIO's filters are plain text, in which a `*` beside the rest of the key adds nothing. */
const minioFilters = {
  prefix: (given: string): string => given.replace(/\*$/, ''),
  suffix: (given: string): string => given.replace(/^\*/, ''),
}

/** Reads the filters of a rule from `readNotifications` again, as MinIO does. */
export function withMinioFilters(rule: NotificationRule): NotificationRule {
  const { encodedPrefix, encodedSuffix, ...rest } = rule
  const [givenPrefix, givenSuffix] = [encodedPrefix ?? rule.prefix, encodedSuffix ?? rule.suffix]
  const prefix = givenPrefix && minioFilters.prefix(givenPrefix)
  const suffix = givenSuffix && minioFilters.suffix(givenSuffix)
  return {
    ...rest,
    ...present({ prefix, encodedPrefix: prefix === givenPrefix ? undefined : givenPrefix }),
    ...present({ suffix, encodedSuffix: suffix === givenSuffix ? undefined : givenSuffix }),
  }
}

function shownFilter(rule: NotificationRule, name: 'prefix' | 'suffix', given: string | undefined): string | undefined {
  const plain = rule[name]
  if (rule.webhook === undefined) return encodeFilter(plain, given)
  return given !== undefined && minioFilters[name](given) === plain ? given : plain
}

function readFilter(filter: XmlElement | undefined): Filters {
  const key = filter && new Fields(filter, ['S3Key']).one('S3Key')
  const found: Filters = {}
  for (const rule of key === undefined ? [] : new Fields(key, ['FilterRule']).all('FilterRule')) {
    const fields = new Fields(rule, ['Name', 'Value'])
    const name = (fields.text('Name') ?? fields.missing('Name')).trim().toLowerCase()
    if (name !== 'prefix' && name !== 'suffix') {
      throw new S3Error('InvalidArgument', 'The name of a filter rule must be prefix or suffix.')
    }
    if (found[name] !== undefined) throw new S3Error('InvalidArgument', `A filter cannot have more than one ${name}.`)
    const given = fields.text('Value') ?? fields.missing('Value')
    found[name] = decodeFilter(given)
    if (found[name] !== given) found[name === 'prefix' ? 'encodedPrefix' : 'encodedSuffix'] = given
  }
  return found
}

function readEvent(text: string): EventType {
  const event = eventTypes.find((type) => type === text)
  if (event !== undefined) return event
  throw unsupportedEvent()
}

export function unsupportedEvent(): S3Error {
  return new S3Error('InvalidArgument', `The event is not supported for notifications: use ${eventTypes.join(', ')}.`)
}

function readRule(rule: XmlElement, kind: RuleElement, defaultId: string): NotificationRule {
  const fields = new Fields(rule, ['Id', 'Event', 'Filter', kind])
  const arn = (fields.text(kind) ?? fields.missing(kind)).trim()
  if (!arnPattern.test(arn))
    throw new S3Error('InvalidArgument', 'The ARN is not valid: use arn:holdfast:sqs:::WEBHOOK.')
  const types = fields.texts('Event').map((text) => text.trim())
  if (types.length === 0) fields.missing('Event')
  const minioEvents = types.filter((type) => minioEventPattern.test(type))
  const events = types.filter((type) => !minioEventPattern.test(type)).map(readEvent)
  const id = fields.text('Id') || defaultId
  return {
    id,
    arn,
    events,
    ...(minioEvents.length > 0 && { minioEvents }),
    ...readFilter(fields.one('Filter')),
    ...present({ element: kind === 'Queue' ? undefined : kind }),
  }
}

/** A rule without an id gets one that starts with `idPrefix`. The result is empty if notifications are to be switched off. */
export function readNotifications(document: XmlElement, idPrefix: string): NotificationRule[] {
  const fields = new Fields(document, [
    ...ruleElements.map((kind) => `${kind}Configuration`),
    'EventBridgeConfiguration',
  ])
  if (fields.all('EventBridgeConfiguration').length > 0) {
    throw new S3Error('NotImplemented', 'Notifications to EventBridge are not implemented.')
  }
  const rules = ruleElements
    .flatMap((kind) => fields.all(`${kind}Configuration`).map((rule) => ({ kind, rule })))
    .map(({ kind, rule }, at) => readRule(rule, kind, `${idPrefix}-${at + 1}`))
  // Each run of `mc event add` sends its rule again, without an id. A repeated script would reach the limit of rules.
  const seen = new Set<string>()
  return rules.filter(({ id, ...content }, at) => {
    const text = JSON.stringify(content)
    const isRepeated = seen.has(text) && id === `${idPrefix}-${at + 1}` && content.arn.startsWith('arn:minio:')
    seen.add(text)
    return !isRepeated
  })
}

function ruleXml(rule: NotificationRule): Xml {
  const { id, arn, events, minioEvents = [], element: kind = 'Queue' } = rule
  const prefix = shownFilter(rule, 'prefix', rule.encodedPrefix)
  const suffix = shownFilter(rule, 'suffix', rule.encodedSuffix)
  // MinIO writes the names in lower case, and `mc event rm` finds a rule only by that spelling.
  const named = arn.startsWith('arn:minio:') ? { prefix, suffix } : { Prefix: prefix, Suffix: suffix }
  const filters = Object.entries(present(named)).map(([name, value]) =>
    element('FilterRule', [element('Name', name), element('Value', value)]),
  )
  return element(`${kind}Configuration`, [
    element('Id', id),
    element(kind, arn),
    ...[...events, ...minioEvents].map((event) => element('Event', event)),
    filters.length === 0 ? undefined : element('Filter', element('S3Key', filters)),
  ])
}

export function notificationsXml(rules: readonly NotificationRule[]): Xml {
  return root('NotificationConfiguration', rules.map(ruleXml))
}
