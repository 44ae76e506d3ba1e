/** Answers a browser's preflight request, and gives every other answer its CORS headers. Neither needs a signature. */

import { allowingHeaders, corsVary } from '../../../core/s3/buckets/cors.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { corsMethods } from '../../../model/objects/check-settings.ts'
import { minioCorsRule } from '../../../model/objects/origins.ts'
import type { BucketDetails, CorsRule } from '../../../sdk/api/bucket-types.ts'
import type { CorsHook, S3Call, S3Response } from '../call.ts'

type OriginCall = Pick<S3Call, 'headers' | 'isDefaultOrigin'>

/** True if the bucket has MinIO's default for browsers, and the gateway's limit on that default excludes the origin. */
export function isOutsideDefault({ headers, isDefaultOrigin }: OriginCall, bucket: BucketDetails): boolean {
  const hasDefault = bucket.config.cors === undefined && bucket.allowsAllOrigins === true
  return hasDefault && isDefaultOrigin?.(headers['origin'] ?? '') === false
}

function rulesOf(call: OriginCall, bucket: BucketDetails): readonly CorsRule[] | undefined {
  if (isOutsideDefault(call, bucket)) return []
  return bucket.config.cors ?? (bucket.allowsAllOrigins && [minioCorsRule])
}

export async function preflight(call: S3Call): Promise<S3Response> {
  const { origin, 'access-control-request-method': method, 'access-control-request-headers': headers } = call.headers
  if (origin === undefined) throw new S3Error('BadRequest', 'Insufficient information. Origin request header needed.')
  if (method === undefined || !corsMethods.some((one) => one === method)) {
    throw new S3Error('BadRequest', `Access-Control-Request-Method must be one of ${corsMethods.join(', ')}.`)
  }
  const rules = call.bucketName === '' ? undefined : rulesOf(call, await call.bucket())
  const allowing = allowingHeaders(rules ?? [], { origin, method, headers })
  if (allowing !== undefined) return { headers: allowing }
  const reason =
    rules === undefined
      ? 'CORS is not enabled for this bucket'
      : "No rule of the bucket's CORS configuration allows this origin, method and headers"
  throw new S3Error('AccessForbidden', `CORSResponse: ${reason}.`, { fields: { Method: method }, headers: corsVary })
}

export const corsHeaders: CorsHook = async (call) => {
  const { origin, 'access-control-request-method': method = call.method } = call.headers
  if (origin === undefined || call.bucketName === '' || call.method === 'OPTIONS') return {}
  // The operation itself reports a missing bucket or an unreachable cluster.
  const bucket = await call.bucket().catch(() => undefined)
  const rules = bucket && rulesOf(call, bucket)
  return rules === undefined ? {} : (allowingHeaders(rules, { origin, method }) ?? corsVary)
}
