/** The policies that ship with Holdfast, and the policies that grants stand for. */

import { type BuiltInPolicyName, formatPlace, type Grant } from '../../model/access/rules.ts'
import { isStoreError } from '../../model/errors.ts'
import type { JsonObject } from './json.ts'
import { escapePattern } from './pattern.ts'
import { compilePolicy, parsePolicy, type Policy } from './policy.ts'
import { bucketResource, objectResource } from './request.ts'

function allow(actions: readonly string[], resource: string | readonly string[]): JsonObject {
  return { Effect: 'Allow', Action: actions, Resource: resource }
}

function documentOf(...statements: JsonObject[]): JsonObject {
  return { Version: '2012-10-17', Statement: statements }
}

const upload = ['s3:PutObject', 's3:AbortMultipartUpload', 's3:ListMultipartUploadParts']

const builtInActions: Readonly<Record<BuiltInPolicyName, readonly string[]>> = {
  admin: ['*'],
  monitor: ['holdfast:Monitor'],
  // Quotas, CheckObjects, Backup and Chunks would reveal names or bytes.
  operator: ['holdfast:Monitor', 'holdfast:Operate', 'holdfast:Membership'],
  // Ownership gives the other rights. ListAllMyBuckets would show the buckets of others.
  ownbuckets: ['s3:CreateBucket'],
  readonly: ['s3:Get*', 's3:List*'],
  readwrite: ['s3:*'],
  writeonly: upload,
}

export function builtInDocument(name: BuiltInPolicyName): JsonObject {
  return documentOf(allow(builtInActions[name], '*'))
}

const compiled = new Map<BuiltInPolicyName, Policy>()
let runJobs: Policy | undefined

export function builtInPolicy(name: BuiltInPolicyName): Policy {
  const policy = compiled.get(name) ?? compilePolicy(name, builtInDocument(name))
  compiled.set(name, policy)
  return policy
}

/**
 * Lets a replicator run with a gateway's certificate, and a gateway subscribe buckets for its clients. That certificate
 * can already read every key's secret.
 */
export function runJobsPolicy(): Policy {
  runJobs ??= compilePolicy('run jobs', documentOf(allow(['holdfast:RunJobs', 'holdfast:SubscribeWebhook'], '*')))
  return runJobs
}

/** A policy that a recovery dropped, or that only a newer binary can parse, denies everything: it may have held a Deny. */
export function parseStoredPolicy(name: string, document: string): Policy {
  try {
    return parsePolicy(name, document)
  } catch (error) {
    if (!isStoreError(error)) throw error
    return compilePolicy(name, { Statement: { Sid: 'PolicyIsUnreadable', Effect: 'Deny', Action: '*', Resource: '*' } })
  }
}

const list = ['s3:ListBucket', 's3:ListBucketVersions', 's3:ListBucketMultipartUploads']
const read = [
  's3:GetObject',
  's3:GetObjectAcl',
  's3:GetObjectAttributes',
  's3:GetObjectLegalHold',
  's3:GetObjectRetention',
  's3:GetObjectTagging',
  's3:GetObjectVersion',
  's3:GetObjectVersionAcl',
  's3:GetObjectVersionAttributes',
  's3:GetObjectVersionTagging',
]
const write = [...read, ...upload, 's3:PutObjectTagging', 's3:DeleteObject', 's3:DeleteObjectTagging']
/** Without `s3:BypassGovernanceRetention`, a retention can only grow, and only a version without a lock can be deleted. */
const lock = [
  ...write,
  's3:PutObjectRetention',
  's3:DeleteObjectVersion',
  's3:PutObjectVersionTagging',
  's3:DeleteObjectVersionTagging',
]
/** Clients read these to learn what a bucket supports. None names a user or a key. */
const features = [
  's3:GetBucketLocation',
  's3:GetBucketVersioning',
  's3:GetBucketObjectLockConfiguration',
  's3:GetEncryptionConfiguration',
  's3:GetBucketOwnershipControls',
  's3:GetBucketCORS',
  's3:GetBucketRequestPayment',
  's3:GetAccelerateConfiguration',
]
/** These say more than a grant on a prefix should show. */
const ofWholeBucket = ['s3:GetBucketAcl', 's3:GetLifecycleConfiguration']
/** Libraries for file storage set an ACL after a copy. These share nothing. */
const privateAcl = { Condition: { StringEquals: { 's3:x-amz-acl': ['private', 'bucket-owner-full-control'] } } }
/** One action both sets and lifts a legal hold. */
const holdOn = { Condition: { StringEquals: { 's3:object-lock-legal-hold': 'ON' } } }
const objectActions = { read, write, lock, full: ['s3:*'] } as const

/** The prefix is literal text. With a prefix, even `full` gives no right to change the bucket itself. */
export function grantPolicy(grant: Grant): Policy {
  const { level, bucket, prefix } = grant
  const name = `grant ${level} ${formatPlace(grant)}`
  const keys = `${escapePattern(prefix)}*`
  const [itself, objects] = [bucketResource(bucket), objectResource(bucket, keys)]
  if (level === 'full' && prefix === '') return compilePolicy(name, documentOf(allow(['s3:*'], [itself, objects])))
  const limit = prefix === '' ? {} : { Condition: { StringLike: { 's3:prefix': keys } } }
  return compilePolicy(
    name,
    documentOf(
      allow(objectActions[level], objects),
      { ...allow(list, itself), ...limit },
      allow(prefix === '' ? [...features, ...ofWholeBucket] : features, itself),
      ...(level === 'write' || level === 'lock' ? [{ ...allow(['s3:PutObjectAcl'], objects), ...privateAcl }] : []),
      ...(level === 'lock' ? [{ ...allow(['s3:PutObjectLegalHold'], objects), ...holdOn }] : []),
    ),
  )
}
