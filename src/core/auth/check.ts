/** Reads the request that an operator describes to `policy check`, and gives it the form of the real request. */

import { utf8Length } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import { checkBucketOrVolumes, keyBytesMax, quote } from '../../model/names.ts'
import { unknownKey } from './conditions.ts'
import { formatDate, parseDate } from './dates.ts'
import { unknownAction } from './foreign/actions.ts'
import {
  type AccessRequest,
  allBucketsResource,
  arnPrefix,
  bucketResource,
  clusterResource,
  webhookArnPrefix,
} from './request.ts'
import { canonicalAction, canonicalKey } from './vocabulary.ts'

const contextKeysMax = 64
const valueBytesMax = 2048
const listings = ['s3:ListBucket', 's3:ListBucketVersions', 's3:ListBucketMultipartUploads']
const objectActions = ['s3:GetObject', 's3:PutObject', 's3:DeleteObject']

function invalid(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

function parseContext(given: Readonly<Record<string, string>>): Record<string, string> {
  const entries = Object.entries(given)
  if (entries.length > contextKeysMax)
    invalid(`${entries.length} condition keys are given: use at most ${contextKeysMax}`)
  const context: Record<string, string> = {}
  for (const [name, value] of entries) {
    const key = canonicalKey(name) ?? invalid(unknownKey(name))
    if (utf8Length(value) > valueBytesMax)
      invalid(`the value of ${quote(key)} is too long: use at most ${valueBytesMax} bytes`)
    context[key] = value
  }
  // Both keys describe one moment.
  const time = context['aws:CurrentTime'] ?? context['aws:EpochTime']
  if (time === undefined) return context
  const timeMs = parseDate(time)
  if (!(timeMs >= 0 && timeMs < parseDate('9999-12-31')))
    invalid(`${quote(time)} is not a time such as 2030-01-31T12:00:00Z`)
  return { 'aws:CurrentTime': formatDate(timeMs), 'aws:EpochTime': String(Math.floor(timeMs / 1000)), ...context }
}

/** `resource` is an ARN, `BUCKET[/KEY]`, or `BUCKET[/PREFIX]` for a listing. Throws INVALID_ARGUMENT. */
export function parseCheck(named: string, resource: string, given: Readonly<Record<string, string>>): AccessRequest {
  const action = canonicalAction(named) ?? invalid(unknownAction(named))
  const context = parseContext(given)
  const place = resource.startsWith(arnPrefix) ? resource.slice(arnPrefix.length) : resource
  if (action === 'holdfast:SubscribeWebhook') {
    if (utf8Length(resource) > keyBytesMax) invalid("the webhook's name is too long")
    return { action, resource: resource.startsWith(webhookArnPrefix) ? resource : webhookArnPrefix + resource, context }
  }
  const isOfCluster = action.startsWith('holdfast:')
  if (isOfCluster || action === 's3:ListAllMyBuckets') {
    if (place !== '*') invalid(`${action} applies to the whole cluster: give "*" as the resource`)
    return { action, resource: isOfCluster ? clusterResource : allBucketsResource, context }
  }
  const [bucket = '', ...segments] = place.split('/')
  const key = segments.join('/')
  checkBucketOrVolumes(bucket)
  if (utf8Length(key) > keyBytesMax) invalid(`the object name is too long: use at most ${keyBytesMax} bytes`)
  if (listings.includes(action))
    return { action, resource: bucketResource(bucket), context: { 's3:prefix': key, ...context } }
  if (key === '' && objectActions.includes(action)) invalid(`${action} applies to an object: give ${bucket}/KEY`)
  return { action, resource: key === '' ? bucketResource(bucket) : arnPrefix + place, context }
}
