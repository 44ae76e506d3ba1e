/**
 * The additions of MinIO to S3 that Holdfast lacks.
 *
 * Invariant: an addition is refused where plain S3 would run another operation, or store or return other content.
 * Otherwise `DELETE ?minio-inventory` would delete a bucket. One that only adds attributes is ignored, as S3 ignores it.
 */

import { S3Error } from '../../../core/s3/errors.ts'
import type { HeaderValues, RequestHead } from '../../../core/s3/request/head.ts'

type Request = Pick<RequestHead, 'method' | 'bucket' | 'key' | 'query'>

/** They select another operation on a bucket. On an object, they are an application's own parameters. */
const bucketParameter = /^(minio-|qos(-metrics)?$|replication-(check|metrics|reset))/
/** MinIO's replication sends an object under a customer key as ciphertext, which is unreadable without this header. */
const sealedKeyHeader = 'x-minio-replication-server-side-encryption-sealed-key'

export function notImplemented(what: string, advice: string): S3Error {
  const message = `Holdfast does not implement ${what}. ${advice}.`
  // MinIO's clients read these where the answer has no body, as for HEAD.
  const headers = { 'x-minio-error-code': 'NotImplemented', 'x-minio-error-desc': message }
  return new S3Error('NotImplemented', message, { headers })
}

/** Reads a flag as Go does. */
export function isSet(value: string | undefined): boolean {
  return value !== undefined && /^(1|t|true)$/i.test(value)
}

function checkParameters({ method, key, query }: Request): void {
  if (key !== '') {
    if (query.has('lambdaArn') && (method === 'GET' || method === 'POST'))
      throw notImplemented("MinIO's object lambda", 'Transform the object in the application')
    return
  }
  const name = [...query.keys()].find((one) => bucketParameter.test(one))
  if (name !== undefined) throw notImplemented(`MinIO's ?${name}`, 'Manage the bucket with the command "holdfast"')
}

/** Throws NotImplemented. */
export function refuseMinioExtensions(request: Request, headers: HeaderValues): void {
  const { method, key, query } = request
  if (method === 'OPTIONS' || request.bucket === '') return
  if (query.size > 0 && method !== 'HEAD') checkParameters(request)
  if (headers['x-amz-rdma-token'] !== undefined) throw notImplemented('RDMA', 'Send the content over HTTP')
  if (method === 'GET' || method === 'HEAD') {
    if (headers['x-minio-extract'] !== 'true' || !(key || query.get('prefix'))?.includes('.zip/')) return
    throw notImplemented("MinIO's reading inside ZIP files", 'Download the whole file')
  }
  if (key !== '' && headers[sealedKeyHeader])
    throw notImplemented(
      "MinIO's replication of objects under a customer key",
      'Copy them with a client that has the key',
    )
}
