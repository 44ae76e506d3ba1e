/** GCS and R2 encrypt every object at rest, and no header of an object says so. */

import { childOf } from '../../core/s3/client/document.ts'
import { S3Failure } from '../../core/s3/client/failure.ts'
import type { S3Call } from '../../core/s3/client/request.ts'
import type { HttpHeaders } from '../../ports/http/client.ts'
import type { CallOptions, S3Connection } from '../s3/connection.ts'
import { S3Reader } from '../s3/reader.ts'

/** One sign does not identify R2: Cloudflare can be in front of any store, and a store can keep a setting without obeying it. */
export async function encryptsSilently(
  connection: S3Connection,
  bucket: string,
  options: CallOptions,
): Promise<boolean> {
  const ask = async (
    method: S3Call['method'],
    query?: S3Call['query'],
  ): Promise<{ status: number; headers?: HttpHeaders }> => {
    try {
      return await connection.send({ method, bucket, query }, options, (response) => {
        response.discard()
        return response
      })
    } catch (error) {
      if (error instanceof S3Failure && !error.retryable) return error
      throw error
    }
  }
  const { headers } = await ask('HEAD')
  if (connection.dialect.isGoogle) return true
  if (connection.server === 'cloudflare' && headers?.['x-amz-bucket-region'] === 'auto') return true
  const setting = await new S3Reader(connection).setting(bucket, 'encryption', options)
  if (setting.state !== 'set' || childOf(setting.value, 'Rule') === undefined) return false
  return (await ask('GET', { versions: '', 'max-keys': 1 })).status === 501
}
