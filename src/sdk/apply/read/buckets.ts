/** Reads a bucket of the file. */

import { parseBucketPolicy } from '../../../core/auth/bucket-policy.ts'
import type { Field } from '../../../model/document-field.ts'
import { present } from '../../../core/s3/buckets/fields.ts'
import { corsOfJson, lifecycleOfJson } from '../../../core/s3/buckets/rules-json.ts'
import { formatScheme, parseScheme } from '../../../model/erasure/scheme.ts'
import { checkBucketName, quote } from '../../../model/names.ts'
import { type AclGrant, aclGroups, aclPermissions, retentionModes } from '../../../model/objects/attributes.ts'
import {
  type BucketChange,
  type BucketConfig,
  objectOwnerships,
  type SettingName,
  settingNames,
} from '../../../model/objects/bucket-config.ts'
import { checkBucketChange } from '../../../model/objects/check-settings.ts'
import { feedDefault } from '../../../model/replication/changes.ts'
import { eventTypes, type NotificationRule } from '../../../model/replication/webhooks.ts'
import { jsonField } from '../bucket-rules.ts'
import { readPeriod } from './defaults.ts'
import {
  bytesOf,
  countOf,
  documentText,
  durationOf,
  flagOf,
  listOf,
  membersOf,
  type Named,
  optionsOf,
  policyOf,
  type References,
  required,
  unlessOff,
} from './values.ts'

/** An absent limit is none. */
export interface Quota {
  readonly bytes?: number
  readonly objects?: number
}

export interface ErasurePolicy {
  readonly scheme: string
  readonly afterMs: number
}

interface WantedPolicy {
  readonly scheme: string
  /** Undefined: a stored policy keeps its delay. */
  readonly afterMs: number | undefined
}

export interface WantedBucket extends Named {
  readonly settings: BucketChange
  readonly policyWarnings: readonly string[]
  readonly quota: Quota | null | undefined
  readonly erasure: WantedPolicy | null | undefined
  /** 0: off. */
  readonly undoMs: number | 'default' | undefined
}

/** Stands for a user's number in an ACL. The leader replaces it, and no user has it. */
const unknownNumber = Number.MAX_SAFE_INTEGER

export function readQuota(field: Field): Quota | null {
  if (!field.isMapping) return { bytes: bytesOf(field) }
  const given = field.members(['bytes', 'objects'])
  const quota = present({
    bytes: unlessOff(given.bytes, bytesOf) ?? undefined,
    objects: unlessOff(given.objects, countOf) ?? undefined,
  })
  return Object.keys(quota).length === 0 ? null : quota
}

function readErasure(field: Field): WantedPolicy {
  const after = field.isMapping ? field.members(['scheme', 'after']).after : undefined
  const text = (field.isMapping ? required(field, 'scheme') : field).text()
  const afterMs = after && durationOf(after)
  return { scheme: field.check(() => formatScheme(parseScheme(text))), afterMs }
}

function readGrant(field: Field): AclGrant {
  const { user, group } = field.members(['user', 'group', 'permission'])
  const permission = required(field, 'permission').choice(aclPermissions)
  if (group !== undefined && user === undefined) return { grantee: group.choice(aclGroups), permission }
  if (user !== undefined && group === undefined)
    return { grantee: { name: user.text(), number: unknownNumber }, permission }
  return field.fail('give either user or group')
}

function readNotification(field: Field, at: number): NotificationRule {
  const { id, prefix, suffix } = field.members(['id', 'webhook', 'events', 'prefix', 'suffix'])
  return present({
    id: id?.text() ?? `rule-${at + 1}`,
    arn: `arn:holdfast:sqs:::${required(field, 'webhook').text()}`,
    events: listOf(required(field, 'events')).map((event) => event.choice(eventTypes)),
    prefix: prefix?.text(),
    suffix: suffix?.text(),
  })
}

function readRules<Rule>(field: Field, references: References, read: (document: Field) => Rule[]): Rule[] {
  const text = documentText(field, references)
  if (text === undefined) return read(field)
  const path = field.at('file')?.text()
  return field.check(() => read(jsonField(text, path === undefined ? 'the JSON text' : quote(path))))
}

type Readers = {
  readonly [Name in Exclude<SettingName, 'policy'>]: (
    field: Field,
    references: References,
  ) => NonNullable<BucketConfig[Name]> | null
}

const readers: Readers = {
  versioning: (field) => {
    if (/^suspend(ed)?$/i.test(field.text())) return 'Suspended'
    return /^(on|true|yes|enabled?)$/i.test(field.text()) ? 'Enabled' : field.fail('use on, suspended or off')
  },
  objectLock: (field) => {
    const { mode, days, years } = optionsOf(field, ['mode', 'days', 'years'])
    if ((mode ?? days ?? years) === undefined) return {}
    const period = present({ days: days && countOf(days), years: years && countOf(years) })
    return { defaultRetention: { mode: required(field, 'mode').choice(retentionModes), ...period } }
  },
  encryption: (field) => (/^(cluster|AES256)$/i.test(field.text()) || flagOf(field) ? 'cluster' : null),
  kms: (field) => present({ keyId: optionsOf(field, ['keyId']).keyId?.text() }),
  bucketKey: (field) => flagOf(field) || null,
  minioCompatible: (field) => flagOf(field) || null,
  acl: (field) => (field.value === 'private' ? null : field.items().map(readGrant)),
  ownership: (field) => field.choice(objectOwnerships),
  publicAccessBlock: (field) => {
    const given = optionsOf(field, [
      'blockPublicAcls',
      'ignorePublicAcls',
      'blockPublicPolicy',
      'restrictPublicBuckets',
    ])
    const flag = (one: Field | undefined): boolean => (one === undefined ? !field.isMapping : flagOf(one))
    return {
      blockPublicAcls: flag(given.blockPublicAcls),
      ignorePublicAcls: flag(given.ignorePublicAcls),
      blockPublicPolicy: flag(given.blockPublicPolicy),
      restrictPublicBuckets: flag(given.restrictPublicBuckets),
    }
  },
  lifecycle: (field, references) => readRules(field, references, lifecycleOfJson),
  cors: (field, references) => readRules(field, references, corsOfJson),
  tags: (field) => {
    const tags = field.entries().map(([name, value]) => [name, value.text()] as const)
    return tags.length === 0 ? null : Object.fromEntries(tags)
  },
  region: (field) => field.text(),
  feed: (field) => {
    const { maxAge, maxChanges } = optionsOf(field, ['maxAge', 'maxChanges'])
    return {
      ...feedDefault,
      ...present({ maxAgeMs: maxAge && durationOf(maxAge), maxChanges: maxChanges && countOf(maxChanges) }),
    }
  },
  notifications: (field) => listOf(field).map(readNotification),
}

export function readBucket(name: string, field: Field, references: References): WantedBucket {
  field.check(() => checkBucketName(name))
  const given = membersOf(field, [...settingNames, 'quota', 'erasure', 'undo'])
  const policy = unlessOff(given.policy, (one) => policyOf(one, references, (text) => parseBucketPolicy(name, text)))
  const settings: Record<string, unknown> = {}
  for (const setting of settingNames) {
    const value =
      setting === 'policy'
        ? policy && policy.text
        : unlessOff(given[setting], (one) => readers[setting](one, references))
    given[setting]?.check(() => checkBucketChange({ [setting]: value }))
    if (value !== undefined) settings[setting] = value
  }
  if (settings['objectLock']) {
    if (settings['versioning'] !== 'Enabled') given.versioning?.fail('object lock needs versioning to be on')
    settings['versioning'] = 'Enabled'
  }
  if (settings['notifications'] && settings['feed'] === null) given.feed?.fail('notifications need the change feed')
  return {
    name,
    field,
    settings,
    policyWarnings: policy?.warnings ?? [],
    quota: unlessOff(given.quota, readQuota),
    erasure: unlessOff(given.erasure, readErasure),
    undoMs: given.undo && (given.undo.value === 'default' ? 'default' : readPeriod(given.undo)),
  }
}
