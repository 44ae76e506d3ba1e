/** Reads and writes a CORSConfiguration. */

import type { CorsRule } from '../../../model/objects/bucket-config.ts'
import { corsMethods } from '../../../model/objects/check-settings.ts'
import { S3Error } from '../errors.ts'
import { element, root, type Xml, type XmlElement } from '../xml.ts'
import { Fields, present } from './fields.ts'

function refuse(values: readonly string[], isWrong: (value: string) => boolean, reason: string): void {
  const wrong = values.find(isWrong)
  if (wrong !== undefined) throw new S3Error('InvalidRequest', `${JSON.stringify(wrong)} ${reason}.`)
}

export function readCorsRule(rule: XmlElement): CorsRule {
  const lists = ['AllowedOrigin', 'AllowedMethod', 'AllowedHeader', 'ExposeHeader'] as const
  const fields = new Fields(rule, ['ID', 'MaxAgeSeconds', ...lists])
  const list = (name: (typeof lists)[number]): string[] => fields.texts(name).map((text) => text.trim())
  const [origins, methods] = [list('AllowedOrigin'), list('AllowedMethod')]
  const [headers, exposeHeaders] = [list('AllowedHeader'), list('ExposeHeader')]
  if (origins.length === 0) fields.missing('AllowedOrigin')
  if (methods.length === 0) fields.missing('AllowedMethod')
  refuse(
    methods,
    (method) => !corsMethods.some((one) => one === method),
    'is an unsupported HTTP method in a CORS configuration',
  )
  refuse([...origins, ...headers], (pattern) => pattern.split('*').length > 2, 'cannot have more than one wildcard')
  refuse(exposeHeaders, (name) => name.includes('*'), 'cannot have a wildcard, because it is an ExposeHeader')
  const optional = present({ id: fields.text('ID'), maxAgeSeconds: fields.integer('MaxAgeSeconds') })
  return { origins, methods, headers, exposeHeaders, ...optional }
}

export function readCors(document: XmlElement): CorsRule[] {
  const fields = new Fields(document, ['CORSRule'])
  const rules = fields.all('CORSRule').map(readCorsRule)
  return rules.length === 0 ? fields.missing('CORSRule') : rules
}

function ruleXml(rule: CorsRule): Xml {
  return element('CORSRule', [
    element('ID', rule.id),
    ...rule.origins.map((origin) => element('AllowedOrigin', origin)),
    ...rule.methods.map((method) => element('AllowedMethod', method)),
    ...rule.headers.map((name) => element('AllowedHeader', name)),
    ...rule.exposeHeaders.map((name) => element('ExposeHeader', name)),
    element('MaxAgeSeconds', rule.maxAgeSeconds),
  ])
}

export function corsXml(rules: readonly CorsRule[]): Xml {
  return root('CORSConfiguration', rules.map(ruleXml))
}
