/** The S3 operations on buckets and their settings. */

import type { Operation, S3Call, S3Response } from '../call.ts'
import { postObject } from '../forms/post-object.ts'
import { preflight } from './cors.ts'
import { createBucket } from './create.ts'
import { listBuckets } from './list.ts'
import { currentBucket, settingOperations } from './settings.ts'
import { unsupportedOperations } from './unsupported.ts'

async function headBucket(call: S3Call): Promise<S3Response> {
  // A user with a grant on a prefix may not list the bucket, but its client checks the bucket first.
  const action = 's3:ListBucket'
  if (!(await call.allows({ action })))
    await call.authorize({ action, effect: { needsNoAllow: await call.allows({ action: 's3:GetBucketLocation' }) } })
  const { config } = await currentBucket(call)
  return { headers: { 'x-amz-bucket-region': config.region ?? call.region } }
}

async function deleteBucket(call: S3Call): Promise<S3Response> {
  await call.authorize({ action: 's3:DeleteBucket' })
  try {
    await call.store.buckets.delete(call.bucketName, { signal: call.signal })
  } finally {
    await call.bucketChanged()
  }
  return { status: 204 }
}

export const bucketOperations: readonly Operation[] = [
  { name: 'ListBuckets', method: 'GET', target: 'service', run: listBuckets },
  { name: 'CreateBucket', method: 'PUT', target: 'bucket', run: createBucket },
  { name: 'HeadBucket', method: 'HEAD', target: 'bucket', run: headBucket },
  { name: 'DeleteBucket', method: 'DELETE', target: 'bucket', run: deleteBucket },
  { name: 'PostObject', method: 'POST', target: 'bucket', run: postObject },
  ...(['service', 'bucket', 'object'] as const).map(
    (target): Operation => ({ name: 'Preflight', method: 'OPTIONS', target, run: preflight }),
  ),
  ...settingOperations,
  ...unsupportedOperations,
]
