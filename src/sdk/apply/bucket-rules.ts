/** The public parsers for the lifecycle and CORS rules of a bucket. */

import { readJson } from '../../core/auth/json.ts'
import { Field } from '../../model/document-field.ts'
import { corsOfJson, lifecycleOfJson } from '../../core/s3/buckets/rules-json.ts'
import { StoreError } from '../../model/errors.ts'
import type { CorsRule, LifecycleRule } from '../../model/objects/bucket-config.ts'

const textLengthMax = 2 ** 20

export function jsonField(document: string | object, name: string): Field {
  const whole = new Field(document, () => name)
  if (typeof document !== 'string') return whole
  if (document.length > textLengthMax) whole.fail('it is larger than the limit of 1 MiB')
  const value = readJson(document, (place, reason) => {
    throw new StoreError('INVALID_ARGUMENT', `${name}, ${place}: ${reason}`)
  })
  return new Field(value, () => name)
}

/**
 * Reads the JSON of `aws s3api put-bucket-lifecycle-configuration`, or a list of rules, for `buckets.configure`.
 * Throws INVALID_ARGUMENT, with `name` in the message.
 */
export function parseLifecycle(document: string | object, name = 'the lifecycle configuration'): LifecycleRule[] {
  return lifecycleOfJson(jsonField(document, name))
}

/** Like `parseLifecycle`, for the JSON of `aws s3api put-bucket-cors`. */
export function parseCors(document: string | object, name = 'the CORS configuration'): CorsRule[] {
  return corsOfJson(jsonField(document, name))
}
