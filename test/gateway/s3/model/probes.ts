/** Sends a valid request of an operation, with one member or enum value of the model added. */

import * as s3 from '@aws-sdk/client-s3'
import type { GatewayKit } from '../../../support/s3/gateway.ts'
import type { Member, Place } from './service-model.ts'

type Input = Record<string, unknown>
type Command = Parameters<s3.S3Client['send']>[0]

const Key = 'k'

async function upload({ main }: GatewayKit, Bucket: string): Promise<Input> {
  const { UploadId } = await main.send(new s3.CreateMultipartUploadCommand({ Bucket, Key }))
  const { ETag } = await main.send(new s3.UploadPartCommand({ Bucket, Key, UploadId, PartNumber: 1, Body: 'x' }))
  return { Key, UploadId, PartNumber: 1, Body: 'x', MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } }
}

let buckets = 0

/** The bucket has object lock, and the object `k`. */
const inputs: Readonly<Record<string, (kit: GatewayKit, bucket: string) => Input | Promise<Input>>> = {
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

/** A value of each type. For a structure, it has the members without which the gateway would not read the others. */
const samples: Readonly<Record<string, unknown>> = {
  string: '/AAA',
  number: 1,
  boolean: true,
  Date: new Date(0),
  Grant: { Permission: 'READ', Grantee: { Type: 'CanonicalUser', ID: 'main' } },
  QueueConfiguration: { QueueArn: arn },
  TopicConfiguration: { TopicArn: arn },
  LambdaFunctionConfiguration: { LambdaFunctionArn: arn },
}

function withMember(input: Input, [member, ...rest]: readonly Member[], value: string | undefined): Input {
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
  const isAlgorithm = header === 'x-amz-sdk-checksum-algorithm'
  const Operation = (s3 as unknown as Record<string, new (input: Input) => Command>)[`${operation}Command`]!
  const command = new Operation(isAlgorithm ? valid : withMember(valid, path, value))
  command.middlewareStack.add(
    (next) => (args) => {
      if (isAlgorithm) Object.assign((args.request as { headers: Input }).headers, { [header]: value })
      return next(args)
    },
    { step: 'build', priority: 'low' },
  )
  try {
    await client.send(command)
    return 'accepted'
  } catch (error) {
    if (!(error instanceof s3.S3ServiceException)) throw error
    return `${error.$metadata.httpStatusCode} ${error.name} ${error.message}`
  }
}
