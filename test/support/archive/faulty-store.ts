/** A proxy in front of a store. It lets only reads through, and can throttle or hold them. */

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'

export class FaultyStore {
  faultOf: (path: string) => 'throttle' | 'hold' | undefined = () => undefined
  /** The requests that were throttled or held. */
  faults = 0
  readonly writes: string[] = []
  readonly #server = createServer()

  /** Resolves to the proxy's origin. */
  async listen(target: string): Promise<string> {
    this.#server.on('request', ({ url: path = '', method = '', headers }, outgoing) => {
      const refuse = (status: number, code: string): void =>
        void outgoing.writeHead(status).end(`<Error><Code>${code}</Code></Error>`)
      if (method !== 'GET' && method !== 'HEAD') {
        this.writes.push(`${method} ${path}`)
        return refuse(403, 'AccessDenied')
      }
      const fault = this.faultOf(path)
      if (fault !== undefined) {
        this.faults++
        return fault === 'throttle' ? refuse(503, 'SlowDown') : undefined
      }
      const upstream = request(target, { path, method, headers, agent: false }, (answer) => {
        answer.on('error', () => outgoing.destroy()).pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers))
      })
      upstream.on('error', () => outgoing.destroy()).end()
    })
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }
}
