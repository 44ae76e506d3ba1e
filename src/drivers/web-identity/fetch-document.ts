/** Gets one small document of a provider. No proxy variable applies. */

import { type IncomingMessage, get as plainGet } from 'node:http'
import { get as tlsGet } from 'node:https'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { DocumentRequest } from '../../ports/security/web-identity.ts'

const headers = { accept: 'application/json, application/jwk-set+json', 'user-agent': 'holdfast' }

export async function fetchDocument({ url, ca, bytesMax, signal }: DocumentRequest): Promise<string> {
  const get = url.startsWith('https:') ? tlsGet : plainGet
  let response: IncomingMessage | undefined
  try {
    response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(url, { agent: false, ca, headers, signal }, resolve)
        .on('error', reject)
        .once('close', () => reject(new StoreError('UNAVAILABLE', 'the connection closed without a response')))
    })
    if (response.statusCode !== 200) throw new StoreError('UNAVAILABLE', `HTTP status ${response.statusCode}`)
    const pieces: Buffer[] = []
    let bytes = 0
    for await (const piece of response as AsyncIterable<Buffer>) {
      bytes += piece.length
      if (bytes > bytesMax) throw new StoreError('UNAVAILABLE', `the answer is larger than ${bytesMax} bytes`)
      pieces.push(piece)
    }
    return Buffer.concat(pieces).toString()
  } catch (error) {
    if (signal.aborted) throw new StoreError('UNAVAILABLE', 'no answer in time')
    throw isStoreError(error)
      ? error
      : new StoreError('UNAVAILABLE', (error as NodeJS.ErrnoException).code ?? 'no answer')
  } finally {
    response?.destroy()
  }
}
