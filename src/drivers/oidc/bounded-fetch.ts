/** The HTTP client of `openid-client`. Unlike `fetch`, it takes a CA and limits the size of an answer. */

import { type IncomingMessage, request as plainRequest } from 'node:http'
import { request as tlsRequest } from 'node:https'
import type { CustomFetch } from 'openid-client'
import { isProviderUrl } from '../../model/roles/rules.ts'

const bytesMax = 256 * 1024

/** `ca` is PEM text that replaces the default CAs. No redirect is followed, and no proxy variable applies. */
export function boundedFetch(ca: string | undefined): CustomFetch {
  return async (url, { method, headers, body, signal }) => {
    if (!isProviderUrl(url)) throw new Error('it names an endpoint without HTTPS')
    const request = url.startsWith('https:') ? tlsRequest : plainRequest
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(url, { agent: false, ca, method, headers, signal }, resolve)
        .on('error', reject)
        .once('close', () => reject(new Error('the connection closed without a response')))
        .end(body instanceof URLSearchParams ? body.toString() : undefined)
    })
    const pieces: Buffer[] = []
    let bytes = 0
    for await (const piece of response as AsyncIterable<Buffer>) {
      bytes += piece.length
      if (bytes > bytesMax) throw new Error(`its answer is larger than ${bytesMax} bytes`)
      pieces.push(piece)
    }
    return new Response(bytes === 0 ? null : Buffer.concat(pieces), {
      status: response.statusCode ?? 500,
      headers: { 'content-type': response.headers['content-type'] ?? '' },
    })
  }
}
