/**
 * The admin page of a node: HTTP on its port + 1000 with /livez, /readyz and /metrics, for probes and Prometheus.
 *
 * /livez answers as long as the event loop runs. /readyz is 503, with the reason, while the node should get no traffic.
 * Read-only; no request body is looked at.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { type HttpServer, listenHttp } from './http-listen.ts'

const connectionsMax = 256

export interface AdminPage {
  /** Why the node should get no traffic now, in a few words; undefined while it should. */
  readonly notReady: () => string | undefined
  /** The text of /metrics. */
  readonly metrics: () => string
  /** The cluster that the node serves, told in the header `clusterHeader`; undefined while it is of none. */
  readonly cluster: () => string | undefined
}

/** Answers name the node's cluster in it. */
export const clusterHeader = 'holdfast-cluster'

const plainText = 'text/plain; charset=utf-8'
/** Prometheus tells the format by the version. */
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
  const whenTaken = "; it must be free beside the node's port (port + 1000)"
  return listenHttp(host, port, { purpose: 'HTTP', whenTaken, connectionsMax }, (request, response) => {
    request.on('error', () => response.destroy())
    request.resume()
    route(page, request, response)
  })
}
