/** Policies for comparing rights with a real MinIO: usual ones, and random ones from a seed. */

import type { Prng } from '../../../src/base/prng.ts'

type Condition = readonly [operator: string, key: string, ...values: string[]]

/** A leading `!` gives NotAction or NotResource. */
function statement(Effect: string, actions: string, resources: string, conditions: readonly Condition[]): object {
  const element = (name: string, prefix: string, text: string): object => ({
    [text.startsWith('!') ? `Not${name}` : name]: text
      .replace('!', '')
      .split(' ')
      .map((one) => prefix + one),
  })
  const blocks = conditions.map(
    ([operator, key, ...values]) =>
      [operator, { [key]: operator.startsWith('Numeric') ? values.map(Number) : values }] as const,
  )
  return {
    Effect,
    ...element('Action', 's3:', actions),
    ...element('Resource', 'arn:aws:s3:::', resources),
    ...(blocks.length > 0 && { Condition: Object.fromEntries(blocks) }),
  }
}

export const allow = (actions: string, resources: string, ...conditions: Condition[]): object =>
  statement('Allow', actions, resources, conditions)
export const deny = (actions: string, resources: string, ...conditions: Condition[]): object =>
  statement('Deny', actions, resources, conditions)
const everything = allow('*', '*')

export const usualPolicies: Readonly<Record<string, object[]>> = {
  app: [allow('GetObject PutObject DeleteObject ListBucket', 'photos/*')],
  objects: [allow('GetObject PutObject', 'photos/* locked/*')],
  home: [
    allow('*', 'photos/${aws:userid}/*'),
    allow('ListBucket', 'photos', ['StringLike', 's3:prefix', '${aws:username}/*']),
  ],
  browser: [allow('ListBucket', 'photos', ['StringEquals', 's3:prefix', '', 'home/'])],
  suffix: [allow('*', '*-logs')],
  tenant: [allow('*', 'new-* photos/*')],
  creator: [allow('CreateBucket PutObject', '*')],
  fenced: [everything, deny('*', 'photos/*')],
  confined: [everything, deny('*', '!photos/*')],
  unlisted: [
    everything,
    deny('ListAllMyBuckets', '*'),
    deny('ListBucket', 'photos', ['StringLike', 's3:prefix', 'home/*']),
  ],
  keeper: [everything, deny('DeleteObjectVersion PutBucketPolicy', '*')],
  appender: [everything, deny('DeleteObject PutObjectTagging GetObjectTagging', '*')],
  versions: [everything, deny('GetObjectVersion', 'photos/*')],
  current: [allow('GetObject', '*', ['StringEquals', 's3:versionid', ''])],
  tagged: [allow('PutObject', '*'), allow('GetObject', '*', ['StringEquals', 's3:ExistingObjectTag/class', 'open'])],
  untagged: [everything, deny('GetObject', '*', ['StringEquals', 's3:ExistingObjectTag/class', 'open'])],
  nodelete: [allow('!DeleteObject DeleteBucket', '*')],
}

const onAnyRequest: readonly Condition[] = [
  ['IpAddress', 'aws:SourceIp', '127.0.0.0/8'],
  ['NotIpAddress', 'aws:SourceIp', '192.0.2.0/24'],
  ['StringLike', 'aws:Referer', 'https://shop.example/*'],
  ['StringNotLike', 'aws:Referer', '*'],
  ['Null', 'aws:Referer', 'false'],
  ['StringEqualsIgnoreCase', 'aws:UserAgent', 'PROBE'],
  ['StringLike', 'aws:username', '*1', '*2', 'minio-*'],
  ['StringNotEquals', 'aws:userid', ''],
  ['StringEquals', 'aws:principaltype', 'User', 'Anonymous'],
  ['StringNotEquals', 'aws:principaltype', 'AssumedRole'],
  ['ForAnyValue:StringLike', 'aws:groups', 'group-*'],
  ['StringNotEquals', 'jwt:email', 'ann@example.org'],
  ['StringEquals', 's3:authType', 'REST-HEADER'],
  ['NumericNotEquals', 's3:signatureAge', '5'],
  ['DateGreaterThan', 'aws:CurrentTime', '2020-01-01T00:00:00Z'],
]
const onVersion: readonly Condition[] = [
  ['StringEquals', 's3:versionid', ''],
  ['StringNotEquals', 's3:versionid', ''],
  ['Null', 's3:versionid', 'true'],
]
const onTags: readonly Condition[] = [
  ['StringEquals', 's3:ExistingObjectTag/class', 'open'],
  ['StringNotEquals', 's3:ExistingObjectTag/class', 'open'],
  ['Null', 's3:ExistingObjectTag/class', 'true'],
  ['StringLike', 's3:ExistingObjectTag/Class', '*'],
]
const onListing: readonly Condition[] = [
  ['StringEquals', 's3:prefix', '', 'home/'],
  ['StringLike', 's3:prefix', '*'],
  ['StringLike', 's3:prefix', 'home/*', '${aws:username}/*'],
  ['StringNotLike', 's3:prefix', '', 'home/*'],
  ['ForAllValues:StringLike', 's3:prefix', 'home/*'],
  ['Null', 's3:prefix', 'true'],
  ['StringEquals', 's3:delimiter', '/'],
  ['NumericLessThanEquals', 's3:max-keys', '1000'],
  ['NumericGreaterThanIfExists', 's3:max-keys', '2000'],
]
const onPut: readonly Condition[] = [
  ['StringEquals', 's3:RequestObjectTag/class', 'open'],
  ['ForAllValues:StringEquals', 's3:RequestObjectTagKeys', 'class'],
  ['ForAnyValue:StringNotEquals', 's3:RequestObjectTagKeys', 'class'],
  ['StringLike', 's3:x-amz-copy-source', '/photos/*'],
  ['Null', 's3:x-amz-server-side-encryption', 'true'],
  ['StringEquals', 's3:x-amz-metadata-directive', 'COPY'],
  ['StringEquals', 's3:object-lock-mode', 'GOVERNANCE'],
]

/** Actions, whether they are on objects, and the conditions that MinIO accepts for them. */
const families: readonly (readonly [string, boolean | undefined, readonly Condition[]])[] = [
  ['*', undefined, [...onListing, ...onTags, ...onPut, ...onVersion]],
  ['ListBucket ListBucketVersions', false, onListing],
  ['GetObject GetObjectVersion GetObjectTagging GetObjectVersionTagging', true, [...onTags, ...onVersion]],
  ['PutObjectTagging DeleteObjectTagging PutObjectVersionTagging', true, [...onTags, ...onVersion]],
  ['PutObject', true, onPut],
  ['DeleteObject DeleteObjectVersion', true, onVersion],
  [
    'GetObject PutObject GetObjectAttributes GetObjectVersionAttributes AbortMultipartUpload ListMultipartUploadParts',
    true,
    [],
  ],
  ['PutObject GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold', true, []],
  ['GetBucketLocation ListAllMyBuckets ListBucketMultipartUploads CreateBucket DeleteBucket', false, []],
  ['GetBucketPolicy PutBucketPolicy PutLifecycleConfiguration GetBucketVersioning PutBucketTagging', false, []],
  ['Get* Put* List* Delete* *Object *Tagging', undefined, []],
]

export function pick<T>(random: Prng, items: readonly T[]): T {
  return items[random.below(items.length)] as T
}

function some(random: Prng, text: string): string {
  const words = text.split(' ')
  return [...new Set([pick(random, words), pick(random, words), pick(random, words)])].join(' ')
}

const folders = '* home/* home/a ${aws:username}/* ${ldap:username}/* ${jwt:sub}/* */a* ? ?? home'.split(' ')

/** With `bucket`, a policy of that bucket. */
export function randomStatements(random: Prng, bucket?: string): object[] {
  const resourcesOf = (isOnObjects: boolean | undefined): string => {
    const name = bucket ?? pick(random, ['photos', 'photos', 'app-logs', 'locked', '*', 'ph?tos', '*-logs'])
    const objects = `${name}/${random.chance(0.4) ? '*' : pick(random, folders)}`
    if (bucket === undefined)
      return pick(random, ['*', '*', name, `${name}*`, objects, `${name} ${objects}`, `!${objects}`, `!${name}`])
    return isOnObjects === undefined ? `${name} ${objects}` : isOnObjects ? objects : name
  }
  const next = (effect: string): object => {
    const [actions, isOnObjects, own] = pick(random, families)
    const conditions = [
      ...(own.length > 0 && random.chance(0.6) ? [pick(random, own)] : []),
      ...(random.chance(0.25) ? [pick(random, onAnyRequest)] : []),
    ]
    const negation = bucket === undefined && actions !== '*' && random.chance(0.1) ? '!' : ''
    return statement(effect, negation + some(random, actions), resourcesOf(isOnObjects), conditions)
  }
  const all = bucket === undefined ? everything : allow('*', `${bucket} ${bucket}/*`)
  return random.chance(0.4)
    ? [all, ...['Deny', 'Deny'].map(next)]
    : ['Allow', 'Allow', 'Allow', 'Allow', 'Deny'].map(next)
}
