/** Reads the address of the file. */

import { checkedSetting } from '../../../core/endpoint/checks.ts'
import type { Field } from '../../../model/document-field.ts'
import { type EndpointSetting, noEndpoint } from '../../../model/endpoint/setting.ts'
import { listOf, unlessOff } from './values.ts'

/** The file's name for each part of the setting. */
export const addressParts = {
  ip: 'address',
  name: 'name',
  url: 'url',
  consoleUrl: 'consoleUrl',
  trustedProxies: 'trustedProxies',
} as const

export interface WantedAddress {
  readonly field: Field
  /** The parts that the file names. An empty one is removed. */
  readonly change: Partial<EndpointSetting>
}

function readPart(part: keyof EndpointSetting, field: Field): EndpointSetting[typeof part] {
  const given = unlessOff(field, (one) => (part === 'trustedProxies' ? listOf(one).map(textOf) : textOf(one)))
  return field.check(() => checkedSetting({ ...noEndpoint, [part]: given ?? noEndpoint[part] }))[part]
}

/** A template with an unset variable must not take the address away. */
function textOf(field: Field): string {
  return field.text() || field.fail('the value is empty: write none to remove the setting')
}

function readParts(field: Field): Partial<EndpointSetting> {
  const given = field.isMapping ? field.members(Object.keys(addressParts)) : { ip: field }
  return Object.fromEntries(
    Object.entries(addressParts).flatMap(([name, part]) => (given[name] ? [[part, readPart(part, given[name])]] : [])),
  )
}

export function readAddress(field: Field): WantedAddress {
  return { field, change: unlessOff(field, readParts) ?? noEndpoint }
}
