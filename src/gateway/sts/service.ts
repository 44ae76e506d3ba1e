/** Serves AWS STS on the S3 port (docs/operating/sso.md). The gateway checks signatures, and the leader all else. */

import { createHash } from 'node:crypto'
import { S3Error } from '../../core/s3/errors.ts'
import type { RequestHead } from '../../core/s3/request/head.ts'
import { byteText } from '../../core/s3/request/uri.ts'
import { callerXml, sessionXml, stsResultXml } from '../../core/s3/sts/answers.ts'
import { formBytesMax, readStsRequest, type StsRequest } from '../../core/s3/sts/request.ts'
import { readableElement, type Xml } from '../../core/s3/xml.ts'
import type { S3Response } from '../s3/call.ts'
import type { Caller, CallParts, Calls, Progress } from '../s3/calls.ts'
import { RequestPayload } from '../s3/payload.ts'
import { asStsError } from './errors.ts'

/** Anyone can start an exchange, and it shares the stream to the leader with all S3 requests. */
const exchangesMax = 128
/** minio-go sends no name. */
const unnamed = 'session'

export class StsService {
  readonly #parts: CallParts
  readonly #calls: Calls
  #exchanges = 0

  constructor(parts: CallParts, calls: Calls) {
    this.#parts = parts
    this.#calls = calls
  }

  async answer(progress: Progress, head: RequestHead): Promise<S3Response> {
    try {
      const form = await this.#readForm(progress, head)
      const request = readStsRequest(head.pairs, byteText(form))
      progress.operation = { name: request.action }
      const result = await this.#run(progress, head, form, request)
      return { headers: { 'cache-control': 'no-store' }, body: stsResultXml(request.action, result, progress.id) }
    } catch (error) {
      throw asStsError(error)
    }
  }

  /** The form is read before its sender is known. It is no larger than a head, and takes no memory from S3's budget. */
  #readForm(progress: Progress, { headers }: RequestHead): Promise<Uint8Array> {
    const { stream: open, free } = progress.request.body
    const framing = {
      headers: { 'content-length': headers['content-length'] },
      query: new Map<string, string>(),
      isFramed: true,
    }
    const source = { ...framing, open, free, hasOwnChecksum: true, isFromClient: true, chunks: undefined }
    progress.payload = new RequestPayload(source, this.#parts, { freeBytes: formBytesMax, freeObjectBytes: 0 })
    return progress.payload.bytes(formBytesMax)
  }

  async #run(progress: Progress, head: RequestHead, form: Uint8Array, request: StsRequest): Promise<Xml[]> {
    const { signal } = progress.request
    if (request.action === 'AssumeRoleWithWebIdentity') return this.#exchange(head, request, signal)
    const { user, accessKeyId, secret, sessionToken = '' } = await this.#authenticate(progress, head, form)
    if (request.action === 'GetCallerIdentity') return callerXml(user)
    const { sourceIp, isTls, tlsVersion } = head
    const { durationSeconds, policy, sessionName } = request
    const client = { credentials: { accessKeyId, secretAccessKey: secret, sessionToken }, sourceIp, isTls, tlsVersion }
    const key = await this.#parts.store.access.gateway.assumeRole(client, {
      durationSeconds,
      policy,
      sessionName,
      signal,
    })
    return sessionXml({ credentials: key, expiresMs: key.expiresMs }, user.name, sessionName ?? unnamed)
  }

  /** The signature must cover the form as it arrived. Otherwise a request could be replayed without its policy. */
  async #authenticate(progress: Progress, head: RequestHead, form: Uint8Array): Promise<Caller['key']> {
    const headers = Object.assign(Object.create(null) as Record<string, string | undefined>, head.headers)
    headers['x-amz-content-sha256'] = createHash('sha256').update(form).digest('hex')
    const caller = await this.#calls.authenticate(progress, { ...head, headers, service: 'sts' })
    if (caller?.claim.version !== 4) {
      throw new S3Error('MissingAuthenticationToken', 'The request must be signed with Signature Version 4.')
    }
    this.#parts.limits.admit(caller.key)
    return caller.key
  }

  async #exchange(
    { sourceIp, isTls, tlsVersion }: RequestHead,
    request: StsRequest,
    signal: AbortSignal,
  ): Promise<Xml[]> {
    if (this.#exchanges >= exchangesMax)
      throw new S3Error('Throttling', 'Too many web identity tokens wait for a check.')
    const { token, role, durationSeconds, policy, sessionName } = request
    const options = { role, durationSeconds, policy, sessionName, signal, client: { sourceIp, isTls, tlsVersion } }
    this.#exchanges++
    const session = await this.#parts.store.access.roles.exchange(token, options).finally(() => this.#exchanges--)
    return [
      ...sessionXml(session, session.role, sessionName ?? unnamed),
      readableElement('SubjectFromWebIdentityToken', session.subject),
      readableElement('Provider', session.issuer),
      readableElement('Audience', session.audience),
    ]
  }
}
