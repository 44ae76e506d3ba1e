/** A proxy that holds back the reads of chosen keys, so that a test decides how far a copy gets. */

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'

export interface ReadGate {
  readonly origin: string
  /** Lets the requests through whose path ends in a number below `limit`, or in no number. */
  openBelow(limit: number): void
  close(): void
}

export async function startReadGate(target: string): Promise<ReadGate> {
  let limit = 0
  const held = new Map<() => void, number>()
  const release = (): void => {
    for (const [forward, number] of held) if (number < limit && held.delete(forward)) forward()
  }
  const server = createServer((incoming, outgoing) => {
    const { url: path = '', method, headers } = incoming
    const forward = (): void => {
      const upstream = request(target, { path, method, headers, agent: false }, (answer) => {
        answer.on('error', () => outgoing.destroy()).pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers))
      })
      upstream.on('error', () => outgoing.destroy()).end()
    }
    outgoing.on('close', () => held.delete(forward))
    // The command samples a few objects with HEAD before the copy begins.
    held.set(forward, method === 'HEAD' ? -1 : Number(/^[^?]*-(\d+)(\?|$)/.exec(path)?.[1] ?? -1))
    release()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    openBelow: (next) => {
      limit = next
      release()
    },
    close: () => server.close().closeAllConnections(),
  }
}
