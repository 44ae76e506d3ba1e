/** A valid request of each S3 operation, and its variants with one member, header or parameter added. */

import * as s3 from '@aws-sdk/client-s3'
import { subresources } from '../../src/core/s3/request/subresources.ts'
import { offered } from '../gateway/s3/model/classification.ts'
import { type Input, inputs, send, withMember } from '../gateway/s3/model/probes.ts'
import { modelOperations, type Place, placesOf } from '../gateway/s3/model/service-model.ts'

export interface Variant {
  readonly name: string
  readonly change?: (valid: Input) => Input
  readonly headers?: Readonly<Record<string, string>>
  readonly query?: Readonly<Record<string, string>>
}

const Tagging = { TagSet: [{ Key: 'a', Value: 'b' }] }
const Retention = { Mode: 'GOVERNANCE', RetainUntilDate: new Date('2200-01-01') } as const
let buckets = 0

const validInputs: typeof inputs = {
  ...inputs,
  UploadPartCopy: async (clients, bucket) => ({
    ...(await inputs['UploadPart']?.(clients, bucket)),
    CopySource: `${bucket}/k`,
  }),
  DeleteBucket: async ({ main }) => {
    const Bucket = `empty-${++buckets}`
    await main.send(new s3.CreateBucketCommand({ Bucket }))
    return { Bucket }
  },
  GetObjectAttributes: () => ({ ObjectAttributes: ['ETag'] }),
  PutObjectTagging: () => ({ Tagging }),
  PutBucketTagging: () => ({ Tagging }),
  PutObjectRetention: async ({ main }, Bucket) => {
    await main.send(new s3.PutObjectCommand({ Bucket, Key: 'k', Body: 'x' }))
    return { Retention }
  },
  PutObjectLegalHold: () => ({ LegalHold: { Status: 'OFF' } }),
  PutBucketAcl: () => ({ AccessControlPolicy: { Grants: [] } }),
  PutBucketCors: () => ({ CORSConfiguration: { CORSRules: [{ AllowedOrigins: ['*'], AllowedMethods: ['GET'] }] } }),
  PutBucketOwnershipControls: () => ({ OwnershipControls: { Rules: [{ ObjectOwnership: 'ObjectWriter' }] } }),
  PutPublicAccessBlock: () => ({ PublicAccessBlockConfiguration: {} }),
  PutObjectLockConfiguration: () => ({
    ObjectLockConfiguration: {
      ObjectLockEnabled: 'Enabled',
      Rule: { DefaultRetention: { Mode: 'GOVERNANCE', Days: 1 } },
    },
  }),
}

/** `accepted`, or the error. The bucket comes from `prepareBucket`. */
export async function sendVariant(
  main: s3.S3Client,
  Bucket: string,
  operation: string,
  variant: Variant,
): Promise<string> {
  const valid = { Bucket, Key: 'k', ...(await validInputs[operation]?.({ main }, Bucket)) }
  return send(main, operation, variant.change?.(valid) ?? valid, variant).catch(String)
}

/** Creates a bucket with object lock, the object `k`, and the setting that the operation reads. */
export async function prepareBucket(main: s3.S3Client, operation: string): Promise<string> {
  const Bucket = operation.toLowerCase()
  await main.send(new s3.CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }))
  await main.send(new s3.PutObjectCommand({ Bucket, Key: 'k', Body: 'x' }))
  const setter = operation.replace(/^Get(.*?)(Status)?$/, 'Put$1')
  if (setter !== operation && offered.includes(setter)) await sendVariant(main, Bucket, setter, { name: '' })
  return Bucket
}

const oddValues: Readonly<Record<string, readonly unknown[]>> = {
  string: ['', 'main', '/a+b %2F%00', 'x'.repeat(1024), 'x'.repeat(2049)],
  number: [-1, 0, 1, 2 ** 31],
  boolean: [true, false],
  Date: [new Date(0), Retention.RetainUntilDate],
  Record: [{ a: '' }, { a: 'x'.repeat(2000) }, { a: 'x'.repeat(8000) }],
}

function variantsAt({ item, path, value, header }: Place): Variant[] {
  const odd = value === undefined ? oddValues[path.at(-1)?.type ?? ''] : ['', 'other', value.toLowerCase()]
  return (item.includes('=') ? [value] : (odd ?? [undefined])).map((one) => {
    const name = `${path.map((member) => member.name).join('.')}=${JSON.stringify(one)?.slice(0, 40)}`
    // An ACL is in the headers or in the body.
    const change = (valid: Input): Input =>
      /acl|grant/.test(header ?? '') ? { ...valid, AccessControlPolicy: undefined } : valid
    // The SDK leaves out or refuses some values of headers.
    const isRaw = header !== undefined && typeof one === 'string'
    return isRaw
      ? { name, change, headers: { [header]: one } }
      : { name, change: (valid) => withMember(valid, path, one) }
  })
}

const places = modelOperations
  .flatMap((operation) => placesOf(operation, () => !offered.includes(operation.name)))
  // These frame the request, or name what it is about.
  .filter(({ item, header }) => header !== 'content-length' && !item.endsWith('.Body'))
  .filter(({ item, operation }) => item !== `${operation}.Bucket`)

/** The headers and subresources of all operations, for those that applications send most. */
const foreignVariants: readonly Variant[] = [
  ...[...new Map(places.map(({ header, value }) => [header, value ?? '1']))].flatMap(([header, value]) =>
    header === undefined ? [] : [{ name: `${header}: ${value}`, headers: { [header]: value } }],
  ),
  ...[...subresources, 'part', 'Action', 'events', 'metadata'].map((name) => ({
    name: `?${name}`,
    query: { [name]: '1' },
  })),
  ...['x-amz-security-token', 'x-amz-checksum-other'].map((name) => ({ name: `${name}:`, headers: { [name]: '' } })),
]
const everyday = /^((Put|Get|Head|Delete)Object|ListObjectsV2|ListBuckets)$/

function policyWith(name: string, statement: object): Variant {
  const change = (valid: Input): Input => {
    const Resource = `arn:aws:s3:::${String(valid['Bucket'])}/*`
    const Statement = { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource, ...statement }
    return { ...valid, Policy: JSON.stringify({ Version: '2012-10-17', Statement }) }
  }
  return { name, change }
}

const ownPart: Variant = { name: '?part', query: { part: '1' } }
const furtherVariants: Readonly<Record<string, readonly Variant[]>> = {
  CopyObject: ['', 'STANDARD'].map((name) => ({
    name: `onto itself with the class "${name}"`,
    change: (valid) => ({ ...valid, Key: 'k' }),
    headers: { 'x-amz-storage-class': name },
  })),
  UploadPart: [ownPart],
  ListParts: [ownPart],
  CompleteMultipartUpload: [
    ownPart,
    { name: 'with an unknown checksum', headers: { 'x-amz-checksum-other': 'AA==' } },
    { name: 'with an empty checksum', headers: { 'x-amz-checksum-other': '' } },
    { name: 'with the MD5 of its bytes', headers: { 'x-amz-checksum-md5': 'ndTkYSaMgDT1yFZOFVxnpg==' } },
  ],
  PutBucketPolicy: [
    policyWith('allows an unknown user', { Effect: 'Allow', Principal: { AWS: 'unknown' } }),
    policyWith('allows a listing of objects', { Effect: 'Allow', Action: 's3:ListBucket' }),
    policyWith('denies plain HTTP', { Action: 's3:*', Condition: { Bool: { 'aws:SecureTransport': 'false' } } }),
    policyWith('denies an unknown user', { Principal: { AWS: 'unknown' } }),
    policyWith('denies a listing of objects', { Action: 's3:ListBucket' }),
  ],
}

export function variantsOf(operation: string): Variant[] {
  return [
    ...places.filter((place) => place.operation === operation).flatMap(variantsAt),
    ...(everyday.test(operation) ? foreignVariants : []),
    ...(furtherVariants[operation] ?? []),
  ]
}
