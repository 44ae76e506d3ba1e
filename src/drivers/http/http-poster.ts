/** The HttpPoster port over Node's HTTP client, with connections that are kept open. */

import type { ClientRequest, IncomingMessage } from 'node:http'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'
import { HttpRoute } from './http-route.ts'

/** A body is read only to keep its connection. One that is longer or slower than this closes it instead. */
const bodyBytesMax = 64 * 1024
const bodyMs = 1000

function discard(response: IncomingMessage): Promise<void> {
  return new Promise((resolve) => {
    let bytes = 0
    const timer = setTimeout(() => response.destroy(), bodyMs)
    response.on('data', (piece: Buffer) => {
      bytes += piece.length
      if (bytes > bodyBytesMax) response.destroy()
    })
    response.on('error', () => undefined) // the status has arrived, and `close` follows
    response.once('close', () => {
      clearTimeout(timer)
      resolve()
    })
  })
}

function statusOf(request: ClientRequest, body: Uint8Array): Promise<number> {
  return new Promise((resolve, reject) => {
    const fail = (why: string): void => reject(new StoreError('UNAVAILABLE', why))
    request.once('response', (response) => resolve(discard(response).then(() => response.statusCode ?? 0)))
    request.on('error', (error: NodeJS.ErrnoException) =>
      fail(isStoreError(error) ? error.message : `the request failed (${error.code ?? error.name})`),
    )
    request.once('close', () => fail('the connection closed without a response'))
    request.end(body)
  })
}

export const openPoster: OpenPoster = ({ url, ca }) => {
  const route = new HttpRoute(url, { ca })
  return {
    // Events and alerts are delivered at least once.
    post: (headers, body, signal) =>
      route.send({ method: 'POST', headers, signal, isRepeatable: true }, (request) => statusOf(request, body)),
    get via() {
      return route.via
    },
    close: () => route.close(),
  }
}
