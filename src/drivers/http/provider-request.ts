/** One request to an identity provider, on a connection of its own. */

import type { IncomingMessage } from 'node:http'
import { StoreError } from '../../model/errors.ts'
import { HttpRoute, type RoutedRequest } from './http-route.ts'

export interface ProviderRequest extends Omit<RoutedRequest, 'isRepeatable'> {
  readonly ca: string | undefined
  readonly body?: string | undefined
}

/** The caller must read the response or destroy it. */
export async function askProvider(url: string, { ca, body, ...request }: ProviderRequest): Promise<IncomingMessage> {
  // Plain HTTP is allowed only on loopback, where no third party can replace the signing keys. A proxy could.
  const route = new HttpRoute(url, { ca, isDirect: !url.startsWith('https:') })
  try {
    const response = await route.send(
      { ...request, isRepeatable: body === undefined },
      (sent) =>
        new Promise<IncomingMessage>((resolve, reject) => {
          sent.once('close', () => reject(new StoreError('UNAVAILABLE', 'the connection closed without a response')))
          sent.once('response', resolve).on('error', reject).end(body)
        }),
    )
    return response.once('close', () => route.close())
  } catch (error) {
    route.close()
    throw error
  }
}
