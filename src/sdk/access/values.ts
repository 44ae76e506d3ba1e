/** The checks of arguments and the conversions of replies that the parts of `store.access` share. */

import {
  checkAccessName,
  checkGrantLevel,
  checkGrantPlace,
  checkPolicySize,
  type Grant,
  type GrantLevel,
} from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import { checkText } from '../call/validate.ts'

type Kind = Parameters<typeof checkAccessName>[1]

/** An earlier attempt of a removal may have succeeded. */
export function afterUnknown(error: StoreError): holdfast.v1.Empty | undefined {
  return error.code === 'NOT_FOUND' ? new v1.Empty() : undefined
}

export function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

export function checkName(name: unknown, of: Kind): void {
  checkText(name, `the ${of} name`)
  checkAccessName(name, of)
}

export function documentText(document: string | object): string {
  let text: unknown = document
  try {
    if (typeof document === 'object') text = JSON.stringify(document)
  } catch {
    invalid('the policy cannot be written as JSON: give JSON text or a plain object')
  }
  checkText(text, 'the policy')
  checkPolicySize(text)
  return text
}

export function checkedNames(names: unknown, field: string, of: Kind): string[] {
  if (names === undefined) return []
  if (!Array.isArray(names)) invalid(`${field} is not a list: give a list of ${of} names`)
  for (const name of names) checkName(name, of)
  return [...(names as string[])]
}

export function checkedGrant(level: string, place: string): holdfast.v1.Grant.$Properties {
  checkText(level, 'the level')
  checkGrantLevel(level)
  checkText(place, 'the bucket')
  const [bucket = '', ...segments] = place.split('/')
  const prefix = segments.join('/')
  checkGrantPlace(bucket, prefix)
  return { level, bucket, prefix }
}

export function grantOf({ level, bucket, prefix }: holdfast.v1.Grant.$Properties): Grant {
  return { level: level as GrantLevel, bucket: bucket ?? '', prefix: prefix ?? '' }
}
