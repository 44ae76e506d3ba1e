/** Sends STS requests in the forms of the AWS SDKs and minio-go, and reads their answers. */

import { createHash } from 'node:crypto'
import { ListObjectsV2Command } from '@aws-sdk/client-s3'
import { until } from '../../support/processes.ts'
import type { GatewayKit } from '../../support/s3/gateway.ts'
import { type RawReply, type RawRequest, sendRaw } from '../../support/s3/requests.ts'
import type { Credentials } from '../../../src/model/access/security.ts'

export type Fields = Readonly<Record<string, string>>

export function formOf(Action: string, fields: Fields = {}): string {
  return new URLSearchParams({ Action, Version: '2011-06-15', ...fields }).toString()
}

export function fieldOf({ text }: RawReply, name: string): string {
  return new RegExp(`<${name}>(.*?)</${name}>`).exec(text)?.[1] ?? ''
}

/** `200`, or the status and the code of an error. */
export function outcomeOf(reply: RawReply): string {
  return `${reply.status} ${fieldOf(reply, 'Code')}`.trim()
}

export function keyOf(reply: RawReply): Credentials {
  if (reply.status !== 200) throw new Error(reply.text)
  const [accessKeyId = '', secretAccessKey = '', sessionToken = ''] = [
    'AccessKeyId',
    'SecretAccessKey',
    'SessionToken',
  ].map((name) => fieldOf(reply, name))
  return { accessKeyId, secretAccessKey, sessionToken }
}

export class StsClient {
  readonly #kit: GatewayKit

  constructor(kit: GatewayKit) {
    this.#kit = kit
  }

  /** A test can send faster than the leader admits. */
  send(request: Partial<RawRequest>): Promise<RawReply> {
    return until(
      'the request is admitted',
      async () => {
        const reply = await sendRaw(this.#kit.endpoint, { method: 'POST', path: '/', ...request })
        return fieldOf(reply, 'Code') !== 'Throttling' && reply
      },
      10_000,
    )
  }

  exchange(role: string, WebIdentityToken: string, fields: Fields = {}): Promise<RawReply> {
    const RoleArn = `arn:aws:iam::123456789012:role/${role}`
    return this.send({
      body: formOf('AssumeRoleWithWebIdentity', { RoleArn, RoleSessionName: 'test', WebIdentityToken, ...fields }),
    })
  }

  async sign(key: Credentials, body: string, more: Fields = {}, signingService = 'sts'): Promise<Fields> {
    const { host, hostname, protocol } = new URL(this.#kit.endpoint)
    const signer = await this.#kit.client(key, { credentials: { ...key } }).config.signer()
    const headers = { host, 'x-amz-content-sha256': createHash('sha256').update(body).digest('hex'), ...more }
    return (await signer.sign({ method: 'POST', protocol, hostname, path: '/', headers }, { signingService })).headers
  }

  async call(key: Credentials, action: string, fields: Fields = {}): Promise<RawReply> {
    const body = formOf(action, fields)
    return this.send({ body, headers: await this.sign(key, body) })
  }

  /** `ok`, or the code of the S3 error. */
  list(key: Credentials, Bucket: string, Prefix = ''): Promise<string> {
    const listed = this.#kit.client(key, { credentials: { ...key } }).send(new ListObjectsV2Command({ Bucket, Prefix }))
    return listed.then(
      () => 'ok',
      ({ name }: Error) => name,
    )
  }
}
