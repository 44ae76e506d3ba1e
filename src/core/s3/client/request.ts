/** Addresses and signs the requests to another S3 store. */

import { toHex, utf8 } from '../../../base/bytes.ts'
import type { Credentials } from '../../../model/access/security.ts'
import type { S3Endpoint } from '../../../model/replication/s3-address.ts'
import { unsignedPayload } from '../request/body-plan.ts'
import { type QueryPair, rawText, uriEncode } from '../request/uri.ts'
import { canonicalQuery, emptySha256, v4Algorithm } from '../signature/signer.ts'
import { formatAmzDate } from '../signature/times.ts'

export interface S3Call {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE'
  /** Empty for the list of buckets. */
  readonly bucket: string
  readonly key?: string | undefined
  /** A parameter whose value is undefined is left out. */
  readonly query?: Readonly<Record<string, string | number | undefined>> | undefined
  /** Names are in lower case, and a value holds one byte in each character. */
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** It is not hashed for the signature. The signed header `content-md5` protects it. */
  readonly body?: readonly Uint8Array[] | undefined
  /** For an object that is stored compressed, and that the store would otherwise decompress. */
  readonly acceptsGzip?: boolean | undefined
}

export interface SignedRequest extends Pick<S3Call, 'method' | 'body'> {
  readonly origin: string
  readonly target: string
  readonly headers: Readonly<Record<string, string>>
}

export interface Sha256 {
  sha256(data: Uint8Array): Uint8Array
  hmac(key: Uint8Array, data: Uint8Array): Uint8Array
}

/** The region to try first. A store that wants another one says so. */
export function firstRegion({ origin, region }: S3Endpoint): string {
  return region ?? /[/.]s3[.-](?:dualstack\.)?([a-z]{2}(?:-[a-z]+)+-\d+)\./.exec(origin)?.[1] ?? 'us-east-1'
}

function bytesOf(raw: string): Uint8Array {
  return /[\u0080-\u00ff]/.test(raw) ? Uint8Array.from(raw, (one) => one.charCodeAt(0)) : utf8(raw)
}

export class RequestSigner {
  readonly #hashes: Sha256
  readonly #endpoint: S3Endpoint
  readonly #credentials: Credentials
  readonly #isAws: boolean
  #derived: { scope: string; key: Uint8Array } | undefined
  #time = { second: Number.NaN, text: '' }

  constructor(hashes: Sha256, endpoint: S3Endpoint, credentials: Credentials) {
    this.#hashes = hashes
    this.#endpoint = endpoint
    this.#credentials = credentials
    this.#isAws = /\.amazonaws\.com(\.cn)?$/.test(endpoint.origin)
  }

  sign(call: S3Call, region: string, nowMs: number): SignedRequest {
    const { method, body } = call
    const { accessKeyId, sessionToken } = this.#credentials
    const { origin, path } = this.#address(call)
    const pairs: QueryPair[] = []
    for (const name in call.query) if (call.query[name] !== undefined) pairs.push([name, String(call.query[name])])
    const query = canonicalQuery(pairs)
    const time = this.#timeText(nowMs)
    const payload = body === undefined ? emptySha256 : unsignedPayload
    const host = origin.slice(origin.indexOf('//') + 2)
    const headers: Record<string, string> = {
      ...call.headers,
      host,
      'x-amz-content-sha256': payload,
      'x-amz-date': time,
    }
    if (sessionToken !== undefined) headers['x-amz-security-token'] = sessionToken
    const names = Object.keys(headers).sort()
    let lines = ''
    for (const name of names) lines += `${name}:${headers[name]?.replaceAll(/[ \t]+/g, ' ').replaceAll(/^ | $/g, '')}\n`
    const signed = names.join(';')
    const scope = `${time.slice(0, 8)}/${region}/s3/aws4_request`
    const hash = toHex(this.#hashes.sha256(bytesOf(`${method}\n${path}\n${query}\n${lines}\n${signed}\n${payload}`)))
    const signature = toHex(this.#hashes.hmac(this.#key(scope), utf8(`${v4Algorithm}\n${time}\n${scope}\n${hash}`)))
    headers['authorization'] =
      `${v4Algorithm} Credential=${rawText(accessKeyId)}/${scope}, SignedHeaders=${signed}, Signature=${signature}`
    // Without this header, a server may compress the body. Proxies change it, so it is not signed.
    headers['accept-encoding'] = call.acceptsGzip === true ? 'gzip' : 'identity'
    return { method, origin, target: query === '' ? path : `${path}?${query}`, headers, body }
  }

  #address({ bucket, key }: S3Call): { origin: string; path: string } {
    const { origin, style } = this.#endpoint
    if (bucket === '') return { origin, path: '/' }
    const path = key === undefined ? '' : `/${uriEncode(key, true)}`
    // AWS's certificate does not cover a bucket with a dot.
    const isVirtual = style === undefined ? this.#isAws && /^[a-z\d-]+$/.test(bucket) : style === 'virtual'
    // A store chooses the names in its list of buckets, and must not choose the host with them.
    if (!isVirtual || !/^[a-z\d][a-z\d.-]*$/.test(bucket)) return { origin, path: `/${uriEncode(bucket)}${path}` }
    return { origin: origin.replace('//', `//${bucket}.`), path: path || '/' }
  }

  #timeText(nowMs: number): string {
    const second = Math.floor(nowMs / 1000)
    if (second !== this.#time.second) this.#time = { second, text: formatAmzDate(nowMs) }
    return this.#time.text
  }

  #key(scope: string): Uint8Array {
    if (this.#derived?.scope !== scope) {
      let key = utf8(`AWS4${this.#credentials.secretAccessKey}`)
      for (const part of scope.split('/')) key = this.#hashes.hmac(key, utf8(part))
      this.#derived = { scope, key }
    }
    return this.#derived.key
  }
}
