/**
 * Checks the settings of a bucket. The input may be any JSON value. Every function throws INVALID_ARGUMENT. A policy is
 * checked only for its size here; core/auth/bucket-policy.ts parses it.
 */

import { utf8Length } from '../../base/bytes.ts'
import { accessLimits, checkAccessName, checkPolicySize } from '../access/rules.ts'
import { StoreError } from '../errors.ts'
import { keyBytesMax, quote } from '../names.ts'
import { feedLimits } from '../replication/changes.ts'
import {
  arnPattern,
  eventTypes,
  minioEventPattern,
  type NotificationRule,
  ruleElements,
  webhookLimits,
  webhookNamePattern,
} from '../replication/webhooks.ts'
import { aclGroups, aclPermissions, type Owner, retentionModes } from './attributes.ts'
import {
  type BucketChange,
  type LifecycleRule,
  objectOwnerships,
  type SettingName,
  settingNames,
} from './bucket-config.ts'
import { kmsIdRule, kmsNameOf } from './kms.ts'

/** The limits of Amazon S3, except for `settingsBytesMax`. */
export const bucketLimits = {
  lifecycleRulesMax: 1_000,
  corsRulesMax: 100,
  grantsMax: 100,
  tagsMax: 50,
  retentionYearsMax: 100,
  /** Of one change, as JSON. */
  settingsBytesMax: 256 * 1024,
} as const

export const corsMethods = ['GET', 'PUT', 'POST', 'DELETE', 'HEAD'] as const

const dayMs = 86_400_000
const countMax = 2 ** 31 - 1

/** `place` is the path of the value, such as `lifecycle[0].id`. */
type Check = (value: unknown, place: string) => void

function invalid(place: string, reason: string): never {
  throw new StoreError('INVALID_ARGUMENT', `${place} is not valid: ${reason}`)
}

function entriesOf(value: unknown, place: string): [string, unknown][] {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) invalid(place, 'expected an object')
  return Object.entries(value).filter(([, member]) => member !== undefined)
}

function object(required: Readonly<Record<string, Check>>, optional: Readonly<Record<string, Check>> = {}): Check {
  const checks = new Map(Object.entries({ ...required, ...optional }))
  return (value, place) => {
    const members = new Map(entriesOf(value, place))
    for (const name of Object.keys(required)) if (!members.has(name)) invalid(place, `${name} is missing`)
    for (const [name, member] of members) {
      const check =
        checks.get(name) ?? invalid(place, `${quote(name)} is unknown: use ${[...checks.keys()].join(', ')}`)
      check(member, `${place}.${name}`)
    }
  }
}

function list(item: Check, min: number, max: number): Check {
  return (value, place) => {
    if (!Array.isArray(value) || value.length < min || value.length > max) {
      invalid(place, `expected a list of ${min} to ${max} entries`)
    }
    for (const [i, one] of value.entries()) item(one, `${place}[${i}]`)
  }
}

function oneOf(names: readonly string[]): Check {
  return (value, place) => {
    if (!names.some((name) => name === value)) invalid(place, `use ${names.join(', ')}`)
  }
}

function integer(min: number, max: number): Check {
  return (value, place) => {
    if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return
    invalid(place, `expected a whole number from ${min} to ${max}`)
  }
}

function text(min: number, max: number): Check {
  return (value, place) => {
    if (typeof value === 'string' && value.isWellFormed() && value.length >= min && value.length <= max) return
    invalid(place, `expected text of ${min} to ${max} characters`)
  }
}

function matching(pattern: RegExp, expected: string): Check {
  return (value, place) => {
    if (typeof value !== 'string' || !pattern.test(value)) invalid(place, `expected ${expected}`)
  }
}

const flag: Check = (value, place) => {
  if (typeof value !== 'boolean') invalid(place, 'expected true or false')
}

const tags: Check = (value, place) => {
  const entries = entriesOf(value, place)
  if (entries.length > bucketLimits.tagsMax) invalid(place, `use at most ${bucketLimits.tagsMax} tags`)
  for (const [name, tag] of entries) {
    text(1, 128)(name, `a name in ${place}`)
    text(0, 256)(tag, `${place}[${quote(name)}]`)
  }
}

const owner: Check = (value, place) => {
  object({ name: text(1, accessLimits.keyIdBytesMax), number: integer(1, Number.MAX_SAFE_INTEGER) })(value, place)
  checkAccessName((value as Owner).name, 'user')
}

const grant = object({
  grantee: (value, place) => (typeof value === 'string' ? oneOf(aclGroups) : owner)(value, place),
  permission: oneOf(aclPermissions),
})

const size = integer(0, Number.MAX_SAFE_INTEGER)
const lifecycleFields = object(
  {
    id: text(1, 255),
    enabled: flag,
    filter: object({}, { prefix: text(0, keyBytesMax), tags, sizeAbove: size, sizeBelow: size }),
  },
  {
    legacyPrefix: flag,
    expireDays: integer(1, countMax),
    expireAtMs: integer(0, 253_402_214_400_000),
    expireDeleteMarkers: flag,
    noncurrentDays: integer(1, countMax),
    noncurrentKept: integer(1, 100),
    abortUploadDays: integer(1, countMax),
  },
)

const lifecycleRule: Check = (value, place) => {
  lifecycleFields(value, place)
  const { filter, ...rule } = value as LifecycleRule
  const expirations = [rule.expireDays, rule.expireAtMs, rule.expireDeleteMarkers || undefined]
  const actions = [...expirations, rule.expireDeleteMarkers, rule.noncurrentDays, rule.abortUploadDays]
  if (actions.every((action) => action === undefined)) invalid(place, 'the rule has no action')
  if (expirations.filter((one) => one !== undefined).length > 1) {
    invalid(place, 'give only one of a number of days, a date and the expiry of delete markers')
  }
  if ((rule.expireAtMs ?? 0) % dayMs !== 0) invalid(place, 'the date must be at midnight UTC')
  if (rule.noncurrentKept !== undefined && rule.noncurrentDays === undefined) {
    invalid(place, 'a number of versions to keep needs a number of noncurrent days')
  }
  if ((filter.sizeAbove ?? -1) >= (filter.sizeBelow ?? Number.POSITIVE_INFINITY)) {
    invalid(place, 'the lower size must be below the upper size')
  }
  const hasTags = Object.keys(filter.tags ?? {}).length > 0
  const selectsObjects = hasTags || filter.sizeAbove !== undefined || filter.sizeBelow !== undefined
  if (selectsObjects && (rule.expireDeleteMarkers === true || rule.abortUploadDays !== undefined)) {
    invalid(place, 'delete markers and uploads cannot be selected by tags or size')
  }
  if (selectsObjects && rule.legacyPrefix === true) invalid(place, 'a rule without a filter can only have a prefix')
}

const lifecycle: Check = (value, place) => {
  list(lifecycleRule, 1, bucketLimits.lifecycleRulesMax)(value, place)
  const ids = (value as readonly LifecycleRule[]).map(({ id }) => id)
  if (new Set(ids).size < ids.length) invalid(place, 'each rule needs an id of its own')
}

/** These values become response headers, so they are limited to printable ASCII. */
const corsPattern = matching(/^(?=[ -~]{1,1024}$)[^*]*\*?[^*]*$/, 'printable ASCII with at most one "*"')
const corsRule = object(
  {
    origins: list(corsPattern, 1, 100),
    methods: list(oneOf(corsMethods), 1, 100),
    headers: list(corsPattern, 0, 100),
    exposeHeaders: list(matching(/^[\w!#$%&'+.^`|~-]{1,256}$/, 'the name of a header, without "*"'), 0, 100),
  },
  { id: text(0, 255), maxAgeSeconds: integer(0, countMax) },
)

const defaultRetention: Check = (value, place) => {
  const { retentionYearsMax: max } = bucketLimits
  object({ mode: oneOf(retentionModes) }, { days: integer(1, 365 * max), years: integer(1, max) })(value, place)
  if (entriesOf(value, place).length !== 2) invalid(place, 'give either days or years')
}

const notificationFields = object(
  {
    id: text(1, 255),
    arn: matching(arnPattern, 'an ARN such as arn:holdfast:sqs:::WEBHOOK'),
    events: list(oneOf(eventTypes), 0, 100),
  },
  {
    prefix: text(0, keyBytesMax),
    suffix: text(0, keyBytesMax),
    encodedPrefix: text(0, 3 * keyBytesMax),
    encodedSuffix: text(0, 3 * keyBytesMax),
    element: oneOf(ruleElements),
    webhook: matching(webhookNamePattern, 'the name of a webhook'),
    minioEvents: list(matching(minioEventPattern, 'an event type of MinIO'), 1, 100),
  },
)

const notificationRule: Check = (value, place) => {
  notificationFields(value, place)
  const { events, minioEvents = [] } = value as NotificationRule
  if (events.length === 0 && !minioEvents.some((type) => type.startsWith('s3:ObjectCreated:')))
    invalid(`${place}.events`, 'give a type that is reported, such as s3:ObjectCreated:*. Reads are not reported')
}

const notifications: Check = (value, place) => {
  list(notificationRule, 1, webhookLimits.rulesMax)(value, place)
  const ids = (value as readonly NotificationRule[]).map(({ id }) => id)
  if (new Set(ids).size < ids.length) invalid(place, 'each rule needs an id of its own')
}

const onlyTrue: Check = (value, place) => {
  if (value !== true) invalid(place, 'use true, or null to remove it')
}

const kmsId: Check = (value, place) => {
  if (typeof value !== 'string' || kmsNameOf(value) === undefined) invalid(place, `expected ${kmsIdRule}`)
}

const settings: Readonly<Record<SettingName, Check>> = {
  versioning: oneOf(['Enabled', 'Suspended']),
  objectLock: object({}, { defaultRetention }),
  encryption: oneOf(['cluster']),
  kms: object({}, { keyId: kmsId }),
  bucketKey: onlyTrue,
  minioCompatible: onlyTrue,
  policy: (value, place) => {
    if (typeof value !== 'string' || !value.isWellFormed()) invalid(place, 'expected the text of a JSON document')
    checkPolicySize(value)
  },
  acl: list(grant, 0, bucketLimits.grantsMax),
  ownership: oneOf(objectOwnerships),
  publicAccessBlock: object({
    blockPublicAcls: flag,
    ignorePublicAcls: flag,
    blockPublicPolicy: flag,
    restrictPublicBuckets: flag,
  }),
  lifecycle,
  cors: list(corsRule, 1, bucketLimits.corsRulesMax),
  tags,
  region: matching(/^[\w.:-]{1,64}$/, '1 to 64 letters, digits and _.:-'),
  feed: object({
    maxAgeMs: integer(feedLimits.ageMinMs, feedLimits.ageMaxMs),
    maxChanges: integer(1, feedLimits.changesMax),
  }),
  notifications,
}

export function checkBucketChange(change: unknown): asserts change is BucketChange {
  for (const [given, value] of entriesOf(change, 'the configuration')) {
    const name = settingNames.find((known) => known === given)
    if (name === undefined) invalid(`setting ${quote(given)}`, `use ${settingNames.join(', ')}`)
    if (value !== null) settings[name](value, name)
  }
  const { kms, encryption } = change as BucketChange
  if (kms && encryption === null) invalid('kms', 'it needs encryption, so turn off both or neither')
  const { settingsBytesMax: max } = bucketLimits
  if (utf8Length(JSON.stringify(change)) > max) invalid('the configuration', `use at most ${max} bytes`)
}

export function checkOwner(value: unknown): asserts value is Owner {
  owner(value, 'the owner')
}

/** Reads settings that were sent as JSON. */
export function parseBucketChange(json: string): BucketChange {
  const { settingsBytesMax: max } = bucketLimits
  if (json.length > max) invalid('the configuration', `use at most ${max} bytes`)
  let change: unknown
  try {
    change = JSON.parse(json || '{}')
  } catch {
    invalid('the configuration', 'expected JSON')
  }
  checkBucketChange(change)
  return change
}
