/** Authenticates a request and builds the call that its operation gets. */

import * as hashing from 'node:crypto'
import { S3Error } from '../../core/s3/errors.ts'
import { type HeaderValues, type RequestHead, withQueryHeaders } from '../../core/s3/request/head.ts'
import type { Claim } from '../../core/s3/signature/claim.ts'
import { readClaim, readFormClaim } from '../../core/s3/signature/read-claim.ts'
import { Signer } from '../../core/s3/signature/signer.ts'
import { isLoopbackIp } from '../../model/address.ts'
import type { Clock } from '../../ports/clock.ts'
import type { RawWebRequest } from '../../ports/web.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { GatewayAccess, Signer as SigningKey } from '../access/gateway-access.ts'
import { KeyWatch } from '../access/key-watch.ts'
import type { RequestLimits } from '../access/request-limits.ts'
import type { DigestParts } from './body-digests.ts'
import type { BodyEntry, Form, Operation, S3Call } from './call.ts'
import { type BodyMemory, type BodySource, RequestPayload } from './payload.ts'
import { hasLeadingSlash, storedNames } from './objects/shared/stored-key.ts'

/** For XML and policy documents. */
const bodyMemoryBytes = 32 * 1024 * 1024
/** For small objects. Others are streamed, within the budget of the SDK. */
const objectMemoryBytes = 16 * 1024 * 1024

export interface CallParts extends DigestParts {
  readonly clock: Clock
  readonly store: Store
  readonly access: GatewayAccess
  readonly limits: RequestLimits
  readonly region: string
  readonly publicUrl?: S3Call['publicUrl']
  readonly isDefaultOrigin?: S3Call['isDefaultOrigin']
  readonly site?: S3Call['site']
}

/** What is known of a request so far. The access log reads it at the end. */
export interface Progress {
  readonly id: string
  readonly request: RawWebRequest
  head?: RequestHead
  operation?: Pick<Operation, 'name'>
  /** The key that the request names, and its user if it exists. */
  claimed?: { readonly accessKeyId: string; readonly user?: string }
  key?: SigningKey
  keyWatch?: KeyWatch
  payload?: RequestPayload
}

export interface Caller {
  readonly claim: Claim
  readonly key: SigningKey
}

/** The headers of a form that give digests of its content. Others, such as the length, describe the whole request. */
function digestHeaders({ headers }: Form): HeaderValues {
  const isDigest = (name: string): boolean => name === 'content-md5' || name.startsWith('x-amz-checksum-')
  const digests = Object.fromEntries(Object.entries(headers).filter(([name]) => isDigest(name)))
  return { ...digests, 'x-amz-sdk-checksum-algorithm': headers['x-amz-checksum-algorithm'] }
}

export class Calls {
  readonly #parts: CallParts
  readonly #signer = new Signer(hashing)
  readonly #memory: BodyMemory = { freeBytes: bodyMemoryBytes, freeObjectBytes: objectMemoryBytes }

  constructor(parts: CallParts) {
    this.#parts = parts
  }

  /** Undefined for an anonymous request. A preflight has the URL of the real request, whose signature cannot match. */
  authenticate(progress: Progress, head: RequestHead): Promise<Caller> | undefined {
    const claim = head.method === 'OPTIONS' ? undefined : readClaim(head, this.#parts.clock.wallMs())
    const token = head.headers['x-amz-security-token'] ?? head.query.get('X-Amz-Security-Token')
    return claim && this.#prove(progress, claim, token ?? head.query.get('x-amz-security-token'))
  }

  async #prove(progress: Progress, claim: Claim, token: string | undefined): Promise<Caller> {
    const { accessKeyId } = claim
    progress.claimed = { accessKeyId }
    const key = await this.#parts.access.findSigner(accessKeyId, token)
    progress.claimed = { accessKeyId, user: key.user.name }
    claim.verify(this.#signer, key.secret)
    const caller = { claim, key }
    progress.key = key
    progress.keyWatch = new KeyWatch(this.#parts.clock, key.expiresMs, () => this.#current(caller))
    return caller
  }

  /** The call of a request whose caller is authenticated. */
  create(
    progress: Progress,
    head: RequestHead,
    operation: Pick<Operation, 'name'>,
    caller: Caller | undefined,
  ): S3Call | Promise<S3Call> {
    if (caller !== undefined) this.#parts.limits.admit(caller.key)
    const { body } = progress.request
    const headers = withQueryHeaders(head)
    progress.payload = this.#payload({
      headers,
      query: head.query,
      hasOwnChecksum: operation.name !== 'CompleteMultipartUpload',
      isFramed: headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined,
      open: body.stream,
      free: body.free,
      // A form names its key in the body.
      check: () => progress.keyWatch?.check(),
      isFromClient: true,
      chunks: caller && (() => caller.claim.chunks?.(this.#signer, caller.key.secret)),
    })
    return this.#resolvedCall(progress, head, caller, { key: head.key, headers, payload: progress.payload })
  }

  async #current({ claim, key: signed }: Caller): Promise<Caller> {
    const key = await this.#parts.access.findSigner(signed.accessKeyId, signed.sessionToken)
    if (key.secret === signed.secret && key.user.number === signed.user.number) return { claim, key }
    throw new S3Error('InvalidAccessKeyId', 'The access key was replaced.')
  }

  #entry({ key, headers, size, content }: BodyEntry): Pick<S3Call, 'key' | 'headers' | 'payload'> {
    return { key, headers, payload: this.#payloadOf(content, { 'content-length': String(size) }) }
  }

  #payload(source: BodySource): RequestPayload {
    return new RequestPayload(source, this.#parts, this.#memory)
  }

  #payloadOf(pieces: AsyncIterable<Uint8Array>, headers: HeaderValues): RequestPayload {
    const query = new Map<string, string>()
    return this.#payload({
      headers,
      query,
      hasOwnChecksum: true,
      isFramed: true,
      open: () => pieces,
      isFromClient: false,
      chunks: undefined,
    })
  }

  async #formCall(progress: Progress, head: RequestHead, sender: Caller | undefined, form: Form): Promise<S3Call> {
    const claim = readFormClaim(form.fields)
    const caller =
      claim === undefined ? sender : await this.#prove(progress, claim, form.fields.get('x-amz-security-token'))
    if (caller !== undefined && caller !== sender) this.#parts.limits.admit(caller.key)
    const payload = this.#payloadOf(form.content, digestHeaders(form))
    progress.head = { ...head, key: form.key }
    return this.#resolvedCall(progress, head, caller, { key: form.key, headers: form.headers, payload })
  }

  /** The signature covers the keys as they were sent. Policies, the operation and the access log get the stored keys. */
  #resolvedCall(
    progress: Progress,
    head: RequestHead,
    caller: Caller | undefined,
    sent: Pick<S3Call, 'key' | 'headers' | 'payload'>,
  ): S3Call | Promise<S3Call> {
    const call = this.#call(progress, head, caller, sent)
    if (!hasLeadingSlash(sent) || head.method === 'OPTIONS') return call
    return storedNames(call).then((names) => {
      progress.head = { ...head, key: names.key }
      return this.#call(progress, head, caller, { ...sent, ...names })
    })
  }

  #call(
    progress: Progress,
    head: RequestHead,
    caller: Caller | undefined,
    { key, headers, payload }: Pick<S3Call, 'key' | 'headers' | 'payload'>,
  ): S3Call {
    const { clock, access, store, region } = this.#parts
    const { method, bucket: bucketName, query, sourceIp, isTls, tlsVersion } = head
    const nowMs = clock.wallMs()
    const claim = caller?.claim
    const ageMs = claim?.signedMs === undefined ? undefined : Math.max(0, nowMs - claim.signedMs)
    const signature = claim && { version: claim.version, place: claim.place, ageMs }
    const facts = {
      signer: caller?.key,
      bucketName,
      key,
      headers,
      query,
      sourceIp,
      isTls,
      tlsVersion,
      nowMs,
      signature,
    }
    return {
      id: progress.id,
      method,
      bucketName,
      key,
      query,
      headers,
      signedHeaders: claim?.signedHeaders,
      origin: `${isTls ? 'https' : 'http'}://${head.headers['host'] ?? ''}`,
      publicUrl: this.#parts.publicUrl,
      isDefaultOrigin: this.#parts.isDefaultOrigin,
      site: this.#parts.site,
      isVirtualHost: head.isVirtualHost,
      isTls,
      sourceIp,
      signer: caller && { accessKeyId: caller.key.accessKeyId, user: caller.key.user.name },
      isLoopback: isLoopbackIp(sourceIp),
      nowMs,
      payload,
      payloadOf: (pieces) => this.#payloadOf(pieces, {}),
      createDigest: this.#parts.createDigest,
      signal: progress.request.signal,
      store,
      region,
      asForm: (form) => this.#formCall(progress, head, caller, form),
      renewed: async (entry) => {
        const current = caller && (await this.#current(caller))
        return this.#call(progress, head, current, entry ? this.#entry(entry) : { key, headers, payload })
      },
      ...access.authorizer(facts),
    }
  }
}
