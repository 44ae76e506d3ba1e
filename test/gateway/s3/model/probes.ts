/** Sends a valid request of an operation, with one member or enum value of the model added. */

import * as s3 from '@aws-sdk/client-s3'
import type { GatewayKit } from '../../../support/s3/gateway.ts'
import type { Member, Place } from './service-model.ts'

export type Input = Record<string, unknown>
type Clients = Pick<GatewayKit, 'main'>
type Command = Parameters<s3.S3Client['send']>[0]

const Key = 'k'

async function upload({ main }: Clients, Bucket: string): Promise<Input> {
  const { UploadId } = await main.send(new s3.CreateMultipartUploadCommand({ Bucket, Key }))
  const { ETag } = await main.send(new s3.UploadPartCommand({ Bucket, Key, UploadId, PartNumber: 1, Body: 'x' }))
  return { Key, UploadId, PartNumber: 1, Body: 'x', MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } }
}

let buckets = 0

/** The bucket has object lock, and the object `k`. */
export const inputs: Readonly<Record<string, (kit: Clients, bucket: string) => Input | Promise<Input>>> = {
  PutObject: () => ({ Key, Body: 'x' }),
  CopyObject: (_kit, bucket) => ({ Key: 'copy', CopySource: `${bucket}/${Key}` }),
  DeleteObject: () => ({ Key: 'other' }),
  DeleteObjects: () => ({ Delete: { Objects: [{ Key: 'other' }] } }),
  CreateMultipartUpload: () => ({ Key }),
  UploadPart: upload,
  CompleteMultipartUpload: upload,
  AbortMultipartUpload: upload,
  ListParts: upload,
  ListObjects: () => ({}),
  ListObjectsV2: () => ({}),
  ListObjectVersions: () => ({}),
  PutObjectRetention: () => ({ Key, Retention: {} }),
  PutObjectAcl: () => ({ Key, AccessControlPolicy: { Grants: [] } }),
  CreateBucket: () => ({ Bucket: `probe-${++buckets}` }),
  PutBucketVersioning: () => ({ VersioningConfiguration: { Status: 'Enabled' } }),
  PutObjectLockConfiguration: () => ({ ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled' } }),
  PutBucketNotificationConfiguration: () => ({ NotificationConfiguration: {} }),
  PutBucketEncryption: () => ({
    ServerSideEncryptionConfiguration: { Rules: [{ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'AES256' } }] },
  }),
  PutBucketLifecycleConfiguration: () => ({
    LifecycleConfiguration: { Rules: [{ Status: 'Disabled', Filter: {}, Expiration: { Days: 1 } }] },
  }),
  PutBucketPolicy: (_kit, bucket) => {
    const statement = { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${bucket}/x` }
    return { Policy: JSON.stringify({ Statement: [statement] }) }
  },
}

const arn = 'arn:holdfast:sqs:::hook'
const Events = ['s3:ObjectCreated:*']

/** A value of each type. For a structure, it has the members without which the gateway would not read the others. */
const samples: Readonly<Record<string, unknown>> = {
  string: '/AAA',
  number: 1,
  boolean: true,
  Date: new Date(0),
  Grant: { Permission: 'READ', Grantee: { Type: 'CanonicalUser', ID: 'main' } },
  QueueConfiguration: { QueueArn: arn, Events },
  TopicConfiguration: { TopicArn: arn, Events },
  LambdaFunctionConfiguration: { LambdaFunctionArn: arn, Events },
  FilterRule: { Name: 'prefix', Value: 'a' },
  Tag: { Key: 'a', Value: 'b' },
}

export function withMember(input: Input, [member, ...rest]: readonly Member[], value: unknown): Input {
  if (member === undefined) return input
  const sample = samples[member.type] ?? {}
  const old = member.isList ? (input[member.name] as Input[] | undefined)?.[0] : input[member.name]
  const next = rest.length === 0 ? (value ?? sample) : withMember((old ?? sample) as Input, rest, value)
  // A grantee is named by either.
  const replaced = member.name === 'EmailAddress' ? { ID: undefined } : {}
  return { ...input, ...replaced, [member.name]: member.isList ? [next] : next }
}

export function canProbe({ operation, path }: Place): boolean {
  // The request already has its ACL in the body.
  return operation in inputs && !(operation === 'PutObjectAcl' && path[0]?.name === 'ACL')
}

/** `accepted`, or the status, code and message of the error. */
export async function probe(kit: GatewayKit, client: s3.S3Client, Bucket: string, place: Place): Promise<string> {
  const { operation, path, value, header } = place
  const valid = { Bucket, ...(await inputs[operation]?.(kit, Bucket)) }
  // The SDK itself refuses an algorithm that it cannot compute.
  if (header === 'x-amz-sdk-checksum-algorithm') return send(client, operation, valid, { headers: { [header]: value } })
  return send(client, operation, withMember(valid, path, value))
}

/** Answers like `probe`. The request gets the headers and parameters of `added` before it is signed. */
export async function send(
  client: s3.S3Client,
  operation: string,
  input: Input,
  added: { readonly headers?: Input; readonly query?: Input } = {},
): Promise<string> {
  const Operation = (s3 as unknown as Record<string, new (input: Input) => Command>)[`${operation}Command`]!
  const command = new Operation(input)
  command.middlewareStack.add(
    (next) => (args) => {
      const { headers, query } = args.request as Required<typeof added>
      Object.assign(headers, added.headers)
      Object.assign(query, added.query)
      return next(args)
    },
    { step: 'build', priority: 'low' },
  )
  try {
    const { Body } = (await client.send(command)) as s3.GetObjectCommandOutput
    await Body?.transformToByteArray()
    return 'accepted'
  } catch (error) {
    if (!(error instanceof s3.S3ServiceException)) throw error
    return `${error.$metadata.httpStatusCode} ${error.name} ${error.message}`
  }
}
