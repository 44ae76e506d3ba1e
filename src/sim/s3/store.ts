/** An S3 store in memory behind the HttpClient port, with faults. It checks a request's key id, region and time, but no signature. */

import { concatBytes, emptyBytes } from '../../base/bytes.ts'
import { decodePath, parseQuery } from '../../core/s3/request/uri.ts'
import { parseAmzDate, skewMsMax } from '../../core/s3/signature/times.ts'
import { element, root } from '../../core/s3/xml.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import type { HttpRequest, HttpResponse, OpenHttpClient } from '../../ports/http/client.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { type Answer, errorAnswer, httpTime, type MemoryRequest, xmlAnswer } from './answers.ts'
import { answerBucketCall } from './bucket-calls.ts'
import { MemoryBucket, type MemoryEnv } from './bucket.ts'
import { answerObjectCall } from './object-calls.ts'
import type { Profile } from './profiles/profile.ts'

export type Fault =
  /** An error response, without any effect. The status may be 200. */
  | { readonly kind: 'refuse'; readonly status: number; readonly code: string }
  /** The connection breaks before the request arrives, or after it has taken effect. */
  | { readonly kind: 'lose-request' | 'lose-response' }
  /** The response's body ends early, or has a wrong byte. */
  | { readonly kind: 'cut-body' | 'damage-body'; readonly flippedBits?: number }
  /** A listing ignores its marker. */
  | { readonly kind: 'repeat-page' }
  /** The request takes effect after the delay, even if its sender has gone. With `late`, the sender times out at once. */
  | { readonly kind: 'slow' | 'late'; readonly delayMs: number }

const markers = ['continuation-token', 'key-marker', 'version-id-marker']
const pieceBytes = 64 * 1024

function requestOf({ method, target, headers, body = [] }: HttpRequest): MemoryRequest {
  const [, bucket = '', key = '', query = ''] = /^\/([^/?]*)\/?([^?]*)\??(.*)$/.exec(target) ?? []
  return { method, bucket, key: decodePath(key), query: new Map(parseQuery(query)), headers, body: concatBytes(body) }
}

async function* piecesOf(body: Uint8Array, fault: Fault | undefined): AsyncGenerator<Uint8Array> {
  const bytes = body.slice(0, fault?.kind === 'cut-body' ? body.length >> 1 : body.length)
  if (fault?.kind === 'damage-body')
    bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ (fault.flippedBits ?? 1)
  for (let at = 0; at < bytes.length; at += pieceBytes) yield await Promise.resolve(bytes.subarray(at, at + pieceBytes))
  if (bytes.length < body.length) throw new StoreError('UNAVAILABLE', 'the body was cut short')
}

export class MemoryS3 {
  readonly origin: string = 'http://s3.invalid'
  credentials: Credentials = { accessKeyId: 'memory-key', secretAccessKey: 'memory-secret-0123456789' }
  region = 'us-east-1'
  pageSize = 1000
  /** How far the store's clock is ahead. */
  skewMs = 0
  /** False: it ignores a request to encrypt. */
  encrypts = true
  profile: Profile = (request, { plain }) => plain(request)
  /** Sees every request, and chooses its fault. */
  intercept: (request: MemoryRequest) => Fault | undefined = () => undefined
  readonly buckets: Map<string, MemoryBucket> = new Map()
  readonly openHttp: OpenHttpClient = () => ({
    send: (request, signal) => this.#send(requestOf(request), signal),
    close: () => undefined,
  })
  readonly #env: MemoryEnv

  constructor(env: MemoryEnv) {
    this.#env = env
  }

  createBucket(name: string, versioning?: MemoryBucket['versioning']): MemoryBucket {
    const bucket = new MemoryBucket(this.#env)
    bucket.versioning = versioning
    bucket.skewMs = () => this.skewMs
    this.buckets.set(name, bucket)
    return bucket
  }

  async #send(request: MemoryRequest, signal: AbortSignal): Promise<HttpResponse> {
    if (signal.aborted) throw signal.reason
    const { clock } = this.#env
    const fault = this.intercept(request)
    let answer: Answer | undefined
    if (fault?.kind === 'slow' || fault?.kind === 'late') {
      clock.after(fault.delayMs, () => {
        answer = this.#answer(request)
      })
      if (fault.kind === 'late') throw new StoreError('TIMEOUT', 'nothing arrived')
      await sleep(clock, fault.delayMs, signal)
      while (answer === undefined) await sleep(clock, 1, signal)
    } else if (fault?.kind === 'refuse') answer = errorAnswer(fault.status, fault.code)
    else if (fault?.kind === 'repeat-page') {
      answer = this.#answer({
        ...request,
        query: new Map([...request.query].filter(([name]) => !markers.includes(name))),
      })
    } else if (fault?.kind !== 'lose-request') answer = this.#answer(request)
    if (answer === undefined || fault?.kind === 'lose-response') {
      throw new StoreError('UNAVAILABLE', 'the connection failed (ECONNRESET)')
    }
    const { status, headers, body = emptyBytes, isChunked } = answer
    const length = isChunked === true ? undefined : { 'content-length': String(body.length) }
    return {
      status,
      headers: { ...headers, ...length, date: httpTime(clock.wallMs() + this.skewMs) },
      body: piecesOf(request.method === 'HEAD' ? emptyBytes : body, fault),
      discard: () => undefined,
    }
  }

  #refusal({ headers }: MemoryRequest): Answer | undefined {
    const [, keyId, region] = /Credential=([^/]*)\/\d+\/([^/]*)\//.exec(headers['authorization'] ?? '') ?? []
    if (region !== this.region) return errorAnswer(400, 'AuthorizationHeaderMalformed', element('Region', this.region))
    if (keyId !== this.credentials.accessKeyId) return errorAnswer(403, 'InvalidAccessKeyId')
    if (headers['x-amz-security-token'] !== this.credentials.sessionToken) return errorAnswer(400, 'InvalidToken')
    const ageMs = this.#env.clock.wallMs() + this.skewMs - parseAmzDate(headers['x-amz-date'] ?? '')
    return Math.abs(ageMs) <= skewMsMax ? undefined : errorAnswer(403, 'RequestTimeTooSkewed')
  }

  #answer(request: MemoryRequest): Answer {
    const refusal = this.#refusal(request)
    if (refusal !== undefined) return refusal
    if (request.bucket === '') {
      const buckets = [...this.buckets.keys()].sort().map((name) => element('Bucket', element('Name', name)))
      return xmlAnswer(root('ListAllMyBucketsResult', element('Buckets', buckets)))
    }
    const bucket = this.buckets.get(request.bucket)
    if (bucket === undefined) return errorAnswer(404, 'NoSuchBucket')
    return this.profile(request, { bucket, pageSize: this.pageSize, plain: (seen) => this.#plainAnswer(bucket, seen) })
  }

  #plainAnswer(bucket: MemoryBucket, request: MemoryRequest): Answer {
    if (request.key === '') return answerBucketCall(bucket, request, this.pageSize)
    const { 'x-amz-server-side-encryption': _ignored, ...others } = request.headers
    return answerObjectCall(this.#env, bucket, this.encrypts ? request : { ...request, headers: others })
  }
}
