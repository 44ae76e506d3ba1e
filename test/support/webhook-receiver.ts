/** A webhook's receiver on loopback, which records the requests and checks their signatures. */

import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type RequestListener, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

export interface EventRecord {
  readonly eventName: string
  readonly requestParameters: { readonly sourceIPAddress: string }
  readonly s3: {
    readonly configurationId: string
    readonly bucket: { readonly name: string }
    readonly object: { key: string; size?: number; eTag?: string; versionId?: string; sequencer: string }
  }
}

export interface Message {
  readonly Records: readonly EventRecord[]
  /** These two in MinIO's format. */
  readonly EventName?: string
  readonly Key?: string
  readonly Bucket?: string
  readonly Reason?: string
}

/** `ObjectCreated:Put bucket/key`, or `trimmed bucket` for lost events. */
export function summaryOf({ Records: [record], Bucket, Reason }: Message): string {
  return record ? `${record.eventName} ${record.s3.bucket.name}/${record.s3.object.key}` : `${Reason} ${Bucket}`
}

export function isSigned(headers: IncomingHttpHeaders, body: string, secret: string): boolean {
  const signed = `${String(headers['holdfast-timestamp'])}.${body}`
  return headers['holdfast-signature'] === createHmac('sha256', secret).update(signed).digest('hex')
}

export interface Receiver {
  readonly origin: string
  readonly requests: { readonly path: string; readonly headers: IncomingHttpHeaders; readonly body: string }[]
  /** The messages that were answered with 2xx. */
  readonly accepted: Message[]
  /** A status, or a function that answers. */
  answer: number | ((response: ServerResponse) => void)
  close(): void
}

export async function startReceiver(tls?: { readonly cert: string; readonly key: string }): Promise<Receiver> {
  const listener: RequestListener = (request, response) => {
    const handle = (body: string): void => {
      const { answer, requests, accepted } = receiver
      requests.push({ path: request.url ?? '', headers: request.headers, body })
      if (typeof answer !== 'number') return answer(response)
      if (answer < 300 && body !== '') accepted.push(JSON.parse(body) as Message)
      response.writeHead(answer).end()
    }
    text(request).then(handle, () => response.destroy())
  }
  const server = tls ? createTlsServer({ cert: tls.cert, key: tls.key }, listener) : createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const origin = `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`
  const close = (): void => server.close().closeAllConnections()
  const receiver: Receiver = { origin, requests: [], accepted: [], answer: 204, close }
  return receiver
}
