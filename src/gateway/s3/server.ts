/**
 * The path of an S3 request: read its head, authenticate, route, run the operation, and answer.
 *
 * Invariants: every answer has a request id and varies by origin. No body is asked for before the operation reads it, which it does after
 * authorizing. A download starts only when its first piece has been read, so an early failure is a proper error.
 */

import { withTimeout } from '../../base/async/timeout.ts'
import { toHex } from '../../base/bytes.ts'
import { S3Error } from '../../core/s3/errors.ts'
import { type RequestHead, readHead, type Site } from '../../core/s3/request/head.ts'
import { stsErrorXml } from '../../core/s3/sts/answers.ts'
import { isStsRequest } from '../../core/s3/sts/request.ts'
import { asStoreError } from '../../model/errors.ts'
import type { RefusalGroup } from '../../model/usage/refusals.ts'
import type { UsageMeter } from '../../telemetry/usage-meter.ts'
import type { Env } from '../../ports/env.ts'
import type { Log } from '../../ports/log.ts'
import { StsService } from '../sts/service.ts'
import type { RawWebRequest, WebDownload, WebPage, WebStream } from '../../ports/web.ts'
import { Throttled } from '../access/request-limits.ts'
import { UntrustedProxy } from '../access/untrusted-proxy.ts'
import { addHeaders, answerOf, errorXml, xmlType } from './answers.ts'
import { isOutsideDefault } from './buckets/cors.ts'
import type { CorsHook, Operation, S3Call, S3Response } from './call.ts'
import { type CallParts, Calls, type Progress } from './calls.ts'
import { ErrorShare } from './error-share.ts'
import { corsRefusalOf, refusalOf } from './refusals.ts'
import { type Outcome, RequestRecords } from './request-records.ts'
import { Router } from './router.ts'
import { spacesUntil } from './slow-answer.ts'
import { asS3Error } from './store-errors.ts'

type Answer = WebPage | WebDownload | WebStream

export interface S3ServerParts extends CallParts, Pick<Env, 'entropy' | 'log' | 'metrics' | 'tasks'> {
  readonly site: Site
  readonly operations: readonly Operation[]
  readonly cors: CorsHook
  readonly accessLog: Log | undefined
  readonly meter: Pick<UsageMeter, 'add' | 'refused'>
  /** How long an operation with `keepsAlive` may be silent. Default 10 s. */
  readonly silenceMs?: number | undefined
}

/** An API beside S3 on the same port. It shares the signatures, the limits and the access log. */
export interface OtherApi {
  answer(calls: Calls, progress: Progress, head: RequestHead): Promise<S3Response>
  readonly errorResponse: (failure: S3Error, requestId: string) => S3Response
}

interface Served extends Progress, Outcome {
  /** The source of a download, which is closed when the request ends. */
  source?: AsyncIterator<Uint8Array>
}

/** An outage fails every request, so only this many failures a second are logged with their cause. */
const failuresLoggedMax = 10
const clientLeft = 499

export class S3Server {
  readonly #parts: S3ServerParts
  readonly #calls: Calls
  readonly #sts: StsService
  readonly #router: Router
  readonly #records: RequestRecords
  readonly #idPrefix: string
  #requests = 0
  #failures = { second: 0, count: 0 }
  readonly untrustedProxy: UntrustedProxy
  inFlight = 0

  constructor(parts: S3ServerParts) {
    this.#parts = parts
    this.#calls = new Calls(parts)
    this.untrustedProxy = new UntrustedProxy(parts.clock, parts.site)
    this.#sts = new StsService(parts, this.#calls)
    this.#router = new Router(parts.operations)
    this.#records = new RequestRecords(parts, new ErrorShare(parts))
    this.#idPrefix = toHex(parts.entropy.bytes(4)).toUpperCase()
  }

  /** Never rejects. */
  async answer(request: RawWebRequest, api?: OtherApi): Promise<Answer> {
    const served = this.#begin(request)
    if (api !== undefined) return this.#answerOther(served, api)
    let answer: Answer
    try {
      const head = readHead(request, this.#parts.site)
      served.head = head
      if (isStsRequest(head)) return await this.#answerSts(served, head)
      const caller = await this.#calls.authenticate(served, head)
      if (caller !== undefined && head.headers['x-forwarded-for'] !== undefined)
        this.untrustedProxy.forwardedBy(request.from)
      const operation = this.#router.route(head)
      served.operation = operation
      const call = await this.#calls.create(served, head, operation, caller)
      if (call.headers['x-amz-expected-bucket-owner'] !== undefined) await checkOwner(call)
      const work = operation.run(call)
      const response = await (operation.keepsAlive === true ? this.#unlessSlow(served, work) : work)
      answer = response === undefined ? this.#slowAnswer(served, work) : answerOf(response, this.#headers(served))
      if (isDownload(answer) && request.method !== 'HEAD') answer = await this.#started(served, answer)
      request.proceed()
    } catch (error) {
      const failure = this.#failure(served, error)
      const { status, headers } = failure
      answer = answerOf({ status, headers, body: errorXml(failure, placeOf(served)) }, this.#headers(served))
    }
    if (served.head?.headers['origin'] !== undefined) answer = await this.#withCors(served, served.head, answer)
    served.status = answer.status
    if ('body' in answer && request.method !== 'HEAD') served.sentBytes = answer.body.length
    return answer
  }

  async #answerOther(served: Served, api: OtherApi): Promise<Answer> {
    let response: S3Response
    try {
      served.head = { ...readHead(served.request, this.#parts.site), bucket: '', key: '' }
      response = await api.answer(this.#calls, served, served.head)
    } catch (error) {
      response = api.errorResponse(this.#failure(served, error), served.id)
    }
    const answer = answerOf(response, { ...this.#headers(served), 'cache-control': 'no-store' })
    served.status = answer.status
    if ('body' in answer) served.sentBytes = answer.body.length
    return answer
  }

  async #answerSts(served: Served, head: RequestHead): Promise<Answer> {
    const response = await this.#sts.answer(served, head).catch((error: unknown): S3Response => {
      const failure = this.#failure(served, error)
      return { status: failure.status, body: stsErrorXml(failure, served.id) }
    })
    const answer = answerOf(response, {
      ...this.#headers(served),
      'x-amzn-requestid': served.id,
      'content-type': 'text/xml',
    })
    served.status = answer.status
    if ('body' in answer) served.sentBytes = answer.body.length
    return answer
  }

  #begin(request: RawWebRequest): Served {
    const { clock } = this.#parts
    const id = this.#idPrefix + (++this.#requests).toString(16).toUpperCase().padStart(8, '0')
    const served: Served = { id, request, status: clientLeft, code: undefined, sentBytes: 0, isThrottled: false }
    const startMs = clock.monotonicMs()
    this.inFlight++
    request.onEnd((isSent) => {
      this.inFlight--
      served.source?.return?.().catch(() => undefined)
      this.#records.record(served, served, isSent, clock.monotonicMs() - startMs)
    })
    return served
  }

  #headers({ id, head }: Served): Record<string, string> {
    const isBucket = head !== undefined && head.bucket !== '' && head.key === ''
    // A browser asks for an image without an Origin, and would reuse that answer for a fetch. The bucket's present rules
    // do not decide this, because a cached answer outlives them.
    const headers: Record<string, string> = { 'x-amz-request-id': id, vary: 'Origin' }
    if (isBucket) headers['x-amz-bucket-region'] = this.#parts.region
    return headers
  }

  get #silenceMs(): number {
    return this.#parts.silenceMs ?? 10_000
  }

  /** Undefined once the client has waited too long. A client that is still sending does not wait. */
  async #unlessSlow(served: Served, work: Promise<S3Response>): Promise<S3Response | undefined> {
    for (;;) {
      const response = await withTimeout(this.#parts.clock, this.#silenceMs, work, () => undefined)
      if (response !== undefined || served.payload?.isPending !== true) return response
    }
  }

  #slowAnswer(served: Served, work: Promise<S3Response>): WebStream {
    const markup = work.then(
      ({ body }) => (typeof body === 'object' && 'markup' in body ? body.markup : ''),
      (error: unknown) => errorXml(this.#failure(served, error), placeOf(served)).markup,
    )
    const pieces = spacesUntil(this.#parts.clock, this.#silenceMs / 2, markup)
    return { status: 200, headers: { ...this.#headers(served), 'content-type': xmlType }, pieces }
  }

  async #started(served: Served, download: WebDownload): Promise<WebDownload> {
    const source = download.pieces[Symbol.asyncIterator]()
    served.source = source
    let first: IteratorResult<Uint8Array> | undefined = await source.next()
    // The request may have ended before it had a source to close.
    if (served.request.signal.aborted) await source.return?.()
    const next = async (): Promise<IteratorResult<Uint8Array>> => {
      try {
        const checked = served.keyWatch?.check()
        if (checked !== undefined) await checked
        const step = first ?? (await source.next())
        first = undefined
        if (step.done !== true) served.sentBytes += step.value.length
        return step
      } catch (error) {
        throw this.#failure(served, error)
      }
    }
    return { ...download, pieces: { [Symbol.asyncIterator]: () => ({ next }) } }
  }

  async #withCors(
    served: Served,
    { method, bucket: bucketName, headers: given }: RequestHead,
    answer: Answer,
  ): Promise<Answer> {
    const { cors, access, clock, isDefaultOrigin } = this.#parts
    const facts = { bucketName, key: '', headers: given, query: new Map<string, string>(), isTls: false }
    const { bucket } = access.authorizer({ ...facts, signer: undefined, sourceIp: undefined, nowMs: clock.wallMs() })
    const headers = { ...answer.headers }
    const call = { method, bucketName, headers: given, bucket, isDefaultOrigin }
    addHeaders(headers, await cors(call).catch(() => undefined))
    if (headers['access-control-allow-origin'] === undefined) {
      const details = isDefaultOrigin && access.knowsBucket(bucketName) && (await bucket().catch(() => undefined))
      this.#refused(corsRefusalOf(served, access, details ? isOutsideDefault(call, details) : false))
    }
    return { ...answer, headers }
  }

  #refused(group: RefusalGroup | undefined): void {
    if (group !== undefined) this.#parts.meter.refused(group)
  }

  #failure(served: Served, error: unknown): S3Error {
    const failure = asS3Error(error)
    served.code = failure.code
    served.isThrottled = failure instanceof Throttled
    if (!served.request.signal.aborted) this.#refused(refusalOf(served, failure, this.#parts.access))
    if (served.isThrottled) return failure
    if (failure.status < 500 || failure.code === 'NotImplemented' || served.request.signal.aborted) return failure
    const second = Math.floor(this.#parts.clock.monotonicMs() / 1000)
    if (second !== this.#failures.second) this.#failures = { second, count: 0 }
    if (++this.#failures.count > failuresLoggedMax) return failure
    const { code, message: reason } = error === failure ? failure : asStoreError(error, 'serve the request')
    const stack = code === 'INTERNAL' && error instanceof Error ? error.stack : undefined
    this.#parts.log.warn('s3 request failed', {
      requestId: served.id,
      operation: served.operation?.name,
      code,
      reason,
      stack,
    })
    return failure
  }
}

function isDownload(answer: Answer): answer is WebDownload {
  return 'length' in answer
}

function placeOf({ id, head }: Served): Parameters<typeof errorXml>[1] {
  return { id, bucket: head?.bucket, key: head?.key }
}

async function checkOwner(call: S3Call): Promise<void> {
  if (call.bucketName === '' || call.method === 'OPTIONS') return
  if ((await call.bucket()).owner?.name === call.headers['x-amz-expected-bucket-owner']) return
  throw new S3Error('AccessDenied', 'Access Denied. The bucket does not have the expected owner.')
}
