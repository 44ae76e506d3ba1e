/** The AWS SDK on a machine of the test's network. Its own handler would connect from the host's network. */

import { Readable } from 'node:stream'
import type { S3Client } from '@aws-sdk/client-s3'
import { s3Client } from '../s3/requests.ts'
import type { Client, Request } from './client.ts'

export type Key = Parameters<typeof s3Client>[1]

/** `client` must lead to `endpoint`. No request is repeated. */
export function sdkClient(client: Client, endpoint: string, key: Key, timeoutMs?: number): S3Client {
  const handle = async (request: Request & { query: Record<string, string> }): Promise<{ response: object }> => {
    const query = Object.entries(request.query).map((pair) => pair.map(encodeURIComponent).join('='))
    const path = query.length === 0 ? request.path : `${request.path}?${query.join('&')}`
    const { status, headers, bytes } = await client.send({ ...request, path }, timeoutMs)
    return { response: { statusCode: status, headers, body: Readable.from([bytes]) } }
  }
  return s3Client(endpoint, key, { requestHandler: { handle }, expectContinueHeader: false })
}
