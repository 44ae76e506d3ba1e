/**
 * A node's read-only HTTP endpoints on its port + 1000: /livez, /readyz and /metrics. /livez answers while the event
 * loop runs. /readyz returns 503 with a reason while the node should get no traffic.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { type HttpServer, listenHttp } from './http-listen.ts'

const connectionsMax = 256

export interface AdminPage {
  /** Why the node is not ready; undefined if it is ready. */
  readonly notReady: () => string | undefined
  readonly metrics: () => string
  /** The node's cluster id for the `clusterHeader` response header; undefined before it has joined one. */
  readonly cluster: () => string | undefined
}

export const clusterHeader = 'holdfast-cluster'

const plainText = 'text/plain; charset=utf-8'
/** Prometheus detects the format from the version. */
const metricsText = 'text/plain; version=0.0.4; charset=utf-8'

function answer(response: ServerResponse, status: number, body: string, type = plainText): void {
  response.writeHead(status, { 'content-type': type, connection: 'close' })
  response.end(body)
}

function route(page: AdminPage, request: IncomingMessage, response: ServerResponse): void {
  if (request.method !== 'GET' && request.method !== 'HEAD') {
    answer(response, 405, 'only GET and HEAD\n')
    return
  }
  const cluster = page.cluster()
  if (cluster !== undefined) response.setHeader(clusterHeader, cluster)
  const path = (request.url ?? '').split('?')[0]
  if (path === '/livez') answer(response, 200, 'ok\n')
  else if (path === '/readyz') {
    const reason = page.notReady()
    if (reason === undefined) answer(response, 200, 'ready\n')
    else answer(response, 503, `not ready: ${reason}\n`)
  } else if (path === '/metrics') answer(response, 200, page.metrics(), metricsText)
  else answer(response, 404, 'try /livez, /readyz or /metrics\n')
}

/** Listens on `host`:`port` (port 0: any free one). PORT_IN_USE when it is taken, USAGE when it cannot be used. */
export function listenAdmin(host: string, port: number, page: AdminPage): Promise<HttpServer> {
  const whenTaken = '; a node also needs its port + 1000'
  return listenHttp(host, port, { purpose: 'HTTP', whenTaken, connectionsMax }, (request, response) => {
    request.on('error', () => response.destroy())
    request.resume()
    route(page, request, response)
  })
}
