/** The HttpPoster port over Node's HTTP client, with connections that are kept open. */

import type { ClientRequest, IncomingMessage } from 'node:http'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'
import { HttpRoute } from './http-route.ts'

/** A body is read to its end to keep its connection. One that is longer or slower than this closes it instead. */
const bodyBytesMax = 64 * 1024
const bodyMs = 1000
const answerBytesMax = 1024

/** Resolves to the start of the body. */
function drain(response: IncomingMessage): Promise<string> {
  return new Promise((resolve) => {
    let [bytes, answer] = [0, '']
    const timer = setTimeout(() => response.destroy(), bodyMs)
    response.on('data', (piece: Buffer) => {
      if (bytes < answerBytesMax) answer += piece.toString('latin1', 0, answerBytesMax - bytes)
      bytes += piece.length
      if (bytes > bodyBytesMax) response.destroy()
    })
    response.on('error', () => undefined) // the status has arrived, and `close` follows
    response.once('close', () => {
      clearTimeout(timer)
      resolve(answer)
    })
  })
}

function statusOf(request: ClientRequest, body: Uint8Array, onAnswer?: (text: string) => void): Promise<number> {
  return new Promise((resolve, reject) => {
    const fail = (why: string): void => reject(new StoreError('UNAVAILABLE', why))
    request.once('response', (response) =>
      resolve(
        drain(response)
          .then(onAnswer)
          .then(() => response.statusCode ?? 0),
      ),
    )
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
    post: (headers, body, signal, onAnswer) =>
      route.send({ method: 'POST', headers, signal, isRepeatable: true }, (request) =>
        statusOf(request, body, onAnswer),
      ),
    get via() {
      return route.via
    },
    close: () => route.close(),
  }
}
