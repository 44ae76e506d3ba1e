/** Sends signed requests to one S3 endpoint. It learns the store's region, time and dialect, and retries with backoff. */

import { Backoff } from '../../base/backoff.ts'
import { concatBytes } from '../../base/bytes.ts'
import { Dialect, isDecompressed } from '../../core/s3/client/dialect.ts'
import { invalidAnswer, readDocument, remoteText, rootName } from '../../core/s3/client/document.ts'
import { refusalOf, S3Failure } from '../../core/s3/client/failure.ts'
import { firstRegion, RequestSigner, type S3Call } from '../../core/s3/client/request.ts'
import { xmlLimits } from '../../core/s3/request/xml-reader.ts'
import { parseHttpDate } from '../../core/s3/signature/times.ts'
import type { XmlElement } from '../../core/s3/xml.ts'
import type { Credentials } from '../../model/access/security.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { S3Endpoint } from '../../model/replication/s3-address.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { HttpClient, HttpResponse, OpenHttpClient } from '../../ports/http/client.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { sleep } from '../../sdk/call/scope.ts'

export interface S3Env {
  readonly clock: Clock
  readonly entropy: Entropy
  readonly crypto: Crypto
  readonly openHttp: OpenHttpClient
}

export interface S3Options extends S3Endpoint {
  readonly credentials: Credentials
  /** How often a request is sent before its error is thrown. */
  readonly attempts?: number | undefined
  readonly stallMs?: number | undefined
  /** Is told the error of a request that keeps failing, and undefined when no such request is left. */
  readonly onTrouble?: ((error: StoreError | undefined) => void) | undefined
}

export interface CallOptions {
  readonly signal: AbortSignal
  /**
   * Is called when a write has an unknown outcome, and may thus take effect at any later time. Without it, such a write is
   * not sent again.
   */
  readonly onUncertain?: (() => void) | undefined
  /**
   * Is awaited between the signing and the sending of each attempt. A store refuses an old signature, so the request cannot
   * take effect long after this check, even if the process is suspended.
   */
  readonly confirm?: (() => Promise<void>) | undefined
}

const defaults = { attempts: 8, stallMs: 60_000 }
const retryBackoff = { firstMs: 100, maxMs: 10_000 }
const retryAfterMsMax = 30_000
/** Stores accept 15 minutes. */
const skewMsMax = 60_000
/** One for the region and one for the time, and one to spare. */
const correctionsMax = 3
/** Fewer failures than this are usual under load. */
const troubleAttempts = 4
const regionsMax = 10_000

export async function readBody({ body }: HttpResponse): Promise<Uint8Array> {
  const pieces: Uint8Array[] = []
  let bytes = 0
  for await (const piece of body) {
    bytes += piece.length
    if (bytes > xmlLimits.bytes) throw invalidAnswer(`it is longer than ${xmlLimits.bytes} bytes`)
    pieces.push(piece)
  }
  return concatBytes(pieces)
}

function isNotUnderstood(error: unknown): error is S3Failure {
  return error instanceof S3Failure && error.code === 'INVALID_ARGUMENT' && [400, 501].includes(error.status)
}

export class S3Connection {
  readonly env: S3Env
  readonly dialect: Dialect = new Dialect()
  readonly #options: S3Options
  readonly #http: HttpClient
  readonly #signer: RequestSigner
  readonly #firstRegion: string
  /** By bucket, once the store has named or accepted one. */
  readonly #regions = new Map<string, string>()
  /** The store's time minus this machine's. */
  #skewMs = 0
  #server = ''
  #troubled = 0

  constructor(env: S3Env, options: S3Options) {
    this.env = env
    this.#options = options
    this.#http = env.openHttp({ ca: options.ca, stallMs: options.stallMs ?? defaults.stallMs })
    this.#signer = new RequestSigner(env.crypto, options, options.credentials)
    this.#firstRegion = firstRegion(options)
  }

  /** The name that the store gave itself in its latest response. */
  get server(): string {
    return this.#server
  }

  /** `read` gets a successful response, and must read or discard its body. Its errors are retried like the request's. */
  async send<T>(call: S3Call, options: CallOptions, read: (response: HttpResponse) => Promise<T> | T): Promise<T> {
    const { attempts = defaults.attempts, onTrouble } = this.#options
    const { signal, onUncertain } = options
    let backoff: Backoff | undefined
    let isTroubled = false
    try {
      for (let attempt = 1; ; attempt++) {
        try {
          return await read(await this.#negotiate(call, options))
        } catch (thrown) {
          const error = this.explained(call, thrown)
          const isUncertain = error.outcome === 'unknown' && call.method !== 'GET' && call.method !== 'HEAD'
          if (isUncertain) onUncertain?.()
          if (signal.aborted) throw signal.reason
          const isTransient = error.code === 'OVERLOADED' || error.code === 'UNAVAILABLE' || error.code === 'TIMEOUT'
          if (!isTransient || attempt >= attempts || (isUncertain && onUncertain === undefined)) throw error
          if (attempt === troubleAttempts) {
            isTroubled = true
            this.#troubled++
            onTrouble?.(error)
          }
          backoff ??= new Backoff(retryBackoff)
          const askedMs = Math.min(error.details.retryAfterMs ?? 0, retryAfterMsMax)
          await sleep(this.env.clock, Math.max(askedMs, backoff.next(this.env.entropy.unit())), signal)
        }
      }
    } finally {
      if (isTroubled && --this.#troubled === 0) onTrouble?.(undefined)
    }
  }

  /** For a call that is answered with XML. */
  document<T>(call: S3Call, options: CallOptions, read: (root: XmlElement, response: HttpResponse) => T): Promise<T> {
    return this.send(call, options, async (response) => {
      const body = await readBody(response)
      // A store that has sent its status can report a failure only in the body.
      if (rootName(body) === 'Error') throw new S3Failure(this.#doing(call), refusalOf(200, response.headers, body))
      const document = readDocument(body)
      this.dialect.noteDocument(call, document)
      return read(document, response)
    })
  }

  /** The error with the request in its message. */
  explained(call: S3Call, thrown: unknown): StoreError {
    if (thrown instanceof S3Failure) return thrown
    const { code, message, outcome, details } = asStoreError(thrown, 'call S3')
    return new StoreError(code, `${this.#doing(call)}: ${message}`, { cause: thrown, outcome, details })
  }

  close(): void {
    this.#http.close()
  }

  #doing({ method, bucket, key, query = {} }: S3Call): string {
    const subresource = Object.keys(query).find((name) => query[name] === '')
    const what = `${this.#options.origin}/${bucket}${key === undefined ? '' : ` ${quote(key)}`}`
    return remoteText(`${method} ${what}${subresource === undefined ? '' : ` (${subresource})`}`, 400)
  }

  /** Repeats a refused read without the parts that some stores do not know. */
  async #negotiate(call: S3Call, options: CallOptions): Promise<HttpResponse> {
    const { dialect } = this
    let refusal: S3Failure | undefined
    for (const dropped of [[], ...dialect.suspects(dialect.request(call))]) {
      // A 400 may also concern the null version itself. Without its id, a store with versions answers for a newer one.
      const isInDoubt = dropped.includes('null-version') && refusal?.status === 400
      try {
        const sent = dialect.request(call, dropped)
        let response = await this.#request(sent, options)
        if (isInDoubt && (response.headers['x-amz-version-id'] ?? 'null') !== 'null') {
          response.discard()
          continue
        }
        dialect.noteRefused(dropped)
        if (isDecompressed(sent, response.headers)) {
          response.discard()
          response = await this.#request({ ...sent, acceptsGzip: true }, options)
        }
        return { ...response, headers: dialect.noteSuccess(sent, response.headers) }
      } catch (error) {
        const { code, details } = asStoreError(error, 'call S3')
        if (isNotUnderstood(error)) refusal = error
        else if (!isInDoubt || (code !== 'CHANGED' && details.reason !== 'delete-marker')) throw error
      }
    }
    throw asStoreError(refusal, 'call S3')
  }

  async #request(call: S3Call, { signal, confirm }: CallOptions): Promise<HttpResponse> {
    const { bucket } = call
    for (let corrections = 0; ; corrections++) {
      const region = this.#regions.get(bucket) ?? this.#firstRegion
      const skewMs = this.#skewMs
      const request = this.#signer.sign(call, region, this.env.clock.wallMs() + skewMs)
      if (confirm !== undefined) await confirm()
      const response = await this.#http.send(request, signal)
      const { status, headers } = response
      this.#server = headers['server'] ?? this.#server
      if (status >= 200 && status < 300) {
        if (!this.#regions.has(bucket)) this.#setRegion(bucket, region)
        return response
      }
      const refusal = refusalOf(status, headers, await readBody(response).catch(() => new Uint8Array(0)))
      if (status <= 403 && corrections < correctionsMax) {
        const storeSkewMs = parseHttpDate(headers['date'] ?? '') - this.env.clock.wallMs()
        if (Math.abs(storeSkewMs - skewMs) > skewMsMax) this.#skewMs = storeSkewMs
        if (refusal.region !== undefined) this.#setRegion(bucket, refusal.region)
        else if (call.method === 'HEAD' && status === 400 && !this.#regions.has(bucket))
          await this.#probe(bucket, signal)
        if (this.#skewMs !== skewMs || (this.#regions.get(bucket) ?? region) !== region) continue
      }
      throw new S3Failure(this.#doing(call), refusal)
    }
  }

  /** The answer to a HEAD has no body in which the store could name its region. */
  async #probe(bucket: string, signal: AbortSignal): Promise<void> {
    const call = { method: 'GET', bucket, query: { location: '' } } as const
    await this.#request(call, { signal }).then(
      (response) => response.discard(),
      () => undefined, // the caller reports the failure of its own request
    )
  }

  #setRegion(bucket: string, region: string): void {
    if (this.#regions.size >= regionsMax) this.#regions.clear()
    this.#regions.set(bucket, region)
  }
}
