/** The HttpPoster port over Node's HTTP client, with connections that are kept open. No proxy variable applies. */

import { type IncomingMessage, Agent as PlainAgent, request as plainRequest } from 'node:http'
import { Agent as TlsAgent, request as tlsRequest } from 'node:https'
import { StoreError } from '../../model/errors.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'

/** A body is read only to keep its connection. One that is longer or slower than this closes it instead. */
const bodyBytesMax = 64 * 1024
const bodyMs = 1000
/** Below the 5 s after which many servers close an idle connection. */
const idleMs = 4000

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

export const openPoster: OpenPoster = ({ url, ca }) => {
  const isTls = new URL(url).protocol === 'https:'
  const options = { keepAlive: true, timeout: idleMs }
  const agent = isTls ? new TlsAgent({ ...options, ca }) : new PlainAgent(options)
  return {
    post: (headers, body, signal) =>
      new Promise((resolve, reject) => {
        const request = (isTls ? tlsRequest : plainRequest)(url, { method: 'POST', agent, headers, signal })
        let answered: Promise<number> | undefined
        const fail = (why: string): void => {
          if (answered === undefined) reject(new StoreError('UNAVAILABLE', why))
        }
        request.once('response', (response) => {
          answered = discard(response).then(() => response.statusCode ?? 0)
          resolve(answered)
        })
        request.on('error', (error: NodeJS.ErrnoException) => fail(`the request failed (${error.code ?? error.name})`))
        request.once('close', () => fail('the connection closed without a response'))
        request.end(body)
      }),
    close: () => agent.destroy(),
  }
}
