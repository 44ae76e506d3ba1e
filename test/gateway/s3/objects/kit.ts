/** Raw requests for the objects of a bucket that is new for each test. */

import { createHash } from 'node:crypto'
import type { GatewayKit } from '../../../support/s3/gateway.ts'
import type { RawReply } from '../../../support/s3/requests.ts'

export type Headers = Record<string, string>

export const digest = (name: string, body: string | Uint8Array): Buffer => createHash(name).update(body).digest()
export const etagOf = (body: string): string => `"${digest('md5', body).toString('hex')}"`
export const outcome = ({ status, code }: RawReply): string =>
  code === undefined ? String(status) : `${status} ${code}`

export function objectRequests(kit: GatewayKit, bucket: () => string) {
  const send = (
    method: string,
    key: string,
    headers: Headers = {},
    body: string | Uint8Array = '',
  ): Promise<RawReply> => kit.send({ method, path: `/${bucket()}/${key}`, headers, body })
  return {
    send,
    put: (key: string, body: string | Uint8Array, headers?: Headers) => send('PUT', key, headers, body),
    get: (key: string, headers?: Headers) => send('GET', key, headers),
    copy: (from: string, key: string, headers?: Headers) =>
      send('PUT', key, { 'x-amz-copy-source': `${bucket()}/${from}`, ...headers }),
  }
}
