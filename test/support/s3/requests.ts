/** Sends S3 requests byte for byte, signed by the AWS SDK, for what its commands cannot express. */

import { request as httpRequest, type IncomingHttpHeaders } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3'
import type { Credentials } from '../../../src/model/access/security.ts'

// The SDK must neither look for credentials on the network nor read the developer's files.
process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
process.env['AWS_CONFIG_FILE'] = '/dev/null'
process.env['AWS_SHARED_CREDENTIALS_FILE'] = '/dev/null'
process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] = 'true'

export function s3Client(
  endpoint: string,
  { accessKeyId, secretAccessKey, sessionToken }: Credentials,
  config: S3ClientConfig = {},
): S3Client {
  const credentials = { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
  return new S3Client({ endpoint, credentials, region: 'us-east-1', forcePathStyle: true, maxAttempts: 1, ...config })
}

export interface RawRequest {
  /** Default GET. */
  readonly method?: string
  /** With the query, encoded. */
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
}

export interface RawReply {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly bytes: Buffer
  readonly text: string
  /** The code of an S3 error. */
  readonly code: string | undefined
}

/** The request's headers with a SigV4 signature. The payload is unsigned unless `x-amz-content-sha256` is given. */
export async function signedHeaders(
  endpoint: string,
  key: Credentials,
  { method = 'GET', path: target, headers }: RawRequest,
  signingDate = new Date(),
): Promise<Record<string, string>> {
  const { host, hostname, protocol } = new URL(endpoint)
  const [path = '', search] = target.split(/\?(.*)/s)
  const signer = await s3Client(endpoint, key).config.signer()
  const given = new URLSearchParams(search)
  const query = Object.fromEntries([...given.keys()].map((name) => [name, given.getAll(name)]))
  const all = { host, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD', ...headers }
  return (await signer.sign({ method, protocol, hostname, path, query, headers: all }, { signingDate })).headers
}

/** Sends the request as it is. Rejects if the connection breaks. */
export function sendRaw(
  endpoint: string,
  { method = 'GET', path, headers, body }: RawRequest,
  ca?: string,
): Promise<RawReply> {
  const request = endpoint.startsWith('https') ? httpsRequest : httpRequest
  return new Promise((resolve, reject) => {
    const sent = request(endpoint, { method, path, headers, agent: false, ca }, (response) => {
      const pieces: Buffer[] = []
      response.on('data', (piece: Buffer) => pieces.push(piece)).on('error', reject)
      response.on('end', () => {
        const bytes = Buffer.concat(pieces)
        const text = bytes.toString()
        const code = /<Error><Code>([\w.:]+)<\/Code>/.exec(text)?.[1]
        resolve({ status: response.statusCode ?? 0, headers: response.headers, bytes, text, code })
      })
    })
    sent.on('error', reject).end(body === undefined ? undefined : Buffer.from(body))
  })
}

/** The status and code of the S3 error with which a call of the AWS SDK fails, such as `404 NoSuchKey`. */
export async function s3Failure(call: Promise<unknown>): Promise<string> {
  const error = await call.then(
    () => Promise.reject(new Error('the call succeeded')),
    (failure: Error & { $metadata?: { httpStatusCode?: number } }) => failure,
  )
  if (error.$metadata?.httpStatusCode === undefined) throw error
  return `${error.$metadata.httpStatusCode} ${error.name}`
}
