/** Every operation of S3 that the gateway serves. minio/operations.ts has those that MinIO adds. */

import { corsHeaders } from './buckets/cors.ts'
import { bucketOperations } from './buckets/operations.ts'
import type { CorsHook, Operation } from './call.ts'
import { listingOperations } from './listing/operations.ts'
import { multipartOperations } from './multipart/operations.ts'
import { objectOperations } from './objects/operations.ts'

export const s3Operations: readonly Operation[] = [
  ...objectOperations,
  ...listingOperations,
  ...multipartOperations,
  ...bucketOperations,
]

export const s3Cors: CorsHook = corsHeaders
