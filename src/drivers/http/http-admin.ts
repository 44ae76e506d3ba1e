/**
 * A node's read-only HTTP endpoints on its port + 1000: /livez, /readyz and /metrics. /livez answers while the event
 * loop runs. /readyz returns 503 while the node should get no traffic.
 *
 * Invariant: a node with a certificate tells a caller without the token only whether it is alive and ready, and its
 * metrics if no token is set. No metric then holds the name of a bucket, an object, a rule or a webhook.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { TLSSocket } from 'node:tls'
import { utf8 } from '../../base/bytes.ts'
import { addressOf } from '../../model/address.ts'
import type { AuditLog } from '../../ports/security/node-security.ts'
import { nodeCrypto } from '../system/crypto.ts'
import { type HttpServer, type HttpUse, listenHttp } from './http-listen.ts'
import { createHttpOrHttps, type ServerCertificate } from './http-or-https.ts'

const connectionsMax = 256

export interface AdminPage {
  /** Why the node is not ready; undefined if it is ready. */
  readonly notReady: () => string | undefined
  /** The same for `/readyz?passive`, which does not count as the check of a load balancer. */
  readonly notReadyPassive?: () => string | undefined
  readonly metrics: () => string | Promise<string>
  /** The node's cluster id for the `clusterHeader` response header; undefined before it has joined one. */
  readonly cluster: () => string | undefined
  /** True for a reason of `notReady` that is shown in spite of `security`. */
  readonly isPublicReason?: (reason: string) => boolean
  /** Undefined in mode `off`. */
  readonly security?: AdminSecurity | undefined
}

export interface AdminSecurity {
  readonly server: { material(): ServerCertificate }
  readonly metricsToken: string | undefined
  readonly audit: AuditLog | undefined
}

/** Sent only in mode `off`. A node with a certificate does not tell its cluster id to an unknown caller. */
export const clusterHeader = 'holdfast-cluster'

interface Reply {
  readonly status: number
  readonly body: string | Promise<string>
  readonly headers?: Readonly<Record<string, string>>
}

export interface AdminRoute {
  /** `metrics-token`: the caller must send that token over TLS, if the node has one. */
  readonly permission: 'anyone' | 'metrics-token'
  readonly reply: (page: AdminPage) => Reply
}

/** Prometheus detects the format from the version. */
const metricsHeaders = { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }

function readiness({ notReady, security, isPublicReason }: AdminPage): Reply {
  const reason = notReady()
  if (reason === undefined) return { status: 200, body: 'ready\n' }
  const isShown = security === undefined || isPublicReason?.(reason) === true
  return { status: 503, body: isShown ? `not ready: ${reason}\n` : 'not ready\n' }
}

export const adminRoutes: ReadonlyMap<string, AdminRoute> = new Map<string, AdminRoute>([
  ['/livez', { permission: 'anyone', reply: () => ({ status: 200, body: 'ok\n' }) }],
  ['/readyz', { permission: 'anyone', reply: readiness }],
  [
    '/metrics',
    { permission: 'metrics-token', reply: (page) => ({ status: 200, body: page.metrics(), headers: metricsHeaders }) },
  ],
])

/** Why the request does not prove that its sender has `token`; undefined if it does. */
function tokenProblem(request: IncomingMessage, token: string): string | undefined {
  if (!(request.socket instanceof TLSSocket)) return 'this page needs a token, which is accepted only over HTTPS'
  const given = /^Bearer +(\S+)$/i.exec(request.headers.authorization ?? '')?.[1]
  if (given === undefined) return 'this page needs the header "Authorization: Bearer TOKEN"'
  // Comparing hashes hides the token's length too.
  const isRight = nodeCrypto.equal(nodeCrypto.sha256(utf8(given)), nodeCrypto.sha256(utf8(token)))
  return isRight ? undefined : 'the token is wrong'
}

function replyTo(page: AdminPage, request: IncomingMessage): Reply {
  if (request.method !== 'GET' && request.method !== 'HEAD') return { status: 405, body: 'only GET and HEAD\n' }
  if (request.url === '/readyz?passive') return readiness({ ...page, notReady: page.notReadyPassive ?? page.notReady })
  const [path = ''] = (request.url ?? '').split('?')
  const route = adminRoutes.get(path)
  if (route === undefined) return { status: 404, body: 'try /livez, /readyz or /metrics\n' }
  const token = route.permission === 'anyone' ? undefined : page.security?.metricsToken
  const problem = token === undefined ? undefined : tokenProblem(request, token)
  if (problem === undefined) return route.reply(page)
  const who = request.headers.authorization === undefined ? 'anonymous' : 'unknown'
  const { remoteAddress = '', remotePort = 0 } = request.socket
  const from = addressOf(remoteAddress, remotePort)
  page.security?.audit?.record({ who, call: `GET ${path}`, from, result: 'UNAUTHENTICATED' }, true)
  return { status: 401, body: `${problem}\n`, headers: { 'www-authenticate': 'Bearer' } }
}

function serve(page: AdminPage, request: IncomingMessage, response: ServerResponse): void {
  request.on('error', () => response.destroy())
  request.resume()
  const cluster = page.security === undefined ? page.cluster() : undefined
  if (cluster !== undefined) response.setHeader(clusterHeader, cluster)
  const { status, body, headers } = replyTo(page, request)
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8', connection: 'close', ...headers })
  if (typeof body === 'string') response.end(body)
  else
    body.then(
      (text) => response.end(text),
      () => response.destroy(),
    )
}

/** Listens on `host`:`port` (port 0: any free one). PORT_IN_USE when it is taken, USAGE when it cannot be used. */
export function listenAdmin(host: string, port: number, page: AdminPage): Promise<HttpServer> {
  const tls = page.security?.server
  const use: HttpUse = {
    purpose: 'HTTP',
    whenTaken: '; a node also needs its port + 1000',
    connectionsMax,
    ...(tls && { create: (options, onRequest) => createHttpOrHttps(() => tls.material(), options, onRequest) }),
  }
  return listenHttp(host, port, use, (request, response) => serve(page, request, response))
}
