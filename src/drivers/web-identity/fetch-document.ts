/** Gets one small document of a provider. */

import type { IncomingMessage } from 'node:http'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { DocumentRequest } from '../../ports/security/web-identity.ts'
import { askProvider } from '../http/provider-request.ts'

const headers = { accept: 'application/json, application/jwk-set+json', 'user-agent': 'holdfast' }

export async function fetchDocument({ url, ca, bytesMax, signal }: DocumentRequest): Promise<string> {
  let response: IncomingMessage | undefined
  try {
    response = await askProvider(url, { ca, headers, signal })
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
    if (isStoreError(error)) throw new StoreError('UNAVAILABLE', error.message)
    const cause = signal.aborted ? 'no answer in time' : (error as NodeJS.ErrnoException).code
    throw new StoreError('UNAVAILABLE', cause ?? 'no answer')
  } finally {
    response?.destroy()
  }
}
