/** The HTTP client of `openid-client`. Unlike `fetch`, it takes a CA and limits the size of an answer. */

import type { CustomFetch } from 'openid-client'
import { isProviderUrl } from '../../model/roles/rules.ts'
import { askProvider } from '../http/provider-request.ts'

const bytesMax = 256 * 1024

/** `ca` is PEM text that replaces the default CAs. No redirect is followed. */
export function boundedFetch(ca: string | undefined): CustomFetch {
  return async (url, { method, headers, body, signal }) => {
    if (!isProviderUrl(url)) throw new Error('it names an endpoint without HTTPS')
    const form = body instanceof URLSearchParams ? body.toString() : undefined
    const response = await askProvider(url, { ca, method, headers, signal, body: form })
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
